"""Fits proposed amounts to a node's own policy."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.messages.changed_parts import ChangedPart, PartRow
from cluster.protocol.requests.amount_changes import amount_key, is_lowering
from cluster.protocol.requests.part_amounts import unit_at
from cluster.protocol.requests.payee_dossier import Dossier
from cluster.protocol.requests.payee_proposals import UNCHANGED
from cluster.protocol.requests.payee_words import OTHER_AMOUNTS, PARTLY
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.node.policies.payees.payee_surroundings import Surroundings
from cluster.signer.node.policies.payees.payee_texts import PolicyEditor

_MAX_CACHED = 1_024


@dataclass(frozen=True, slots=True)
class AmountEdit:
    """A node's texts with the new amounts, or None if nothing changes. `why` is a report's code.

    `parts` has the node's own amounts, old and new.
    """

    texts: Texts | None
    why: str = "none"
    parts: tuple[ChangedPart, ...] = ()
    loosens: bool = True

    @property
    def needs_no_cooldown(self) -> bool:
        """True if it is provably no looser, and only lowers what this node's own tiers approve without asking."""
        return not self.loosens and is_lowering(self.parts)


class AmountEdits:
    """Computes each proposal's edit once for each version of the policy, since every tick asks for it."""

    def __init__(self, node: Surroundings) -> None:
        self._node = node
        self._edits: dict[tuple[bytes, bytes, int, frozenset[str]], AmountEdit] = {}

    def edit(self, dossier: Dossier, place: bytes, lifted: frozenset[str] = frozenset()) -> AmountEdit:
        """Return what a proposal makes of the policy under `place`. A lowering spares the amounts in `lifted`."""
        profiles = self._node.judge.profiles
        key = dossier.id, place, profiles.version_for(place), lifted
        if key not in self._edits:
            if len(self._edits) >= _MAX_CACHED:
                self._edits.clear()
            try:
                edit = fitted(dossier, texts_of(profiles.kept[place]), self._node.editor, lifted)
                loosens = edit.texts is None or profiles.weigh(edit.texts, place).loosens
                self._edits[key] = AmountEdit(edit.texts, edit.why, edit.parts, loosens)
            except ValueError:
                self._edits[key] = AmountEdit(None, "invalid")
        return self._edits[key]

    def is_above(self, lowering: Dossier, texts: Texts, lifted: frozenset[str] = frozenset()) -> bool:
        """Return True if a policy has a higher amount than a lowering, other than those in `lifted`."""
        own = self._node.editor.own_parts(texts.text, texts.base, lowering.parts)
        return any(row.new for part in _lowered(lowering, own, lifted)[0] for row in part.rows)


def fitted(
    dossier: Dossier, old: Texts, editor: PolicyEditor, lifted: frozenset[str] = frozenset()
) -> AmountEdit:
    """Return a policy with a proposal's amounts, unweighed. Raise ValueError if it would be invalid."""
    own = editor.own_parts(old.text, old.base, dossier.parts)
    if not ({part.tier for part in dossier.parts if part.tier} or {""}) & {part.tier for part in own}:
        return AmountEdit(None, "no-tier")
    parts, why = _lowered(dossier, own, lifted) if dossier.is_lowering else _as_shown(dossier.parts, own)
    changed = tuple(part for part in parts if any(row.new for row in part.rows))
    if not changed:
        return AmountEdit(None, "differs" if why in {"differs", PARTLY} else UNCHANGED)
    text, base = old.text, old.base
    # A policy and its base may each have a tier of one name, and one edit takes only one of them.
    is_unique = len({part.tier for part in changed}) == len(changed)
    for group in [changed] if is_unique else [(part,) for part in changed]:
        text, base = editor.with_parts(text, base, group)
    return AmountEdit(Texts(text, base, old.payees), why, changed)


def _lowered(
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
