"""Reads the tiers and the `limits` of a policy's text as flat values that do not depend on how they are written."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from cluster.io.settings.strict_yaml import parse_settings
from cluster.protocol.messages.changes.payees import MAX_VALUE_CHARS, ChangedPart, PartRow
from cluster.protocol.requests.changes.part_amounts import EVIL_NODES, UNLIMITED, unit_at
from curve import tagged_hash
from policy.profile import tree
from policy.profile.units import DURATION

__all__ = ["Part", "changed_parts", "parts_of"]


@dataclass(frozen=True, slots=True)
class Part:
    """A tier, or with an empty `tier` the `limits`, at `path` in a policy's own text or in its base."""

    tier: str
    path: str
    is_in_base: bool
    values: Mapping[str, str]

    def changed(self, values: Mapping[str, str]) -> ChangedPart:
        """Return this part with new values at some of its paths."""
        rows = (
            PartRow(path, old, "" if values.get(path, old) == old else values[path])
            for path, old in sorted(self.values.items())
        )
        return ChangedPart(self.tier, tuple(rows))


def parts_of(text: str, base: str) -> list[Part]:
    """Return the parts of a valid policy's own text, and then those of its base."""
    own = _entries(parse_settings(text, "policy"))
    inherited = _entries(parse_settings(base, "base")) if base else {}
    return [
        *_parts(own, own.get(EVIL_NODES) or inherited.get(EVIL_NODES), is_in_base=False),
        *_parts(inherited, inherited.get(EVIL_NODES), is_in_base=True),
    ]


def changed_parts(old_text: str, old_base: str, new_text: str, new_base: str) -> tuple[ChangedPart, ...]:
    """Return each old part in which the new policy has another amount. The policies may differ in more."""
    new = {(part.tier, part.is_in_base): part.values for part in parts_of(new_text, new_base)}
    changes = list[ChangedPart]()
    for part in parts_of(old_text, old_base):
        values = new.get((part.tier, part.is_in_base), {})
        change = part.changed({path: value for path, value in values.items() if unit_at(part.tier, path)})
        if any(row.new for row in change.rows):
            changes.append(change)
    return tuple(dict.fromkeys(changes))


def _parts(top: Mapping[str, tree.Node], evil_nodes: tree.Node | None, *, is_in_base: bool) -> Iterator[Part]:
    tiers = top.get("tiers")
    nodes = [*tiers.items] if isinstance(tiers, tree.Sequence) else []
    nodes += [top["limits"]] if "limits" in top else []
    for node in nodes:
        entries = _entries(node)
        name = entries.pop("name", None)
        tier = str(name.value) if isinstance(name, tree.Scalar) else ""
        values = dict(row for key, child in entries.items() for row in _rows(tier, key, child))
        if isinstance(evil_nodes, tree.Scalar) and any(path.endswith(".window") for path in values):
            values[EVIL_NODES] = str(evil_nodes.value)
        yield Part(tier, node.path, is_in_base, values)


def _entries(node: tree.Node) -> dict[str, tree.Node]:
    return {entry.key: entry.node for entry in node.entries} if isinstance(node, tree.Mapping) else {}


def _rows(tier: str, path: str, node: tree.Node) -> Iterator[tuple[str, str]]:
    if isinstance(node, tree.Mapping):
        for entry in node.entries:
            yield from _rows(tier, f"{path}.{entry.key}", entry.node)
    elif isinstance(node, tree.Scalar):
        yield path, _bounded(_canonical(tier, path, node))
    else:
        words = sorted(str(item.value) for item in node.items if isinstance(item, tree.Scalar))
        if words:
            yield path, _bounded(", ".join(words))
        for index, item in enumerate(node.items):
            if not isinstance(item, tree.Scalar):
                yield from _rows(tier, f"{path}[{index}]", item)


def _canonical(tier: str, path: str, node: tree.Scalar) -> str:
    if node.value != UNLIMITED and (unit := unit_at(tier, path)) is not None:
        return str(unit.read(node))
    with suppress(ValueError):
        return DURATION.show(DURATION.parse(node.value))
    return str(node.value)


def _bounded(value: str) -> str:
    """Return a digest in place of a value that a row cannot hold. Such a value is only compared."""
    if len(value) <= MAX_VALUE_CHARS and value.isascii() and value.isprintable():
        return value
    return "#" + tagged_hash("assent/policy/part-value", value.encode())[:16].hex()
