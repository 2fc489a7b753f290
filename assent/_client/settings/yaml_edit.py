"""Changes one value in the text of a settings file, and leaves all its other text and comments as they are.

The text must have passed the strict YAML reader, and have Unix line ends. The caller checks the result by parsing it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

import yaml
from yaml.nodes import CollectionNode, MappingNode, Node, ScalarNode

__all__ = [
    "is_mapping_at",
    "with_inner_item",
    "with_inner_value",
    "with_item",
    "with_value",
    "without_item",
    "without_key",
]


def is_mapping_at(text: str, key: str) -> bool:
    """Return True if the top-level `key` holds a mapping."""
    return isinstance(_child(_root(text), key), MappingNode)


def with_value(text: str, keys: Sequence[str], value: str) -> str:
    """Return `text` with the YAML scalar `value` at the path `keys`. Only the last key may be missing."""
    parent = _root(text)
    for key in keys[:-1]:
        parent = _child(parent, key)
    old = _child(parent, keys[-1])
    if old is not None:
        return text[: old.start_mark.index] + value + text[old.end_mark.index :]
    entry = f"{keys[-1]}: {value}"
    return (
        _with_lines(text, [entry])
        if _is_plain_file(parent, keys)
        else _extended(text, parent, entry, [entry])
    )


def with_item(text: str, key: str, entries: Sequence[str]) -> str:
    """Return `text` with a mapping, given as `KEY: VALUE` lines, at the end of the top-level list `key`."""
    root = _root(text)
    inline, lines = f"{{{', '.join(entries)}}}", [f"- {entries[0]}", *(f"  {entry}" for entry in entries[1:])]
    if (items := _child(root, key)) is not None:
        return _extended(text, items, inline, lines)
    if _is_plain_file(root, [key]):
        return _with_lines(text, [f"{key}:", *(f"  {line}" for line in lines)])
    return with_value(text, [key], f"[{inline}]")


def with_inner_item(text: str, section: str, key: str, entries: Sequence[str]) -> str:
    """Like `with_item`, for the list `key` in the top-level mapping `section`."""
    inline = f"{{{', '.join(entries)}}}"
    if (items := _child(_child(_root(text), section), key)) is None:
        return with_value(text, [section, key], f"[{inline}]")
    return _extended(text, items, inline, [f"- {inline}"])


def with_inner_value(text: str, section: str, key: str, index: int, field: str, value: str) -> str:
    """Return `text` with a new scalar for a `field` that one item of such a list has."""
    items = _child(_child(_root(text), section), key)
    assert items is not None
    old = _child(items.value[index], field)
    assert old is not None
    return text[: old.start_mark.index] + value + text[old.end_mark.index :]


def without_key(text: str, key: str) -> str:
    """Return `text` without the top-level `key` and its value."""
    root = _root(text)
    for name, value in [] if root is None else root.value:
        if name.value == key:
            rest = text[_end(value) :]
            return text[: name.start_mark.index] + re.sub(r"\A\s*,", "", rest)
    return text


def without_item(text: str, key: str, index: int) -> str:
    """Return `text` without one item of the top-level list `key`."""
    items = _child(_root(text), key)
    assert isinstance(items, CollectionNode)
    if len(items.value) == 1:
        return without_key(text, key)
    item = items.value[index]
    before, after = text[: item.start_mark.index], text[_end(item) :]
    if items.flow_style:
        return before + re.sub(r"\A\s*,\s*", "", after)
    return re.sub(r" *-\s*\Z", "", before) + after.partition("\n")[2]


def _root(text: str) -> Node | None:
    root: Node | None = yaml.compose(text, Loader=yaml.SafeLoader)
    return root


def _child(mapping: Node | None, key: str) -> Node | None:
    return (
        None if mapping is None else next((node for name, node in mapping.value if name.value == key), None)
    )


def _is_plain_file(parent: Node | None, keys: Sequence[str]) -> bool:
    """Return True if a new key can go at the end of the file, after any comments there."""
    if len(keys) > 1 or not isinstance(parent, MappingNode):
        return parent is None
    return not parent.flow_style and not parent.start_mark.column


def _with_lines(text: str, lines: Sequence[str]) -> str:
    return "".join(f"{line}\n" for line in [*text.splitlines(), *lines])


def _extended(text: str, collection: Node | None, inline: str, lines: Sequence[str]) -> str:
    """Add an element to a list or mapping: `inline` if that is written in brackets, and otherwise `lines`."""
    assert isinstance(collection, CollectionNode)
    if collection.flow_style:
        at = _end(_last(collection)) if collection.value else collection.start_mark.index + 1
        return f"{text[:at]}{', ' if collection.value else ''}{inline}{text[at:]}"
    at, indent = f"{text}\n".index("\n", _end(collection)), " " * collection.start_mark.column
    return text[:at] + "".join(f"\n{indent}{line}" for line in lines) + text[at:]


def _last(collection: Node) -> Node:
    last: Node = collection.value[-1][1] if isinstance(collection, MappingNode) else collection.value[-1]
    return last


def _end(node: Node) -> int:
    """Return where a node's own text ends. PyYAML counts the comments after an indented block as part of it."""
    if isinstance(node, ScalarNode) or (isinstance(node, CollectionNode) and node.flow_style):
        return int(node.end_mark.index)
    return _end(_last(node))
