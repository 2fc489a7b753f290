"""Applies a proposal's changed amounts to a policy's texts, and finds the amounts in which two policies differ."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import lru_cache

from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.policy_parts import Part, changed_parts, parts_of
from cluster.io.settings.policy_text import Section, read_values
from cluster.io.settings.text_spans import with_values
from cluster.protocol.messages.changes.payees import ChangedPart
from cluster.protocol.requests.changes.amount_changes import PartsDiffer, check_parts
from cluster.protocol.requests.changes.part_amounts import UNLIMITED, unit_at

__all__ = ["PartsDiffer", "own_parts", "parts_between", "with_figures", "with_parts"]

_TESTS = re.compile(r"^(?:\r?\n)*(?:#.*\n)*tests:.*\n?(?:(?:\r?\n|#.*\n)*[ -].*\n?)*", re.MULTILINE)
_NOT_ONLY_AMOUNTS = "the policies differ in more than amounts; use `assent policy set` on each node"


def with_parts(text: str, base: str, parts: Sequence[ChangedPart]) -> tuple[str, str]:
    """Return a policy's own text and its base with the new amounts of `parts`, wherever they have the old parts.

    Comments and layout stay. The test cases go, because they were written for the old amounts.

    Raises:
        PartsDiffer: an old part is in neither text.
        ValueError: the parts fail `check_parts`, or the result is not a valid policy.
    """
    check_parts(parts)
    own = parts_of(text, base)
    if not all(any(_is_old(part, change) for part in own) for change in parts):
        names = {change.tier for change in parts if change.tier} or {""}
        raise PartsDiffer(is_absent=names.isdisjoint(part.tier for part in own))
    edits = [(part, _new_values(part, parts)) for part in own]
    new_base = _edited(base, [edit for edit in edits if edit[0].is_in_base])
    new_text = _edited(text, [edit for edit in edits if not edit[0].is_in_base])
    if new_base != base:
        new_base = _without_tests(new_base)
    new_text = _without_tests(new_text)
    profile_of_texts(new_text, new_base)
    expected = [replace(part, values={**part.values, **values}) for part, values in edits]
    is_rest_equal = _rest(new_text) == _rest(text) and _rest(new_base) == _rest(base)
    if parts_of(new_text, new_base) != expected or not is_rest_equal:
        raise ValueError("cannot change the amounts because of the policy's layout; edit the file by hand")
    return new_text, new_base


def own_parts(text: str, base: str, parts: Sequence[ChangedPart]) -> list[ChangedPart]:
    """Return a policy's own parts of the same names as `parts`, with their new amounts wherever it has those paths."""
    new = {part.tier: {row.path: row.new for row in part.rows if row.new} for part in parts}
    return list(dict.fromkeys(own.changed(new[own.tier]) for own in _parts_of(text, base) if own.tier in new))


@lru_cache(maxsize=4)
def _parts_of(text: str, base: str) -> tuple[Part, ...]:
    return tuple(parts_of(text, base))


def parts_between(old_text: str, old_base: str, new_text: str, new_base: str) -> tuple[ChangedPart, ...]:
    """Return the parts that turn the old policy into the new one. Raise ValueError if more than amounts differs."""
    digest = profile_of_texts(new_text, new_base).digest
    if profile_of_texts(old_text, old_base).digest == digest:
        return ()
    changes = changed_parts(old_text, old_base, new_text, new_base)
    if not changes or profile_of_texts(*with_parts(old_text, old_base, changes)).digest != digest:
        raise ValueError(_NOT_ONLY_AMOUNTS)
    return changes


def with_figures(text: str, figures: Mapping[str, int]) -> str:
    """Return a policy's text with these numbers at the paths of amounts, unchecked. 0 means no limit."""
    edits = []
    for part in parts_of(text, ""):
        paths = (
            path for path in part.values if unit_at(part.tier, path) and f"{part.path}.{path}" in figures
        )
        values = {path: str(figures[f"{part.path}.{path}"] or UNLIMITED) for path in paths}
        edits.append((part, {path: value for path, value in values.items() if value != part.values[path]}))
    return _edited(text, edits)


def _is_old(part: Part, change: ChangedPart) -> bool:
    return part.tier == change.tier and part.values == {row.path: row.old for row in change.rows}


def _new_values(part: Part, changes: Sequence[ChangedPart]) -> dict[str, str]:
    return {
        row.path: row.new for change in changes if _is_old(part, change) for row in change.rows if row.new
    }


def _edited(text: str, edits: Sequence[tuple[Part, dict[str, str]]]) -> str:
    spelled = {
        f"{part.path}.{path}": _spelled(part.tier, path, value)
        for part, values in edits
        for path, value in values.items()
    }
    return with_values(text, spelled) if spelled else text


def _spelled(tier: str, path: str, value: str) -> str:
    unit = unit_at(tier, path)
    assert unit is not None  # checked by check_parts
    return value if value == UNLIMITED else unit.show(int(value))


def _without_tests(text: str) -> str:
    return _TESTS.sub("", text, count=1)


def _rest(text: str) -> Section:
    values = read_values(text) if text else {}
    return {key: value for key, value in values.items() if key not in {"tiers", "limits", "tests"}}
