"""The ids of the requests and policy changes that an approver's device has displayed.

An approver may reply by the first digits of an id. A malicious client can grind a second request with the same prefix,
and a coordinator can list that request in place of the first. Storing the displayed ids makes such a prefix ambiguous.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.errors import UsageError
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_private, write_private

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
    """Raise UsageError if the hex prefix matches a previously displayed id other than `found_id`."""
    for other in _read(datadir):
        if other != found_id and other.hex().startswith(prefix):
            raise UsageError(
                f"several ids start with {prefix}: {other.hex()} was displayed earlier, and {found_id.hex()} is "
                "listed now; review the list again and use the full id",
                code="ambiguous-id",
            )


def _read(datadir: DataDir) -> list[bytes]:
    data = read_private(datadir.shown_file) if datadir.shown_file.exists() else b""
    return [data[start : start + _ID_BYTES] for start in range(0, len(data), _ID_BYTES)]
