"""Judges a spend: runs every rule, keeps every reason, and returns the strictest outcome.

Everything fails closed. A rule that raises refuses, and an undecidable deny rule applies. An undecidable tier
approves nothing, and its requirements are added to those of the tier that does match, so missing facts never
make a judgement more permissive. A spend that nothing approves is refused. A profile and its base are both
judged, and the stricter outcome wins. With oracles, missing facts delay a spend: see `policy.judging.uncertain`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import reduce

from msgspec.structs import replace

from policy.judging import tags
from policy.judging.deciding import Decided, decide_allowed
from policy.judging.facts import ChainFacts, Facts, WalletFacts
from policy.judging.granting import Covered
from policy.judging.layer import Layer, error_reason, judge_layer, tier_fits
from policy.judging.refunding import with_refund
from policy.judging.rescuing import is_rescue, with_rescue
from policy.judging.role_waits import next_to_end
from policy.judging.tags import ASK
from policy.profile.actions import Action, Ask
from policy.profile.profile import Profile, Tier
from policy.profile.spend_words import describe
from policy.profile.wording import place
from policy.quorum import NO_DEMANDS, Conditions
from policy.verdict import Judgement, Outcome, Reason, strictest
from taproot import Spend


def judge(profile: Profile, facts: Facts) -> Judgement:
    """Judge a spend under a profile. Deterministic; never raises.

    An approval satisfies only a tier's `ask`. All other rules still apply to an approved spend.
    """
    if _is_proof(facts.spend):
        from policy.judging.proofs import judge_proof_layer  # imported late: few nodes sign a proof

        layers = [judge_proof_layer(file, facts) for file in (profile, *_bases(profile))]
        return _merged(layers, profile, facts)
    if (is_loan := _is_loan(profile, facts.spend)) is not facts.is_loan:
        facts = replace(facts, is_loan=is_loan)
    if _pays_offer(facts.spend):
        from policy.judging.offers import with_signer  # imported late: most wallets have no channels

        return with_signer(profile, facts, _judged)
    return with_refund(with_rescue(profile, facts, _judged), profile, facts, _judged)


def _is_proof(spend: object) -> bool:
    return isinstance(spend, Spend) and spend.proof is not None


def _is_loan(profile: Profile, spend: object) -> bool:
    if not isinstance(spend, Spend) or spend.channel_payment is None:
        return False
    from policy.judging.lightning.loops import lent_terms  # imported late: most wallets have no channels

    return lent_terms(profile, spend) is not None


def _pays_offer(spend: object) -> bool:
    payment = spend.channel_payment if isinstance(spend, Spend) else None
    return payment is not None and bool(payment.invoice.offer_id)


def _judged(profile: Profile, facts: Facts) -> Judgement:
    files = [(file, _usable(file, facts)) for file in (profile, *_bases(profile))]
    facts = files[0][1]
    usual = _merged([judge_layer(*file) for file in files], profile, facts)
    if facts.chain_unknown is None and not (
        isinstance(facts.chain, ChainFacts) and facts.chain.is_lower_bound
    ):
        return usual
    from policy.judging.uncertain import with_uncertain_chain  # imported late: only oracles lead here

    return with_uncertain_chain(usual, files, lambda layers: _merged(layers, profile, facts))


def _usable(profile: Profile, facts: Facts) -> Facts:
    """Hide what oracles say from a file that names none, or an extension could choose the facts for its base."""
    by_oracles = facts.chain_unknown is not None or (
        isinstance(facts.chain, ChainFacts) and facts.chain.from_oracles
    )
    return replace(facts, chain=None, chain_unknown=None) if by_oracles and profile.oracles is None else facts


def _merged(judged: Sequence[Layer], profile: Profile, facts: Facts) -> Judgement:
    """Combine the results of a profile and of each of its bases, in that order."""
    layers = [judged[0], *map(_prefixed, judged[1:], _bases(profile))]
    decided = [result for layer in layers for result in layer.decided]
    if _pays_offer(facts.spend) and not any(result.grant for result in decided):
        from policy.judging.offers import held_to_grants

        decided += held_to_grants(profile, facts)
    decided += _owner_in_freeze(facts)
    decided += asked_for_removed([profile, *_bases(profile)], layers, facts)
    conditions, unsatisfiable = _conditions(decided, profile, facts)
    reasons = [*(reason for layer in layers for reason in layer.reasons), *unsatisfiable]
    reasons += [reason for result in decided for reason in result.reasons]
    reasons += [*_owner(facts), *_one_grant(decided)]
    outcome = strictest(reason.outcome for reason in reasons)
    asks = outcome is not Outcome.REFUSE and any(result.asks_owner for result in decided)
    question: tuple[str, ...] = ()
    booking = None
    try:
        if outcome is Outcome.APPROVE and facts.clock is not None and not _is_proof(facts.spend):
            booking = facts.booking(
                facts.clock.now_ms, next((result.grant for result in decided if result.grant), b"")
            )
            # Each file with an allowance must have asked, or an extension could free the allowance of its base.
            if {layer.asked for layer in layers} - {None} == {True} and not booking.grant:
                booking = replace(booking, asked=True)
        question = describe(facts.spend) if asks else ()
    except Exception as error:
        outcome, asks = Outcome.REFUSE, False
        reasons.append(error_reason(tags.ASK, error))
    refused = outcome is Outcome.REFUSE
    waits = [result.wait_until_ms for result in decided if result.wait_until_ms is not None]
    return Judgement(
        outcome,
        tuple(sorted(reasons, key=lambda reason: -reason.outcome)),
        conditions,
        profile.digest,
        booking,
        question,
        asks_owner=asks,
        asks_people=() if refused else tuple(who for result in decided for who in result.asks_people),
        number=asks and any(result.number for result in decided),
        unlocked=asks and all(result.unlocked for result in decided if result.asks_owner),
        wait_until_ms=None if refused else max(waits, default=None),
        notices=tuple(notice for layer in layers for notice in layer.notices),
        freezes=any(layer.freezes for layer in layers),
        role_wait=None if refused else next_to_end(decided),
        tallies=tuple(dict.fromkeys(tally for result in decided for tally in result.tallies)),
        awaited_people=tuple(dict.fromkeys(name for result in decided for name in result.awaited_people)),
        owner_within_ms=min(filter(None, (result.owner_within_ms for result in decided)), default=None),
        people_within_ms=min(filter(None, (result.people_within_ms for result in decided)), default=None),
    )


def _bases(profile: Profile) -> Iterator[Profile]:
    while profile.base is not None:
        profile = profile.base
        yield profile


def _prefixed(layer: Layer, base: Profile) -> Layer:
    """Prefix the reasons from a parent profile with that profile's name, to show which file their line numbers cite."""

    def named(reasons: tuple[Reason, ...]) -> tuple[Reason, ...]:
        return tuple(replace(reason, text=f"{base.name}: {reason.text}") for reason in reasons)

    decided = tuple(replace(result, reasons=named(result.reasons)) for result in layer.decided)
    return replace(layer, reasons=named(layer.reasons), decided=decided)


def _owner(facts: Facts) -> list[Reason]:
    try:
        if facts.owner_said is not None and not facts.owner_said.yes:
            return [Reason(tags.OWNER_NO, 0, "the owner rejected this spend", Outcome.REFUSE)]
    except Exception as error:
        return [error_reason(tags.OWNER_NO, error)]
    return []


def _owner_in_freeze(facts: Facts) -> list[Decided]:
    """Demand the owner's approval of a spend that stays in a frozen wallet, whatever the tiers approve.

    Such a spend passes so that owners can outbid a theft, and asks so that a thief cannot burn the fee budgets. An
    unlocked terminal may be the thief's. The node has already dropped any approval from before the freeze.
    """
    try:
        if not facts.frozen or not facts.stays_in_wallet:
            return []
        reply = facts.owner_said
        is_approved = reply is not None and reply.yes and not reply.unlocked
    except Exception as error:
        return [Decided((error_reason(tags.ASK, error),))]
    frozen = f"the wallet is frozen at this node ({facts.frozen})"
    if is_approved:
        text = f"{frozen}, but this pays only the wallet itself, and the owner approved"
        return [Decided((Reason(tags.ASK, 0, text, Outcome.APPROVE),))]
    text = f"{frozen}, so even a spend to the wallet itself asks the owner"
    return [Decided((Reason(tags.ASK, 0, text, Outcome.ASK),), asks_owner=True)]


def _one_grant(decided: list[Decided]) -> list[Reason]:
    """Refuse a spend that needs two grants (pre-approvals), because it could be charged to only one of them."""
    if len({result.grant for result in decided if result.grant}) < 2:
        return []
    return [Reason(tags.GRANT, 0, "it would need two different grants at once", Outcome.REFUSE)]


def _conditions(decided: list[Decided], profile: Profile, facts: Facts) -> tuple[Conditions, list[Reason]]:
    """Merge the tiers' requirements on who must sign. Also return a refusal for each one that cannot be met."""
    try:
        demands = (result.conditions for result in decided)
        lasting = reduce(Conditions.with_these, demands, Conditions(facts.wallet.approvals))
        awaited = tuple(role for result in decided for role in result.awaited_roles)
        conditions = lasting.with_these(Conditions(0, awaited))
        if conditions.too_many:
            text = "the combined quorum requirements are too many to fit in a verdict"
            return NO_DEMANDS, [Reason(tags.QUORUM_NODES, 0, text, Outcome.REFUSE)]
        # An awaited role may be vacant: the request then waits as it does for a node that is off.
        return conditions, list(_unsatisfiable(lasting, profile, facts.wallet))
    except Exception as error:
        return NO_DEMANDS, [error_reason(tags.QUORUM_NODES, error)]


def _unsatisfiable(conditions: Conditions, profile: Profile, wallet: WalletFacts) -> Iterator[Reason]:
    """Yield a refusal for each requirement on the signers that no quorum including this node could ever meet."""
    if conditions.need_nodes > wallet.most:
        text = f"{conditions.need_nodes} nodes are needed, but only {wallet.most} can sign this together"
        yield Reason(tags.QUORUM_NODES, 0, text, Outcome.REFUSE)
    if wallet.signing_roles:
        for role in sorted(set(conditions.roles) - set(wallet.signing_roles)):
            yield Reason(tags.QUORUM_ROLES, 0, f"no node has role {role}", Outcome.REFUSE)
        if any(set(wallet.signing_roles) <= {"", *never} for never in conditions.never_only):
            text = "`never_only` excludes every quorum that could sign this"
            yield Reason(tags.QUORUM_NEVER, 0, text, Outcome.REFUSE)
    for role, digests in conditions.policies:
        if role == wallet.me and profile.digest not in digests:
            text = f"this node has role {role}, but its policy is not one of those listed for that role"
            yield Reason(tags.QUORUM_POLICY, 0, text, Outcome.REFUSE)


# Keeps every tier and grant from paying a removed payee unasked.


def asked_for_removed(files: Sequence[Profile], layers: Iterable[Layer], facts: Facts) -> list[Decided]:
    """Demand an approval of a spend that pays a removed payee, unless a tier does so anyway.

    It is that of the first matching tier that asks, or else the owner's. This only adds to the other demands: if the
    spend fell to a later tier instead, a removal could lift a limit or a delay.
    """
    try:
        removed = [output for output in facts.spend.outputs_to_others if output.payee in facts.removed]
        if not removed or any(layer.asks_somebody for layer in layers) or is_rescue(files[0], facts.spend):
            return []
        asking = (it for file in files for it in file.tiers if it.then.ask and tier_fits(it, file, facts))
        tier = next(asking, Tier("removed-payee", (), (), Action(ask=Ask()), 0))
        only_asking = Tier(tier.name, (), (), Action(ask=tier.then.ask), tier.line)
        decided = decide_allowed(only_asking, facts, NO_DEMANDS, Covered())
    except Exception as error:
        return [Decided((error_reason(ASK, error),))]
    why = f"{place(removed[0])} was removed, so "
    return [replace(decided, reasons=tuple(replace(it, text=why + it.text) for it in decided.reasons))]
