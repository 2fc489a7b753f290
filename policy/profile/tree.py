"""A settings file as a tree in which every node has its line and path.

`cluster.io.settings.files` builds trees from YAML. The parsers in `policy.reading` turn them into typed
values.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from msgspec import Struct

from policy.profile.wording import shown

_NEEDS_NO_QUOTES = re.compile(r"[0-9][0-9_]*|true|false", re.IGNORECASE)


class ProfileError(ValueError):
    """An invalid settings file. Carries the 1-based line, the key path, and a text with the problem and its fix."""

    def __init__(self, line: int, path: str, text: str) -> None:
        super().__init__(line, path, text)
        self.line = line
        self.path = path
        self.text = text

    def __str__(self) -> str:
        return (
            f"line {self.line}: {self.path}: {self.text}" if self.path else f"line {self.line}: {self.text}"
        )


class Scalar(Struct, frozen=True):
    """A single value: a string, an integer, a boolean or null."""

    line: int
    path: str
    value: str | int | bool | None


class Sequence(Struct, frozen=True):
    """A YAML list in a settings file, with its line number and key path."""

    line: int
    path: str
    items: tuple[Node, ...]


class Entry(Struct, frozen=True):
    """One key of a mapping, with its line and value."""

    key: str
    line: int
    node: Node


class Mapping(Struct, frozen=True):
    """A mapping with unique keys, in file order."""

    line: int
    path: str
    entries: tuple[Entry, ...]


Node = Scalar | Sequence | Mapping


def kind_of(node: Node) -> str:
    """Describe a node's type for an error message."""
    match node:
        case Mapping():
            return "a mapping"
        case Sequence():
            return "a list"
        case Scalar(value=bool()):
            return "true or false"
        case Scalar(value=int()):
            return "a number without a unit"
        case Scalar(value=None):
            return "null"
        case _:
            return "a string"


def nearest(word: str, known: Iterable[str]) -> str:
    """Return an error suffix such as "; did you mean `fee`?", or one that lists `known` if nothing is close."""
    from difflib import get_close_matches

    words = sorted(known)
    close = get_close_matches(word[:64], words, n=1)
    if close:
        return f"; did you mean `{close[0]}`?"
    return f"; expected one of: {', '.join(words)}" if words else ""


class Fields:
    """A reader for the keys of one YAML mapping. Creating it raises ProfileError if a key is not in `known`."""

    def __init__(self, node: Node, known: Iterable[str]) -> None:
        if not isinstance(node, Mapping):
            raise ProfileError(
                node.line,
                node.path,
                f"is {kind_of(node)}; write a mapping with keys from: {', '.join(sorted(known))}",
            )
        self._entries = {entry.key: entry for entry in node.entries}
        self.node = node
        words = tuple(known)
        for entry in node.entries:
            if entry.key not in words:
                path = f"{node.path}.{shown(entry.key)}" if node.path else shown(entry.key)
                raise ProfileError(entry.line, path, f"unknown key{nearest(entry.key, words)}")

    def get(self, key: str) -> Node | None:
        """Return the value of `key`, or None if it is absent."""
        entry = self._entries.get(key)
        return None if entry is None else entry.node

    def need(self, key: str, hint: str) -> Node:
        """Return the value of `key`, or raise ProfileError with `hint` if it is absent."""
        node = self.get(key)
        if node is None:
            raise ProfileError(self.node.line, self.path(key), f"is missing; {hint}")
        return node

    def path(self, key: str) -> str:
        """Return the full path of `key`."""
        return f"{self.node.path}.{key}" if self.node.path else key


def need_text(node: Node, hint: str) -> str:
    """Return a node's non-empty string, or raise ProfileError with `hint`."""
    if not isinstance(node, Scalar) or not isinstance(node.value, str) or not node.value:
        raise ProfileError(node.line, node.path, f"is {_described(node)}; {hint}")
    return node.value


def need_flag(node: Node | None, *, default: bool = False) -> bool:
    """Return a node's `true` or `false`, or `default` if there is no node. Raise ProfileError for anything else."""
    if node is None:
        return default
    if not isinstance(node, Scalar) or not isinstance(node.value, bool):
        check_unquoted(node)
        raise ProfileError(node.line, node.path, f"is {kind_of(node)}; write true or false")
    return node.value


def need_number(node: Node, lowest: int, highest: int, hint: str = "") -> int:
    """Return a node's whole number from `lowest` to `highest`, or raise ProfileError with `hint`."""
    if not isinstance(node, Scalar) or type(node.value) is not int or not lowest <= node.value <= highest:
        check_unquoted(node)
        raise ProfileError(node.line, node.path, hint or f"write a number from {lowest} to {highest}")
    return node.value


def check_unquoted(node: Node) -> None:
    """Raise ProfileError if only quotes make a string of a number, `true` or `false`."""
    if isinstance(node, Scalar) and isinstance(node.value, str) and _NEEDS_NO_QUOTES.fullmatch(node.value):
        raise ProfileError(node.line, node.path, "is a string; remove the quotes")


def need_items(node: Node, hint: str) -> tuple[Node, ...]:
    """Return the items of a non-empty list, or raise ProfileError with `hint`."""
    if not isinstance(node, Sequence) or not node.items:
        what = "is an empty list" if isinstance(node, Sequence) else f"is {kind_of(node)}"
        raise ProfileError(node.line, node.path, f"{what}; {hint}")
    return node.items


def _described(node: Node) -> str:
    return "an empty string" if isinstance(node, Scalar) and node.value == "" else kind_of(node)
