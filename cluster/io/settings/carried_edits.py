"""Applies the edits of a waiting policy change to a policy that has changed since it was proposed.

Unlike `policy_merge`, this prefers neither side. Two edits of one value are a conflict.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from difflib import SequenceMatcher

from cluster.io.settings.policy_merge import section_at, tiers_of
from cluster.io.settings.policy_text import Value, read_values, write_values

__all__ = ["with_edits"]


def with_edits(old: str, waiting: str, active: str) -> str:
    """Return `active` with the edits that turned `old` into `waiting`. Raise ValueError if they conflict."""
    if active in (old, waiting):
        return waiting
    if old == waiting:
        return active
    values = section_at(_merged(read_values(old), read_values(waiting), read_values(active), ()))
    # Merging by lines keeps the comments, which hold the names of payees.
    text = _merged_lines(old, waiting, active)
    with suppress(ValueError):
        if read_values(text) == values:
            return text
    return write_values(values, (waiting, active))


def _merged(old: Value, waiting: Value, active: Value, path: tuple[str, ...]) -> Value:
    """Merge one value. None stands for a missing key."""
    if waiting in (old, active):
        return active
    if active == old:
        return waiting
    if isinstance(old, dict) and isinstance(waiting, dict) and isinstance(active, dict):
        keys = active | waiting | old
        values = {key: _merged(old.get(key), waiting.get(key), active.get(key), (*path, key)) for key in keys}
        return {key: value for key, value in values.items() if value is not None}
    if path == ("tiers",):
        return _merged_tiers(old, waiting, active)
    if path[:-1] == ("lists",) and None not in (old, waiting, active):
        return _merged_payees(*map(_items, (old, waiting, active)))
    raise ValueError(f"both changes edit `{'.'.join(path)}`")


def _merged_tiers(*versions: Value) -> Value:
    old, waiting, active = (tiers_of({"tiers": tiers}) for tiers in versions)
    edited = [name for name in old if not old[name] == waiting.get(name) == active.get(name)]
    # What a tightening takes from one tier falls to the others, so a looser one of those could undo it.
    if len(edited) != 1 or not list(old) == list(waiting) == list(active):
        raise ValueError("the changes edit different tiers")
    return [_merged(old[name], waiting[name], active[name], ("tiers", name)) for name in old]


def _items(value: Value) -> list[Value]:
    return value if isinstance(value, list) else [value]


def _merged_payees(old: list[Value], waiting: list[Value], active: list[Value]) -> Value:
    # An item that replaces another, such as a payee file, may hold a payee that was removed since.
    if any(item not in waiting for item in old):
        raise ValueError("both changes remove or replace payees in one list")
    return [*(item for item in waiting if item not in old and item not in active), *active]


def _merged_lines(old: str, *edited: str) -> str:
    """Apply each text's changed lines to `old`. The result is wrong if they overlap."""
    lines = old.splitlines(keepends=True)
    edits = {edit for text in edited for edit in _line_edits(lines, text.splitlines(keepends=True))}
    for start, end, inserted in sorted(edits, reverse=True):
        lines[start:end] = inserted
    return "".join(lines)


def _line_edits(old: list[str], new: list[str]) -> Iterator[tuple[int, int, tuple[str, ...]]]:
    for tag, start, end, new_start, new_end in SequenceMatcher(a=old, b=new).get_opcodes():
        if tag != "equal":
            yield start, end, tuple(new[new_start:new_end])
