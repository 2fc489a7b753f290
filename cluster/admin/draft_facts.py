"""What the page shows of a draft and of a payment, worked out from this device's own parse, policy and records."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from heapq import nsmallest

from msgspec.structs import asdict, replace

from cluster.admin.app_views import invoices_of
from cluster.admin.once_dated import dated
from cluster.protocol.machine.step import Now
from cluster.protocol.requests.precedents import warning_kinds
from cluster.protocol.requests.subject import Subject
from cluster.protocol.requests.wallet_payloads import PaymentShown
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import channel_quorum, is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge, OwnerReply, Replies
from policy.judging.facts import Facts as PolicyFacts
from policy.judging.judge import judge as judge_by
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE, CHAIN_TAGS
from policy.profile.actions import Ask
from policy.profile.profile import Profile
from policy.profile.spend_words import Unusual
from policy.profile.values import Destinations
from policy.verdict import Judgement, Outcome
from taproot import Spend, SpendOutput, address_to_script, payee_text, script_to_address

__all__ = [
    "MAX_PAYEES",
    "blocked_scripts",
    "facts_once_approved",
    "known_payees",
    "needs_of",
    "payment_options",
    "spend_facts",
]

Facts = dict[str, object]

MAX_PAYEES = 50


def spend_facts(
    spend: Spend, paid: Sequence[SpendOutput], has_paid: Callable[[bytes], bool], refusals: Sequence[str]
) -> Facts:
    """Return a draft's amounts and warnings. `paid` are the outputs for the payees, who may be the wallet itself."""
    unusual, paid_sats = Unusual.of(spend, ()), sum(output.amount_sats for output in paid)
    payments = [
        {
            "to": payee_text(output.payee, spend.network),
            "amount_sats": output.amount_sats,
            "is_first": not has_paid(output.payee),
        }
        for output in paid
    ]
    return {
        "txid": spend.txid_hex,
        "payments": payments,
        "invoices": [asdict(invoice) for invoice in invoices_of(spend)],
        "sent_sats": paid_sats,
        "fee_sats": spend.fee_sats,
        "rate_kvb": spend.fee_sats * 1000 // spend.most_vsize,
        "change_sats": spend.change_sats + spend.sent_sats - paid_sats,
        "warnings": [*unusual.lines(), *refusals],
        "warning_kinds": warning_kinds([*unusual.lines(), *refusals]),
        **{name: value for name, value in unusual.facts().items() if name != "replaces"},
    }


def needs_of(
    judge: Judge, subject: Subject, roster: Roster, me: bytes, now: Now, *, confirms_date: bool = False
) -> Facts:
    """Return who must approve a draft, and what the policy of the node `me` says once its owner has approved."""
    from policy.explaining.asking import asks_of, roles_beyond_budget  # imported late: only a draft needs it

    members = [subject.wallet.charter.members[index].identity for index in sorted(subject.route.nodes)]
    others = [node for node in roster.nodes if node.identity in members and node.identity != me]
    needs: Facts = {"nodes": subject.route.approvals, "others": [node.name for node in others]}
    profile = judge.profiles.profile_for(subject.wallet.wallet_id)
    if profile is None:
        return {**needs, "required": [], **_people((), roster), "own": "refuse", "own_codes": ["policy-none"]}
    facts = facts_once_approved(judge, subject, now)
    facts = dated(facts, now) if confirms_date else facts
    result = judge_by(profile, facts)
    own, wait = _own_word(result), result.role_wait
    beyond = roles_beyond_budget(profile, facts).difference(result.conditions.roles)
    if names := [node.name for node in others if node.role in beyond]:
        needs["beyond_budget"] = names
    return {
        **needs,
        "nodes": max(subject.route.approvals, result.conditions.need_nodes),
        "required": [node.name for node in others if node.role in result.conditions.roles],
        **(
            {"or_after_ms": wait.delay_ms} if wait and set(result.conditions.roles) <= set(wait.roles) else {}
        ),
        **_people(asks_of(profile, facts), roster),
        "own": own,
        "own_codes": [] if own == "approve" else list(result.codes),
    }


def facts_once_approved(judge: Judge, subject: Subject, now: Now) -> PolicyFacts:
    """Return the facts by which the node would judge a draft after its owner's approval."""
    facts = judge.facts(subject, Replies(OwnerReply(True, judge.budget_time(now), matched=True)), now)
    if facts.chain_unknown is None:
        return facts
    # Oracles are asked only about requests, so show all that may be needed.
    return replace(facts, chain_unknown=replace(facts.chain_unknown, is_pending=False))


def _own_word(result: Judgement) -> str:
    if result.outcome is Outcome.ASK:
        return "approve" if {ASK_PEOPLE, ASK_DISTINCT, *CHAIN_TAGS} >= set(result.codes) else "wait"
    return result.outcome.name.lower()


def _people(asks: Sequence[Ask], roster: Roster) -> Facts:
    """Return the approvers who can give what `asks` want, and how many of them it takes at least."""
    counts = [count for ask in asks for count in (ask.distinct, *(n for _, n in ask.people.groups))]
    roles = {role for ask in asks for role, _ in ask.people.groups}
    is_anyone = any(ask.distinct and not ask.people.groups for ask in asks)
    names = [person.name for person in roster.people if is_anyone or roles & set(person.roles)]
    return {"people": names, "people_needed": max(counts, default=0)}


def payment_options(payment: PaymentShown, wallet: Wallet, *, is_own: bool) -> Facts:
    """Return whether this device can cancel a payment or raise its fee, and how many nodes must sign it."""
    # Only a client's terminal finishes or cancels what was signed elsewhere.
    is_signed = payment.status == "broadcast" or (payment.status == "signed" and payment.origin != "chain")
    is_open = is_signed or payment.status in ("queued", "awaiting_approval")
    route = wallet.routes.get(payment.attempts[-1].leaf if payment.attempts else "", wallet.routes[""])
    is_by_channel = payment.kind == "invoice" and not payment.attempts and is_channel_wallet(wallet.charter)
    return {
        "can_cancel": is_own and is_open and payment.kind != "refund",
        "can_bump": is_own and is_signed and payment.kind in ("pay", "sweep"),
        "nodes_needed": channel_quorum(wallet.charter) if is_by_channel else route.approvals,
    }


def known_payees(paid: Iterable[tuple[str, str, int]], profile: Profile | None) -> list[Facts]:
    """Return the `paid` addresses with their names and times, which come newest first, then those of the policy.

    An address that the policy blocks is left out: its lists may also name thieves.
    """
    known: dict[str, Facts] = {to: {"to": to, "name": name, "last_ms": at_ms} for to, name, at_ms in paid}
    if profile is not None:
        blocked = blocked_scripts(profile)
        known = {
            to: one for to, one in known.items() if address_to_script(to, profile.network) not in blocked
        }
        for script in nsmallest(2 * MAX_PAYEES, profile.listed_scripts - blocked):
            if to := script_to_address(script, profile.network):
                known.setdefault(to, {"to": to, "name": "", "last_ms": 0})
    return list(known.values())[:MAX_PAYEES]


def blocked_scripts(profile: Profile) -> frozenset[bytes]:
    """Return the scripts that a refusing rule names, or that another tier makes an exception of."""
    clauses = [clause for rule in profile.deny for clause in rule.clauses]
    for tier in profile.tiers:
        clauses += tier.clauses if tier.then.refuse or tier.then.freeze else tier.unless
    named = (clause.value.scripts for clause in clauses if isinstance(clause.value, Destinations))
    return frozenset[bytes]().union(*named, () if profile.base is None else blocked_scripts(profile.base))
