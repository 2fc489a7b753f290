"""Adds payees to a list in a profile's text and removes them, preserving comments and formatting."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection

from cluster.io.settings.strict_yaml import parse_settings
from cluster.io.settings.text_spans import with_values, without_items
from policy.profile.payee_lists import PayeeLists, packed, payees_digest, unpacked
from policy.profile.read_values import PAYEE_FILE
from policy.profile.tree import Mapping, Node, Scalar, Sequence

__all__ = ["has_payee", "payee_lists", "with_payee", "without_payee", "without_scripts"]


def payee_lists(text: str) -> tuple[str, ...]:
    """Return the names of a profile's payee lists. Omit the list that receives emergency sweeps (`rescue.to`)."""
    tree = parse_settings(text, "profile")
    lists, rescue = _lookup(tree, "lists"), _lookup(tree, "rescue", "to")
    names = [entry.key for entry in lists.entries] if isinstance(lists, Mapping) else []
    return tuple(name for name in names if not (isinstance(rescue, Scalar) and rescue.value == name))


def with_payee(text: str, name: str, payee: str, note: str = "") -> str:
    """Return `text` with `payee`, in policy file syntax, inserted at the start of the list `name`.

    `note` is added as a comment if the list has one item per line.

    Raises:
        ValueError: the list uses a YAML layout that this function cannot edit.
    """
    tree = parse_settings(text, "profile")
    group, payees = _lookup(tree, "lists"), _lookup(tree, "lists", name)
    assert isinstance(group, Mapping)  # the caller checked that the list exists
    lines = text.splitlines(keepends=True)
    if isinstance(payees, Sequence) and payees.items:
        first = payees.items[0].line - 1
        dash = re.match(r" *- +", lines[first])
        if dash is not None:
            comment = f"   # {note}" if note else ""
            return "".join([*lines[:first], f"{dash[0]}{payee}{comment}\n", *lines[first:]])
    key_line = next(entry.line for entry in group.entries if entry.key == name) - 1
    head, rest = "".join(lines[:key_line]), "".join(lines[key_line:])
    key = rf"""(?<![\w-])(["']?{re.escape(name)}["']?\s*:\s*)"""
    changed, count = re.subn(rf"{key}\[(\s*)(?=(\]?))", lambda m: _with_first_item(m, payee), rest, count=1)
    if not count and isinstance(payees, Scalar):
        changed, count = re.subn(rf"{key}([^\s,}}]+)", rf"\g<1>[{payee}, \g<2>]", rest, count=1)
    if not count:
        raise ValueError(
            f"cannot add a payee to the list `{name}` because of its layout; edit the file by hand"
        )
    return head + changed


def has_payee(text: str, name: str, payee: str) -> bool:
    """Return True if the list `name` in the profile `text` contains `payee`, spelled exactly the same way."""
    node = _lookup(parse_settings(text, "profile"), "lists", name)
    items = node.items if isinstance(node, Sequence) else (node,)
    written = {item.value for item in items if isinstance(item, Scalar)}
    descriptors = [_lookup(item, "descriptor") for item in items if isinstance(item, Mapping)]
    written |= {item.value for item in descriptors if isinstance(item, Scalar)}
    return any(payee == value or f'"{value}"' in payee for value in written)


def without_payee(text: str, name: str, is_removed: Callable[[str], bool]) -> str:
    """Return `text` without the items of the list `name` for which `is_removed` holds, and without their comments.

    `is_removed` gets each item as it is written, and of a descriptor its string. A text without the list is unchanged.

    Raises:
        ValueError: the list uses a YAML layout that this function cannot edit.
    """
    payees = _lookup(parse_settings(text, "profile"), "lists", name)
    if not isinstance(payees, Sequence):
        return text
    return without_items(text, payees, [item for item in payees.items if is_removed(_spelling(item))])


def without_scripts(
    text: str, payees: PayeeLists, name: str, scripts: Collection[bytes]
) -> tuple[str, PayeeLists]:
    """Remove `scripts` from the payee files of the list `name`. Raise ValueError if such a file is not in `payees`.

    Return the text with the files' new digests, and `payees` with the new files. Other lists keep the old ones.
    """
    listed = _lookup(parse_settings(text, "profile"), "lists", name)
    files = dict(payees)
    references = dict[str, str]()
    for item in listed.items if isinstance(listed, Sequence) else ():
        if (reference := PAYEE_FILE.fullmatch(_spelling(item))) is None:
            continue
        old = files.get(bytes.fromhex(reference[2] or ""))
        if old is None:
            raise ValueError(f"the payee file {reference[1]} is missing")
        if (new := packed(unpacked(old).difference(scripts))) != old:
            files[payees_digest(new)] = new
            references[item.path] = f'"file:{reference[1]}#{payees_digest(new).hex()}"'
    return with_values(text, references), tuple(files.items())


def _spelling(item: Node) -> str:
    node = _lookup(item, "descriptor") or item
    return str(node.value) if isinstance(node, Scalar) else ""


def _with_first_item(match: re.Match[str], payee: str) -> str:
    return f"{match[1]}[{match[2]}{payee}{'' if match[3] else ', '}"


def _lookup(node: Node | None, *keys: str) -> Node | None:
    for key in keys:
        entries = node.entries if isinstance(node, Mapping) else ()
        node = next((entry.node for entry in entries if entry.key == key), None)
    return node
