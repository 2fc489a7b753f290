"""Since when each payee has stood in a list of a policy: kept with it, and looked up again in what was kept.

Where a policy names files of payees there are very many: two bytes for each say which of a few dates it has.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping

from cluster.records.journal import PolicyListsRecord, PolicyRecord

__all__ = ["Earlier", "dated", "listed_in"]


def dated(scripts: Iterable[bytes], since: Callable[[bytes], int]) -> tuple[tuple[int, ...], bytes]:
    """The dates that these scripts have, and for each of them in order which."""
    order, places = dict[int, int](), bytearray()
    for script in scripts:
        places += order.setdefault(since(script), len(order)).to_bytes(2, "big")
    return tuple(order), bytes(places)


def listed_in(kept: PolicyRecord, scripts: Callable[[], Iterable[bytes]]) -> Mapping[bytes, int]:
    """The dates that a record holds; `scripts` gives all that stand in the lists of its profile."""
    return _Many(kept, scripts()) if isinstance(kept, PolicyListsRecord) else dict(kept.listed)


class _Many(Mapping[bytes, int]):
    """Finds a script by halves."""

    __slots__ = ("_kept", "_order")

    def __init__(self, kept: PolicyListsRecord, scripts: Iterable[bytes]) -> None:
        self._kept = kept
        self._order = sorted(scripts)

    def __getitem__(self, script: bytes) -> int:
        order = self._order
        at = bisect_left(order, script)
        if at == len(order) or order[at] != script:
            raise KeyError(script)
        return self._kept.dates[int.from_bytes(self._kept.places[2 * at : 2 * at + 2], "big")]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._order)

    def __len__(self) -> int:
        return len(self._order)


class Earlier(Mapping[bytes, int]):
    """The same dates, each so much earlier."""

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
