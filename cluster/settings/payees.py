"""A payee more in a list of a profile: one place in its text changes, and comments and all else stay as written."""

from __future__ import annotations

import re

from cluster.settings.strict_yaml import parse_settings
from policy.profile.tree import Mapping, Node, Scalar, Sequence

__all__ = ["has_payee", "payee_lists", "with_payee"]


def payee_lists(text: str) -> tuple[str, ...]:
    """The lists of a profile that say whom to pay: all but the place of its rescue."""
    tree = parse_settings(text, "profile")
    lists, rescue = _at(tree, "lists"), _at(tree, "rescue", "to")
    names = [entry.key for entry in lists.entries] if isinstance(lists, Mapping) else []
    return tuple(name for name in names if not (isinstance(rescue, Scalar) and rescue.value == name))


def with_payee(text: str, name: str, payee: str, note: str = "") -> str:
    """The text with a payee (as a file has it) at the head of the list `name`; `note` becomes a comment if it can.

    Raises:
        ValueError: the list stands there in a way that this does not know.
    """
    tree = parse_settings(text, "profile")
    group, found = _at(tree, "lists"), _at(tree, "lists", name)
    assert isinstance(group, Mapping)  # it has this list
    lines = text.splitlines(keepends=True)
    if isinstance(found, Sequence) and found.items:
        first = found.items[0].line - 1
        dash = re.match(r" *- +", lines[first])
        if dash is not None:
            comment = f"   # {note}" if note else ""
            return "".join([*lines[:first], f"{dash[0]}{payee}{comment}\n", *lines[first:]])
    at = next(entry.line for entry in group.entries if entry.key == name) - 1
    head, rest = "".join(lines[:at]), "".join(lines[at:])
    key = rf"""(?<![\w-])(["']?{re.escape(name)}["']?\s*:\s*)"""
    changed, count = re.subn(rf"{key}\[(\s*)(?=(\]?))", lambda m: _first(m, payee), rest, count=1)
    if not count and isinstance(found, Scalar):
        changed, count = re.subn(rf"{key}([^\s,}}]+)", rf"\g<1>[{payee}, \g<2>]", rest, count=1)
    if not count:
        raise ValueError(f"the list `{name}` is written in a way that no payee can be put into it")
    return head + changed


def has_payee(text: str, name: str, payee: str) -> bool:
    """Whether the list `name` has this payee, written as here."""
    node = _at(parse_settings(text, "profile"), "lists", name)
    items = node.items if isinstance(node, Sequence) else (node,)
    written = {item.value for item in items if isinstance(item, Scalar)}
    descriptors = [_at(item, "descriptor") for item in items if isinstance(item, Mapping)]
    written |= {item.value for item in descriptors if isinstance(item, Scalar)}
    return any(payee == value or f'"{value}"' in payee for value in written)


def _first(found: re.Match[str], payee: str) -> str:
    return f"{found[1]}[{found[2]}{payee}{'' if found[3] else ', '}"


def _at(node: Node | None, *keys: str) -> Node | None:
    for key in keys:
        entries = node.entries if isinstance(node, Mapping) else ()
        node = next((entry.node for entry in entries if entry.key == key), None)
    return node
