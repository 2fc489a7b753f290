"""Decides whether a waiting payee or change of amounts outlasts an owner's tightening of her own node."""

from __future__ import annotations

from dataclasses import replace

from cluster.protocol.board.fitted_amounts import parts_to_change, with_changed
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.messages.changes.payees import ProposedPayee
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.signer.judge.profiles import Profiles, Texts
from cluster.signer.node.policies.own_changes import carried_texts
from cluster.signer.node.policies.payees.payee_texts import PolicyEditor, with_proposed
from policy.comparing.diff import Direction, compare
from policy.profile.profile import Profile


def outlasts(permit: Dossier, old: Texts, new: Texts, profiles: Profiles, editor: PolicyEditor) -> bool:
    """Return True if a proposal may go on waiting once the owner has replaced the policy `old` by `new`.

    Its result must be provably no looser than what was consented to, and the tightening must not concern it.
    """
    try:
        before, after = profiles.read_whole(old), profiles.read_whole(new)
        if replace(rule_of(before), line=0) != replace(rule_of(after), line=0):
            return False
        consented, result = (_applied(permit, texts, profiles, editor) for texts in (old, new))
        if permit.kind is Action.ADD:
            adds_only_a_name = consented == old and result == new
            is_kept = adds_only_a_name or not (_names(before, permit) or _names(after, permit))
        else:
            is_kept = carried_texts((old, consented, new), profiles, editor.with_edits) is not None
        direction = compare(profiles.read_whole(consented), profiles.read_whole(result)).direction
    except ValueError:
        return False
    return is_kept and direction in {Direction.SAME, Direction.TIGHTER}


def _applied(permit: Dossier, texts: Texts, profiles: Profiles, editor: PolicyEditor) -> Texts:
    if permit.kind is Action.ADD:
        return with_proposed(ProposedPayee(permit.addresses, permit.name), texts, profiles, editor.with_payee)
    changed, _ = parts_to_change(permit, editor.own_parts(texts.text, texts.base, permit.parts))
    if not changed:
        raise ValueError("the amounts do not fit")
    return Texts(*with_changed(texts.text, texts.base, changed, editor.with_parts), texts.payees)


def _names(profile: Profile, addition: Dossier) -> bool:
    """Return True if a list or rule has the payee. Adding it could then bring it back, or take it past that rule."""
    return any(not addition.scripts.isdisjoint(payees.scripts) for payees in profile.destinations)
