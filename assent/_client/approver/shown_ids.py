"""Record the ids that an approver has been shown, to detect a swapped signing request or policy change.

An approver may approve by typing only the first digits of an id. A malicious client could craft a second
request whose id starts with the same digits, and a coordinator could substitute it. Because the first id is
recorded, the prefix is then rejected as ambiguous.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.errors import UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private

__all__ = ["check_prefix", "store_shown"]

_ID_BYTES = 32
_MAX_IDS = 10_000


def store_shown(datadir: DataDir, ids: Iterable[bytes]) -> None:
    """Store ids before they are displayed, keeping the newest 10,000. The caller holds the data directory's lock."""
    stored = _read(datadir)
    updated = list(dict.fromkeys((*stored, *ids)))[-_MAX_IDS:]
    if updated != stored:
        write_private(datadir.shown_file, b"".join(updated))


def check_prefix(datadir: DataDir, prefix: str, found_id: bytes) -> None:
    """Raise UsageError if the typed id `prefix` could also mean another id that the approver was shown earlier.

    `found_id` is the id that the prefix matches now.
    """
    for other in _read(datadir):
        if other != found_id and other.hex().startswith(prefix):
            raise UsageError(
                f"several ids start with {prefix}: {other.hex()} was displayed earlier, and {found_id.hex()} is "
                "listed now; review the list again and use the full id",
                code="ambiguous-id",
            )


def _read(datadir: DataDir) -> list[bytes]:
    data = read_private(datadir.shown_file) if exists(datadir.shown_file) else b""
    return [data[start : start + _ID_BYTES] for start in range(0, len(data), _ID_BYTES)]
