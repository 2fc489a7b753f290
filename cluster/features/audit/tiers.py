"""Finds the tiers of a policy that can have approved a signature, for rules N4 and N6.

No record names the deciding tier, and many conditions depend on facts that no log has. So a tier is ruled out only by
`pays_only`, by `sent_up_to`, or by an approval or a grant that it needs and that the node's log lacks.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster.features.audit.budget_model import layers
from cluster.features.audit.replies import Replies
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from policy.judging.rescuing import is_rescue, rescue_way
from policy.profile.profile import Clause, Profile, Tier
from policy.profile.proof_rule import proof_tiers
from policy.profile.values import Destinations
from taproot import Spend

Way = list[tuple[Profile, list[Tier]]]
"""Each policy file that must approve a spend, with those of its tiers that can have done so."""


def ways_to_approve(
    profile: Profile, subject: Subject, record: SignedRecord, replies: Replies
) -> Iterator[Way]:
    """Yield each way in which a policy can have approved a signature: by its tiers, or by a rule beside them."""
    spend, by_owner = subject.spend, subject.spend_id in replies.by_owner
    if subject.proof is not None:
        actions = [tier.then for tier in proof_tiers(profile)]
        asks = filter(None, (action.ask for action in actions))
        is_refused = any(action.refuse for action in actions)
        if not is_refused and all(replies.meet(ask, subject.spend_id, by_owner=by_owner) for ask in asks):
            yield []
        return
    is_refund = spend.is_refund and not spend.outputs_to_others and by_owner
    if is_refund or is_channel_wallet(subject.wallet.charter):  # whose spends follow the rules of channels
        yield []
    rescue = rescue_way(profile) if is_rescue(profile, spend) else None
    for rules in filter(None, (profile, rescue)):
        way = [
            (layer, [tier for tier in layer.tiers if _can_approve(tier, subject, record, replies)])
            for layer in layers(rules)
            if layer.tiers or layer.base is None
        ]
        if all(tiers for _, tiers in way):
            yield way


def _can_approve(tier: Tier, subject: Subject, record: SignedRecord, replies: Replies) -> bool:
    action, has_grant = tier.then, bool(record.grant)
    if action.refuse or action.freeze or (action.grant and not has_grant):
        return False
    by_owner = subject.spend_id in replies.by_owner or (has_grant and not action.grant)
    if action.ask is not None and not replies.meet(action.ask, subject.spend_id, by_owner=by_owner):
        return False
    return all(_may_hold(clause, subject.spend) for clause in (*tier.clauses, *tier.limits))


def _may_hold(clause: Clause, spend: Spend) -> bool:
    match clause.key, clause.value:
        case "pays_only", Destinations() as payees if not payees.missing:
            return all(map(payees.holds, spend.outputs_to_others))
        case "sent_up_to", int(most_sats):
            return spend.sent_sats <= most_sats
        case _:
            return True
