"""Fits proposed amounts to a node's own policy.

A node takes them only if its own rows equal the proposal's old ones, because the consents cover what was shown. If
only amounts differ, it asks its owner.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from cluster.protocol.board.fitted_amounts import lowered, parts_to_change, with_changed
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.messages.changes.payees import ChangedPart
from cluster.protocol.requests.changes.amount_changes import is_lowering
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
                edit = _fitted(dossier, texts_of(profiles.kept[place]), self._node.editor, lifted)
                loosens = edit.texts is None or profiles.weigh(edit.texts, place).loosens
                self._edits[key] = AmountEdit(edit.texts, edit.why, edit.parts, loosens)
            except ValueError:
                self._edits[key] = AmountEdit(None, "invalid")
        return self._edits[key]

    def is_above(self, lowering: Dossier, texts: Texts, lifted: frozenset[str] = frozenset()) -> bool:
        """Return True if a policy has a higher amount than a lowering, other than those in `lifted`."""
        own = self._node.editor.own_parts(texts.text, texts.base, lowering.parts)
        return any(row.new for part in lowered(lowering, own, lifted)[0] for row in part.rows)

    def missed(self, lowering: Dossier) -> tuple[str, ...]:
        """Return the names of the wallets whose own policies have a higher amount than a lowering of the default."""
        names, kept = list[str](), self._node.judge.profiles.kept
        for wallet_id, wallet in self._node.wallets.items():
            with suppress(ValueError):  # a policy that no longer loads pays nothing
                if wallet_id in kept and self.is_above(lowering, texts_of(kept[wallet_id])):
                    names.append(wallet.charter.name)
        return tuple(sorted(names))


def _fitted(dossier: Dossier, old: Texts, editor: PolicyEditor, lifted: frozenset[str]) -> AmountEdit:
    """Return a policy with a proposal's amounts, unweighed. Raise ValueError if it would be invalid."""
    changed, why = parts_to_change(dossier, editor.own_parts(old.text, old.base, dossier.parts), lifted)
    if not changed:
        return AmountEdit(None, why)
    text, base = with_changed(old.text, old.base, changed, editor.with_parts)
    return AmountEdit(Texts(text, base, old.payees), why, changed)
