"""Read-only reports on a node's policy: explained verdicts, remaining budgets, and tests of draft policies.

A running node imports this module only when its owner asks for such a report.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice

from msgspec import Struct
from msgspec.structs import replace

from cluster.admin.control.reports import (
    BudgetReport,
    BudgetShown,
    Dissent,
    DraftShown,
    GrantBudget,
    ReasonShown,
    ShadowReport,
    Simulated,
    SurpriseShown,
    Verdicts,
    VerdictShown,
    WalletBudgets,
)
from cluster.admin.control.requests import Explain, GetBudgets, GetPayeeLists, GetShadowReport, Simulate
from cluster.admin.facts import called, no_wallet
from cluster.admin.policy.policies import payee_files, texts_in
from cluster.errors import StateError
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import NO_ID, Decision
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.shadows import ShadowDifference
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.history import history_of
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.judge.profiles import Texts
from cluster.signer.judge.shadow import Shadow
from cluster.signer.node.node import Node
from cluster.signer.node.requests.ticket import Ticket, TicketTrace
from policy.explaining.budgets import Budget, assumed, bar, budgets
from policy.explaining.verdict import Explained, explain, explained
from policy.judging.granting import GrantLeft, left_of, until
from policy.judging.grants import ANY_COUNT, Grant
from policy.judging.opening_hours import judge_open
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.profile import Profile
from policy.profile.spend_words import describe
from policy.profile.wording import sats, shown
from policy.trying.simulate import Report, simulate
from policy.verdict import Outcome

__all__ = ["PolicyQuery", "answer_query", "report_facts", "simulated"]

PolicyQuery = Explain | GetBudgets | GetPayeeLists | GetShadowReport | Simulate
Records = Callable[[], Iterable[Record]]

MAX_FOUND = 8
MAX_SIMULATED = 500
"""The most past requests that a running node replays in a simulation, during which the node can sign nothing."""


def answer_query(node: Node, judge: Judge, request: PolicyQuery, now: Now, records: Records) -> Struct:
    """Answer a read-only request about the policy. Raise StateError if the node does not use policy files."""
    if not isinstance(judge, PolicyJudge):
        raise StateError(
            "this node does not use policy files, so it has no policy to report on", code="no-policy"
        )
    match request:
        case Explain(prefix):
            return Verdicts(_explain(node, judge, prefix, now))
        case GetBudgets(name):
            return BudgetReport([_budgets(node, judge, wallet, now) for wallet in _wallets(node, name)])
        case GetPayeeLists():
            return payee_files(node)
        case Simulate():
            return simulated(node, judge, texts_in(request), request.wallet, records, MAX_SIMULATED)
        case GetShadowReport():
            return ShadowReport(_shadow(node, judge.shadow))


def _wallets(node: Node, name: str) -> list[Wallet]:
    """Return the wallet called `name`, or all wallets if `name` is empty. Raise StateError if there is none."""
    wallets = [wallet for wallet in node.keygen.wallets.values() if name in {"", wallet.charter.name}]
    if not wallets:
        raise no_wallet(name)
    return wallets


def _explain(node: Node, judge: PolicyJudge, prefix: str, now: Now) -> list[VerdictShown]:
    tickets = node.signing.tickets
    whole = [t for i, t in tickets.whole.items() if i.hex().startswith(prefix)]
    ended = islice(tickets.traces(prefix), MAX_FOUND)
    return [*(_verdict(node, judge, t, now) for t in whole), *(_trace(node, t) for t in ended)][:MAX_FOUND]


def _verdict(node: Node, judge: PolicyJudge, ticket: Ticket, now: Now) -> VerdictShown:
    """Evaluate a request against the policy again, so that the verdict's explanation has current amounts and times."""
    subject = ticket.subject
    profile = judge.profiles.profile_for(subject.wallet.wallet_id)
    facts = (
        subject.request_id.hex(),
        subject.wallet.charter.name,
        ticket.state,
        list(describe(subject.spend)),
    )
    if profile is None:
        text = "this node has no policy, so it refuses everything: `assent policy set FILE`"
        return VerdictShown(*facts, decision="refuse", codes=["policy-none"], reasons=[], lines=[text])
    replies = node.signing.tickets.words(ticket, now.wall_ms)
    request_facts = judge.facts(subject, replies, now)
    last_chain = ticket.judgement.chain
    if request_facts.chain_unknown is not None and last_chain is not None and not ticket.live:
        # Oracles are asked only about open requests.
        request_facts = replace(request_facts, chain=last_chain, chain_unknown=None)
    verdict = judge.with_channels(judge_open(profile, request_facts, replies.open_until_ms), subject)
    if verdict.delay_since_ms is not None:
        request_facts = replace(request_facts, waiting_since_ms=verdict.delay_since_ms)
    return VerdictShown(
        *facts,
        decision=verdict.outcome.name.lower(),
        codes=list(verdict.codes),
        reasons=[_reason(reason) for reason in explained(verdict, profile, request_facts)],
        lines=list(explain(verdict, profile, request_facts)),
    )


def _reason(reason: Explained) -> ReasonShown:
    return ReasonShown(
        outcome=reason.outcome.name.lower(),
        tag=reason.tag,
        line=reason.line,
        profile=reason.profile or None,
        text=reason.text,
        advice=reason.advice,
    )


def _trace(node: Node, trace: TicketTrace) -> VerdictShown:
    codes = list(trace.judged)
    return VerdictShown(
        id=trace.request_id.hex(),
        wallet=node.keygen.wallets[trace.wallet_id].charter.name,
        state=trace.state,
        pays=[],
        decision=trace.decision.name.lower(),
        codes=codes,
        reasons=[],
        lines=[f"it is {trace.state}, with the tags {', '.join(codes) or 'none'}"],
    )


def _budgets(node: Node, judge: PolicyJudge, wallet: Wallet, now: Now) -> WalletBudgets:
    name, wallet_id = wallet.charter.name, wallet.wallet_id
    profile, clock = judge.profiles.profile_for(wallet_id), judge.reading(now)
    if profile is None:
        return WalletBudgets(wallet=name, digest=None, clock_in_doubt=clock.in_doubt, budgets=[], grants=[])
    wallet_facts, book = judge.wallet_facts(wallet), judge.book_of(wallet_id)
    clients = tuple(client.name for client in node.roster.clients)
    limits = budgets(profile, wallet_facts, clock, book, clients)
    grants = [
        _grant(grant, left_of(grant, profile, wallet_facts, book)) for grant in judge.grants.of(wallet_id)
    ]
    return WalletBudgets(
        wallet=name,
        digest=profile.digest.hex(),
        part_of=assumed(profile, wallet_facts),
        clock_in_doubt=clock.in_doubt,
        budgets=[_budget(limit) for limit in limits],
        grants=grants,
    )


def _budget(budget: Budget) -> BudgetShown:
    return BudgetShown(
        profile=budget.profile,
        tier=budget.rule or None,
        line=budget.line,
        measure=budget.measure.key,
        window=budget.window,
        whose=budget.whose or None,
        limit=budget.limit,
        part=budget.part,
        used=budget.used,
        left=budget.left,
        exhausted=budget.exhausted,
        more_in_ms=budget.more_ms,
        all_in_ms=budget.all_ms,
        lines=[shown(line, 400) for line in budget.lines()],
    )


def _grant(grant: Grant, left: GrantLeft) -> GrantBudget:
    used = left.share.sum_sats - left.sum_sats
    part = "" if left.share.whole else f" (this node's part of {sats(grant.sum_sats)})"
    count = (
        "" if grant.payments == ANY_COUNT else f" and {left.payments:_} of {left.share.payments:_} payments"
    )
    return GrantBudget(
        id=grant.id.hex(),
        sum_sats=left.share.sum_sats,
        left_sats=left.sum_sats,
        left_payments=left.payments,
        until_ms=grant.until_ms,
        lines=[
            f"grant {grant.name}, until {until(grant.until_ms)}",
            f"{bar(left.sum_sats, left.share.sum_sats)} {sats(used)} of {sats(left.share.sum_sats)}{part} used, "
            f"{sats(left.sum_sats)}{count} left",
        ],
    )


def simulated(
    node: Node, judge: PolicyJudge, draft: Texts, name: str, records: Records, newest: int | None = None
) -> Simulated:
    """Evaluate a wallet's past requests (all, or only the last `newest`) against a draft profile.

    Raises StateError if the draft or a record is invalid or no wallet matches `name`, and UsageError if several
    do.
    """
    wallet = called(name, node.keygen.wallets.values())

    def read(text: str, base: str, payees: PayeeLists = NO_PAYEES) -> Profile:
        return judge.profiles.read_whole(Texts(text, base, (*draft.payees, *payees)))

    replaying = PolicyJudge(node.roster, node.me, read, MemoryLog())
    replaying.profiles.wallets = judge.profiles.wallets
    try:
        draft = judge.profiles.with_wallet_ids(draft)
        events = history_of(records(), wallet, replaying, newest)
        report = simulate(read(draft.text, draft.base), events)
    except ValueError as error:
        raise StateError(str(error), code="simulation-failed") from None
    return replace(report_facts(report), wallet=wallet.charter.name, newest=newest)


def report_facts(report: Report) -> Simulated:
    """Convert the report of a policy simulation to a control socket reply."""
    return Simulated(
        requests=report.events,
        said={item.name.lower(): report.said.get(item, 0) for item in Outcome},
        would={item.name.lower(): report.would.get(item, 0) for item in Outcome},
        surprises=[
            SurpriseShown(
                id=item.id,
                at_ms=item.at_ms,
                pays=[shown(line, 200) for line in item.lines],
                said=item.said.name.lower(),
                would=item.would.name.lower(),
                signed=item.signed,
                codes=list(item.codes),
                reasons=list(item.reasons),
            )
            for item in report.surprises
        ],
    )


def _shadow(node: Node, shadow: Shadow) -> list[DraftShown]:
    return [
        DraftShown(
            wallet=None if wallet_id == NO_ID else _wallet_name(node, wallet_id),
            since_ms=draft.at_ms,
            text=draft.text,
            base=draft.base or None,
            differences=shadow.count(wallet_id),
            newest=[_difference(verdict) for verdict in shadow.said(wallet_id)],
        )
        for wallet_id, draft in shadow.drafts.items()
    ]


def _wallet_name(node: Node, wallet_id: bytes) -> str:
    wallet = node.keygen.wallets.get(wallet_id)
    return wallet_id.hex()[:16] if wallet is None else wallet.charter.name


def _difference(verdict: ShadowDifference) -> Dissent:
    return Dissent(
        id=verdict.request_id.hex(),
        at_ms=verdict.at_ms,
        said=Decision(verdict.said).name.lower(),
        would=Decision(verdict.decision).name.lower(),
        codes=list(verdict.codes),
        note=verdict.note,
    )
