"""Reads a policy file as plain values, and writes such values back with as much of the original text as possible."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence

from cluster.io.settings.strict_yaml import parse_settings
from policy.profile import tree

__all__ = ["Section", "Value", "inline", "read_values", "write_values"]

Value = str | int | bool | None | list["Value"] | dict[str, "Value"]
Section = dict[str, Value]

_WIDTH = 110
_TOP_LEVEL = re.compile(r"^\n*(?:#.*\n+)*(\w+):.*\n(?:(?:\n|#.*\n)*[ -].*\n)*", re.MULTILINE)
"""A top-level key with the comments above it and the indented lines below it."""


def read_values(text: str) -> Section:
    """Return the top-level keys of a policy file with their values. Raise SettingsError if it is not valid YAML."""
    values = _value(parse_settings(text, "policy"))
    return values if isinstance(values, dict) else {}


def _value(node: tree.Node) -> Value:
    if isinstance(node, tree.Mapping):
        return {entry.key: _value(entry.node) for entry in node.entries}
    return [_value(item) for item in node.items] if isinstance(node, tree.Sequence) else node.value


def write_values(values: Section, sources: Sequence[str]) -> str:
    """Return a policy file that holds `values`.

    Each top-level key is copied, with its comments, from the first of the files `sources` that has the same value.
    """
    parts = [(match[1], match[0]) for text in sources for match in _TOP_LEVEL.finditer(f"{text.rstrip()}\n")]
    return "".join(
        next((part for name, part in parts if name == key and _holds(part, key, value)), "")
        or "\n" + "".join(f"{line}\n" for line in _lines(key, value))
        for key, value in values.items()
    ).lstrip("\n")


def _holds(text: str, key: str, value: Value) -> bool:
    try:
        return read_values(text) == {key: value}
    except ValueError:
        return False


def _lines(key: str, value: Value) -> Iterator[str]:
    if len(line := f"{inline(key)}: {inline(value)}") <= _WIDTH or not isinstance(value, list | dict):
        yield line
        return
    yield f"{inline(key)}:"
    if isinstance(value, dict):
        yield from (f"  {line}" for line in _entries(value))
        return
    for item in value:
        first, *rest = _entries(item) if isinstance(item, dict) and item else [inline(item)]
        yield from (f"  - {first}", *(f"    {line}" for line in rest))


def _entries(section: Section) -> list[str]:
    return [line for key, value in section.items() for line in _lines(key, value)]


def inline(value: Value) -> str:
    """Return `value` as one line of YAML."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{inline(key)}: {inline(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(inline, value)) + "]"
    if isinstance(value, str) and re.fullmatch(r"\w[\w./%-]*", value) and _holds(f"a: {value}", "a", value):
        return value
    return json.dumps(value, ensure_ascii=False)
