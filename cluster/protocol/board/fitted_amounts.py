"""Fits proposed amounts to the text of one node's policy. The node and the audit must agree on the result."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_words import OTHER_AMOUNTS, PARTLY
from cluster.protocol.messages.changes.payees import ChangedPart, PartRow
from cluster.protocol.requests.changes.amount_changes import amount_key
from cluster.protocol.requests.changes.part_amounts import unit_at
from cluster.protocol.requests.changes.payee_proposals import UNCHANGED

__all__ = ["lowered", "parts_to_change", "with_changed"]

_WithParts = Callable[[str, str, Sequence[ChangedPart]], tuple[str, str]]


def parts_to_change(
    dossier: Dossier, own: Sequence[ChangedPart], lifted: frozenset[str] = frozenset()
) -> tuple[tuple[ChangedPart, ...], str]:
    """Return those of a node's `own` parts that a proposal changes, and the code for its report."""
    if not ({part.tier for part in dossier.parts if part.tier} or {""}) & {part.tier for part in own}:
        return (), "no-tier"
    parts, why = lowered(dossier, own, lifted) if dossier.is_lowering else _as_shown(dossier.parts, own)
    changed = tuple(part for part in parts if any(row.new for row in part.rows))
    if not changed:
        return (), "differs" if why in {"differs", PARTLY} else UNCHANGED
    return changed, why


def with_changed(
    text: str, base: str, changed: Sequence[ChangedPart], with_parts: _WithParts
) -> tuple[str, str]:
    """Return a policy's text and base with the changed parts. Raise ValueError if it would be invalid."""
    # A policy and its base may each have a tier of one name, and one edit takes only one of them.
    is_unique = len({part.tier for part in changed}) == len(changed)
    for group in [changed] if is_unique else [(part,) for part in changed]:
        text, base = with_parts(text, base, group)
    return text, base


def lowered(
    lowering: Dossier, own: Sequence[ChangedPart], lifted: frozenset[str]
) -> tuple[list[ChangedPart], str]:
    """Take each amount that is lower than the node's own, whatever else has been edited."""

    def lower(tier: str, row: PartRow) -> PartRow:
        is_lower = row.new and int(row.new) < int(row.old) and amount_key(tier, row.path) not in lifted
        return row if is_lower else replace(row, new="")

    present = {amount_key(part.tier, row.path) for part in own for row in part.rows}
    parts = [ChangedPart(part.tier, tuple(lower(part.tier, row) for row in part.rows)) for part in own]
    return parts, "none" if lowering.subjects <= present else PARTLY


def _as_shown(shown: Sequence[ChangedPart], own: Sequence[ChangedPart]) -> tuple[list[ChangedPart], str]:
    """Take the parts that were shown. Those that differ only in their amounts are for the owner to decide."""
    parts, why = list[ChangedPart](), "none"
    for part in shown:
        alike = [other for other in own if _rules(other) == _rules(part)]
        if not alike:
            return [], "differs"
        if part not in alike:
            why = OTHER_AMOUNTS
        parts.append(part if part in alike else alike[0])
    return parts, why


def _rules(part: ChangedPart) -> tuple[str, list[tuple[str, str]]]:
    return part.tier, [(row.path, "" if unit_at(part.tier, row.path) else row.old) for row in part.rows]
