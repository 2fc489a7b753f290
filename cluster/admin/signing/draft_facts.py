"""What the page shows of a draft and of a payment, worked out from this device's own parse, policy and records."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from heapq import nsmallest

from msgspec import to_builtins
from msgspec.structs import asdict, replace

from cluster.admin.control.draft_needs import Needs
from cluster.admin.status.app_views import invoices_of
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.payees.knowledge import NO_HISTORY, NOBODY, Knowledge, NameTable
from cluster.protocol.payees.recognising import paid_in, who_is_paid
from cluster.protocol.payees.shown import Payment, payee_or_script, payments_shown
from cluster.protocol.requests.precedents import warning_kinds
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import NO_REPLIES, Judge, OwnerReply, PeerReplies, Replies
from cluster.signer.judge.listed_payees import blocked_lists
from cluster.signer.node.node import Node
from policy.judging.facts import Facts as PolicyFacts
from policy.judging.judge import judge as judge_by
from policy.judging.passed_over import used_up
from policy.judging.rescuing import is_rescue
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE, CHAIN_TAGS
from policy.profile.actions import Ask
from policy.profile.profile import Profile
from policy.profile.spend_words import Unusual
from policy.verdict import Judgement, Outcome, Tally
from taproot import SpendOutput, address_to_script, script_to_address

__all__ = [
    "MAX_PAYEES",
    "blocked_scripts",
    "facts_once_approved",
    "known_payees",
    "needs_of",
    "payees_of_draft",
    "spend_facts",
]

Facts = dict[str, object]

MAX_PAYEES = 50


def payees_of_draft(node: Node | None, draft: Subject, contacts: Mapping[str, str]) -> list[Payment]:
    """Return who each of `paid_in` pays. `contacts` has the names that the owner gave here, by address.

    A device without a node knows only those, and the draft's wallet.
    """
    network, outputs = draft.spend.network, paid_in(draft.spend, draft.names)
    named = NameTable({address_to_script(to, network): name for to, name in contacts.items()}, network)
    if node is None:
        known = Knowledge(
            network=network,
            wallets=[draft.wallet],
            removed=(),
            listed=NOBODY,
            contacts=named,
            history=NO_HISTORY,
        )
    else:
        known = dataclasses.replace(node.signing.payees.knowledge(draft), contacts=named)
    return payments_shown(outputs, who_is_paid(outputs, known), network)


def spend_facts(
    draft: Subject, paid: Sequence[SpendOutput], payees: Sequence[Payment], refusals: Sequence[str]
) -> Facts:
    """Return a draft's amounts and warnings. `paid` are the outputs for the payees, who may be the wallet itself.

    `payees` is the result of `payees_of_draft`.
    """
    spend, names = draft.spend, {claim.output: claim.name for claim in draft.names}
    unusual, paid_sats = Unusual.of(spend, ()), sum(output.amount_sats for output in paid)
    others = dict(zip((output.output for output in paid_in(spend, ())), payees, strict=True))

    def own_or_data(output: SpendOutput) -> Payment:
        shown = Payment(
            payee_or_script(output.payee, spend.network), output.amount_sats, names.get(output.index)
        )
        return (
            shown
            if output.path is None
            else replace(shown, status=PayeeStatus.OURS, name=draft.wallet.charter.name)
        )

    payments = to_builtins([others.get(output.index) or own_or_data(output) for output in paid])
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


def needs_of(node: Node, judge: Judge, subject: Subject, now: Now) -> Needs:
    """Return who must approve a draft, as the node will judge it when its owner approves and so confirms the date."""
    # Imported late: only a draft needs it.
    from policy.explaining.asking import tier_of, tiers_beyond_budget

    roster, wallet_id, me = node.roster, subject.wallet.wallet_id, node.roster.name_of(node.me)
    members = [subject.wallet.charter.members[index].identity for index in sorted(subject.route.nodes)]
    peers = [entry for entry in roster.nodes if entry.identity in members and entry.identity != node.me]
    others = [entry for entry in peers if not judge.suspensions.fault(entry.identity, wallet_id)]
    names = [entry.name for entry in others]
    profile = judge.profiles.profile_for(wallet_id)
    threshold = subject.route.approvals
    is_optional = len(peers) >= threshold
    if profile is None:
        return Needs(threshold, names, [], [], 0, "refuse", ["policy-none"], me, is_only_own=is_optional)
    asks_owner = judge.judge(subject, NO_REPLIES, now).asks_owner
    judge = judge.once_dated(now) if node.clocks.lacks_one_voucher(now) else judge
    facts = facts_once_approved(judge, subject, now, _earlier_replies(node, subject))
    result = judge.with_channels(judge_by(profile, facts), subject)
    own, wait, roles = _own_word(result), result.role_wait, set(result.conditions.roles)
    people_needed = max((tally.need for tally in result.tallies), default=0)
    has_tier = not is_rescue(profile, subject.spend)
    beyond = tiers_beyond_budget(profile, facts) if has_tier else []
    roles_if_spent = {role for tier in beyond if tier.quorum for role in tier.quorum.roles} - roles
    people_if_spent = _least_people([tier.then.ask for tier in beyond if tier.then.ask])
    nodes = max(threshold, result.conditions.need_nodes)
    limits_signers = bool(roles) or nodes > threshold or others != peers
    demands_more = limits_signers or own != "approve" or people_needed > 0 or bool(result.awaited_people)
    return Needs(
        nodes=nodes,
        others=names,
        required=[entry.name for entry in others if entry.role in roles],
        people=_people(result.tallies, roster, judge, subject),
        people_needed=people_needed,
        own=own,
        own_codes=[] if own == "approve" else list(result.codes),
        me=me,
        tier=tier_of(profile, facts) if has_tier else "",
        asks_owner=asks_owner,
        or_after_ms=wait.delay_ms if wait and roles <= set(wait.roles) else 0,
        people_named=list(result.awaited_people),
        beyond_budget=[entry.name for entry in others if entry.role in roles_if_spent],
        people_beyond_budget=people_if_spent if people_if_spent > people_needed else 0,
        used_up=None if own == "refuse" else used_up(profile, facts),
        suspended=[entry.name for entry in peers if entry not in others and entry.role in roles],
        own_lasts_ms=result.owner_within_ms or 0,
        is_only_own=demands_more and is_optional,
    )


def facts_once_approved(
    judge: Judge, subject: Subject, now: Now, replies: Replies = NO_REPLIES
) -> PolicyFacts:
    """Return the facts by which the node would judge a draft after its owner's approval."""
    owner = OwnerReply(True, judge.budget_time(now), matched=True)
    facts = judge.facts(subject, replace(replies, owner=owner), now)
    if facts.chain_unknown is None:
        return facts
    # Oracles are asked only about requests, so show all that may be needed.
    return replace(facts, chain_unknown=replace(facts.chain_unknown, is_pending=False))


def _earlier_replies(node: Node, draft: Subject) -> Replies:
    """Return the refusals of a draft's payees, and of its very transaction."""
    tickets = node.signing.tickets
    peers = PeerReplies(refused_before=tickets.refusals.roles(draft.spend_id))
    return Replies(peers=peers, refusals=tickets.precedents.refusals_of(draft))


def _own_word(result: Judgement) -> str:
    if result.outcome is Outcome.ASK:
        return "approve" if {ASK_PEOPLE, ASK_DISTINCT, *CHAIN_TAGS} >= set(result.codes) else "wait"
    return result.outcome.name.lower()


def _least_people(asks: Sequence[Ask]) -> int:
    counts = (count for ask in asks for count in (ask.distinct, *(n for _, n in ask.people.groups)))
    return max(counts, default=0)


def _people(tallies: Sequence[Tally], roster: Roster, judge: Judge, draft: Subject) -> list[str]:
    """Return the approvers whose approval would count towards these tallies."""
    roles = {tally.role for tally in tallies}
    is_anyone = roles == {""}
    return [
        person.name
        for person in roster.people
        if is_anyone or roles & set(person.roles)
        if person != roster.person_of(draft.client)
        if not judge.suspensions.fault(person.identity, draft.wallet.wallet_id)
    ]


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
    """Return the scripts of `blocked_lists`."""
    return frozenset[bytes]().union(*(payees.scripts for payees in blocked_lists(profile)))
