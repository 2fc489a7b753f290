"""The ids of the requests and policy changes that a person's device has shown.

A person may answer by the first digits of an id. Whoever makes requests can search for a second one whose id starts
the same, and a coordinator can list that in place of the first. With these ids on file such a prefix is ambiguous.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster.errors import UsageError
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_private, write_private

__all__ = ["check_prefix", "store_shown"]

_ID_BYTES = 32
_MOST_IDS = 10_000


def store_shown(datadir: DataDir, ids: Iterable[bytes]) -> None:
    """Store ids before they are shown; the oldest are dropped. The caller holds the directory's lock."""
    known = _read(datadir)
    updated = list(dict.fromkeys((*known, *ids)))[-_MOST_IDS:]
    if updated != known:
        write_private(datadir.shown_file, b"".join(updated))


def check_prefix(datadir: DataDir, prefix: str, found_id: bytes) -> None:
    """Raise UsageError if the hex prefix also fits another id that was shown here."""
    for other in _read(datadir):
        if other != found_id and other.hex().startswith(prefix):
            raise UsageError(
                f"several ids start with {prefix}: {other.hex()} was shown here, and {found_id.hex()} is listed now; "
                "look again, and give the whole id"
            )


def _read(datadir: DataDir) -> list[bytes]:
    data = read_private(datadir.shown_file) if datadir.shown_file.exists() else b""
    return [data[at : at + _ID_BYTES] for at in range(0, len(data), _ID_BYTES)]
