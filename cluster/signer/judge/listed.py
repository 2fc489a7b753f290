"""Storage of the date on which each payee was added to a policy's payee lists.

Payee files can be very long. To save space, each payee's date is stored as a two-byte index into a short table
of dates.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping

from cluster.protocol.records.journal import PolicyListsRecord, PolicyRecord

__all__ = ["ShiftedDates", "pack_dates", "listed_in"]


def pack_dates(scripts: Iterable[bytes], since: Callable[[bytes], int]) -> tuple[tuple[int, ...], bytes]:
    """Compress payees' dates. Return a table of the distinct dates and a two-byte table index for each script."""
    date_indexes, indexes = dict[int, int](), bytearray()
    for script in scripts:
        indexes += date_indexes.setdefault(since(script), len(date_indexes)).to_bytes(2, "big")
    return tuple(date_indexes), bytes(indexes)


def listed_in(record: PolicyRecord, scripts: Callable[[], Iterable[bytes]]) -> Mapping[bytes, int]:
    """Map each payee's script to the time it was added to the policy. `scripts()` yields the policy's payees."""
    return _PackedDates(record, scripts()) if isinstance(record, PolicyListsRecord) else dict(record.listed)


class _PackedDates(Mapping[bytes, int]):
    """A read-only map from a payee's script to the time it was added to the policy, read from compressed dates."""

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
    """A read-only view of `dates` (payee script to time added) that subtracts `by_ms` from every time."""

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
