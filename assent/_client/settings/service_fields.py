"""Parses the kinds of value that several sections of service.yaml have. No error repeats a value."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from cluster.errors import UsageError
from cluster.io.state_store.config import wrong_at
from cluster.process.settings.gateway_config import listening
from policy.profile.tree import (
    Fields,
    Node,
    ProfileError,
    Scalar,
    Sequence,
    need_items,
    need_number,
    need_text,
)

__all__ = ["address_of", "check_distinct", "entries_of", "number_of", "quantity_at"]

_MAX_ENTRIES = 16
_LISTEN = "write a port, or an IP address of this machine and a port, like 127.0.0.1:8733"


def entries_of[T](node: Node | None, parse: Callable[[Node], T], hint: str) -> tuple[T, ...]:
    """Parse each entry of an optional list."""
    if node is None or (isinstance(node, Sequence) and not node.items):
        return ()
    items = need_items(node, hint)
    if len(items) > _MAX_ENTRIES:
        raise ProfileError(node.line, node.path, f"has more than {_MAX_ENTRIES} entries; remove some")
    return tuple(map(parse, items))


def check_distinct(fields: Fields, key: str, names: list[object]) -> None:
    """Refuse an entry of the list `key` that has the name of an earlier one."""
    node = fields.get(key)
    for index, item in enumerate(node.items if isinstance(node, Sequence) else ()):
        if (first := names.index(names[index])) < index:
            raise ProfileError(item.line, item.path, f"is there already, as entry {first + 1}; edit that one")


def number_of(node: Node | None, highest: int, *, lowest: int = 1) -> int | None:
    """Parse an optional number from `lowest` to `highest`."""
    return None if node is None else need_number(node, lowest, highest)


def address_of(node: Node) -> tuple[str, int]:
    """Parse an IP address with a port, or a port on loopback."""
    is_port = isinstance(node, Scalar) and type(node.value) is int
    text = str(node.value) if isinstance(node, Scalar) and is_port else need_text(node, _LISTEN)
    try:
        return listening(f"127.0.0.1:{text}" if text.isdigit() else text)
    except UsageError:
        raise ProfileError(node.line, node.path, _LISTEN) from None


def quantity_at(
    fields: Fields, key: str, parse: Callable[[str, str], int], default: int, most: int, what: str
) -> int:
    """Parse a value with a unit, from 1 to `most`. It is required if `default` is 0."""
    if default and fields.get(key) is None:
        return default
    hint = f"write {what}"
    with suppress(UsageError):
        if 1 <= (value := parse(need_text(fields.need(key, hint), hint), key)) <= most:
            return value
    raise wrong_at(fields, key, hint)
