"""A state as its difference from an earlier one. The validator returns what it has not touched as the same object."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import compress, count
from operator import is_not

from msgspec.structs import replace

from lightning.log.state import Channel, State
from lightning.values import U32, U63, Value

WHOLE_EVERY = 256
"""A start reads the differences of at most this many entries after a whole state."""

_LISTS = tuple(name for name in State.__struct_fields__ if isinstance(getattr(State(), name), tuple))


Run = tuple[U32, U32, U32]
"""Items that a list keeps: their position in it, their position in the earlier list, and their number."""


class Difference(Value, frozen=True):
    """A state whose lists lack the items that it has in common with the state at height `base`."""

    base: U63
    rest: State
    kept: dict[str, tuple[Run, ...]]


def changed[T](before: Sequence[T], after: Sequence[T]) -> list[T]:
    """Return the items of `after` that may be new. Every other is the same object as one of `before`."""
    if len(before) == len(after):
        return [] if before is after else list(compress(after, map(is_not, before, after)))
    known = set(map(id, before))
    return [item for item in after if id(item) not in known]


class Selection:
    """The channels of which something holds that depends on the channel alone. It tests only those that changed."""

    def __init__(self, holds: Callable[[Channel], object]) -> None:
        self._holds = holds
        self._channels: tuple[Channel, ...] = ()
        self._chosen: dict[int, Channel] = {}

    def of(self, state: State) -> list[Channel]:
        """Return those of a state, in its order."""
        before, after = self._channels, state.channels
        if before is not after:
            places: Iterable[int] = compress(count(), map(is_not, before, after))
            if len(before) != len(after):
                places, self._chosen = range(len(after)), {}
            for at in places:
                self._chosen.pop(at, None)
                if self._holds(after[at]):
                    self._chosen[at] = after[at]
            self._channels = after
        return [self._chosen[at] for at in sorted(self._chosen)]


def is_whole_due(before: State, after: State) -> bool:
    """Return True if a certified state is to be stored whole, after the certified state `before`."""
    return before.height // WHOLE_EVERY != after.height // WHOLE_EVERY


def difference(before: State, after: State) -> Difference:
    """Return what `completed` needs besides `before`."""
    split = {name: _split(old, getattr(after, name)) for name in _LISTS if (old := getattr(before, name))}
    rest = replace(after, **{name: new for name, (new, _) in split.items()})
    return Difference(before.height, rest, {name: runs for name, (_, runs) in split.items() if runs})


def completed(before: State, partial: Difference) -> State:
    """Undo `difference`. Raise ValueError if it does not fit `before`."""
    if partial.base != before.height:
        raise ValueError(f"the state at height {partial.base} is missing before a difference from it")
    if not partial.kept.keys() <= set(_LISTS):
        raise ValueError("a difference names an unknown part of the state")
    lists = {
        name: _joined(getattr(before, name), getattr(partial.rest, name), runs)
        for name, runs in partial.kept.items()
    }
    return replace(partial.rest, **lists)


def _split[T](before: tuple[T, ...], after: tuple[T, ...]) -> tuple[tuple[T, ...], tuple[Run, ...]]:
    """Return the new items of a list, and the runs of the others."""
    if before is after:
        return (), ((0, 0, len(before)),)
    if len(before) == len(after):
        places = [i for i in compress(count(), map(is_not, before, after)) if before[i] != after[i]]
        if len(places) <= 1 or {before[i] for i in places}.isdisjoint(after[i] for i in places):
            gaps = zip((0, *(i + 1 for i in places)), (*places, len(after)), strict=True)
            return tuple(after[i] for i in places), tuple((a, a, b - a) for a, b in gaps if a < b)
    return _split_moved(before, after)


def _split_moved[T](before: tuple[T, ...], after: tuple[T, ...]) -> tuple[tuple[T, ...], tuple[Run, ...]]:
    places, staying = dict(zip(map(id, before), count(), strict=False)), set(map(id, after))
    # A state from another machine has equal items that are other objects.
    equal = {before[at]: at for key, at in places.items() if key not in staying}
    new, runs = list[T](), list[Run]()
    for at, item in enumerate(after):
        source = places.pop(id(item)) if id(item) in places else equal.pop(item, None)
        if source is None:
            new.append(item)
        elif runs and at - runs[-1][0] == source - runs[-1][1] == runs[-1][2]:
            runs[-1] = runs[-1][0], runs[-1][1], runs[-1][2] + 1
        else:
            runs.append((at, source, 1))
    return tuple(new), tuple(runs)


def _joined[T](before: tuple[T, ...], new: tuple[T, ...], runs: Sequence[Run]) -> tuple[T, ...]:
    items, room = list(new), len(before)
    for at, source, length in runs:
        room -= length
        if at > len(items) or source + length > len(before) or room < 0:
            raise ValueError("a difference does not fit the state beneath it")
        items[at:at] = before[source : source + length]
    return tuple(items)
