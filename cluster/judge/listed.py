"""The time since which each payee has been in one of a policy's lists, as stored in its policy record.

Payee files can be very long, so each of their scripts is stored as a two-byte index into a short table of
dates.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping

from cluster.records.journal import PolicyListsRecord, PolicyRecord

__all__ = ["ShiftedDates", "pack_dates", "listed_in"]


def pack_dates(scripts: Iterable[bytes], since: Callable[[bytes], int]) -> tuple[tuple[int, ...], bytes]:
    """Return the distinct listing dates that `since` gives for `scripts`, and each script's two-byte date index."""
    date_indexes, indexes = dict[int, int](), bytearray()
    for script in scripts:
        indexes += date_indexes.setdefault(since(script), len(date_indexes)).to_bytes(2, "big")
    return tuple(date_indexes), bytes(indexes)


def listed_in(record: PolicyRecord, scripts: Callable[[], Iterable[bytes]]) -> Mapping[bytes, int]:
    """Return when each payee script joined the policy's lists. `scripts` returns all scripts in those lists."""
    return _PackedDates(record, scripts()) if isinstance(record, PolicyListsRecord) else dict(record.listed)


class _PackedDates(Mapping[bytes, int]):
    """Maps each payee script in a `PolicyListsRecord` to when it joined the policy's lists, by binary search."""

    __slots__ = ("_record", "_scripts")

    def __init__(self, kept: PolicyListsRecord, scripts: Iterable[bytes]) -> None:
        self._record = kept
        self._scripts = sorted(scripts)

    def __getitem__(self, script: bytes) -> int:
        scripts = self._scripts
        index = bisect_left(scripts, script)
        if index == len(scripts) or scripts[index] != script:
            raise KeyError(script)
        return self._record.dates[int.from_bytes(self._record.places[2 * index : 2 * index + 2], "big")]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._scripts)

    def __len__(self) -> int:
        return len(self._scripts)


class ShiftedDates(Mapping[bytes, int]):
    """A view of the times at which payee scripts joined a policy's lists, each moved earlier by `by_ms`."""

    __slots__ = ("_by_ms", "_dates")

    def __init__(self, dates: Mapping[bytes, int], by_ms: int) -> None:
        self._dates = dates
        self._by_ms = by_ms

    def __getitem__(self, script: bytes) -> int:
        return self._dates[script] - self._by_ms

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._dates)

    def __len__(self) -> int:
        return len(self._dates)
