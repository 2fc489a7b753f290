"""Gets w members' verdicts on each stored payment: at once, or after its job has the approvals of people."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.log.rounds import RESEND_MS, Answers
from cluster.features.channels.host.paying.arrivals import MAX_UNDECIDED
from cluster.features.channels.host.paying.ledger import Ledger
from cluster.features.channels.host.paying.pending import TRY_FOR_MS, Pending, trouble
from cluster.features.channels.host.paying.planning import quote
from cluster.features.channels.host.paying.telling import Teller
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.protocol.clients.payments import AskQuote, PayTrouble, Progress
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.members.payment_orders import UNDECIDED, AskPayment, PaymentJudged
from cluster.protocol.messages.spending.closing import WITHDRAWN
from lightning.log.certificates import check_payment_verdict
from lightning.log.steps import PaymentVerdict
from lightning.values import Refusal
from policy.judging.lightning.channel_tags import FROZEN, INVOICE_TWICE

MAX_UNDECIDED_EACH = 3 * MAX_UNDECIDED // 4
"""The most payments of one client that wait for people, so that another client's can too."""

WAS_WITHDRAWN = trouble(PayTrouble.WITHDRAWN, "the payment was withdrawn")
_EXPIRED = trouble(PayTrouble.EXPIRED, "the request expired before the payment was approved")
_UNPAYABLE = frozenset({PayTrouble.INVOICE, PayTrouble.NO_CHANNEL, PayTrouble.NO_CAPACITY})
"""A missing route is not among these, since the graph may gain one while people decide."""

_INVOICE_EXPIRED = trouble(PayTrouble.INVOICE, "the invoice expired before the payment was approved")
_TOO_MANY = trouble(
    PayTrouble.BUSY, "too many requests of this client wait for approval or have failed; answer those first"
)


class Judging:
    """Several rounds run at once, so that a payment with a silent member holds up no other."""

    def __init__(self, wallet: WalletParts, ledger: Ledger, teller: Teller) -> None:
        self._wallet, self._ledger, self._teller, self._desk = wallet, ledger, teller, wallet.context.desk
        self._rounds: list[Job[object]] = []

    def run(self) -> None:
        """Take the replies that have come."""
        self._rounds = [job for job in self._rounds if next(job, True) is None]

    def review(self, payments: Sequence[Pending]) -> None:
        """Follow the log and the jobs, and ask members about those of `payments` that are due."""
        if not self._wallet.log.is_current:
            return
        approved = {paying.payment.id for paying in self._wallet.records.state.payments if paying.is_approved}
        asked = []
        for pending in payments:
            if self._desk.is_withdrawn(pending.request):
                self._ledger.stop(pending, WAS_WITHDRAWN)
            if pending.id in approved:
                self._approve(pending)
            elif pending.progress is not Progress.SENDING and (order := self._order(pending)):
                pending.ask_at_ms = None
                asked.append((pending, order))
        if asked:
            self._rounds.append(self._ask(asked))

    def _order(self, pending: Pending) -> AskPayment | None:
        """Return the question that is due about a payment without verdicts, or stop it if it can get none."""
        context, code = self._wallet.context, None if pending.stop else self._job_code(pending)
        if code is not None and (reason := self._why_ended(pending, code)):
            self._ledger.stop(pending, reason)
        if pending.stop or pending.ask_at_ms is None or context.now_ms < pending.ask_at_ms:
            return None
        if code is None and self._awaits_stops(pending):
            return None
        if code is None or self._desk.is_sending(pending.id):  # then only a restart has lost its verdicts
            return AskPayment(pending.request.signed)
        approvals = self._desk.approvals(pending.id, self._wallet.group.w, pending.refusers, context.turn.now)
        if not approvals:
            pending.refusers.clear()
        return AskPayment(pending.request.signed, approvals) if approvals else None

    def _awaits_stops(self, pending: Pending) -> bool:
        group = self._wallet.group
        mark = self._desk.stop_mark() if pending.stop_mark is None else pending.stop_mark
        is_held = self._desk.awaits_stops(group.members, group.w, mark, self._wallet.context.turn.now)
        pending.stop_mark = mark if is_held else None
        return is_held

    def _job_code(self, pending: Pending) -> str | None:
        code = self._desk.closing_code(pending.id)
        if code is not None:
            pending.progress = Progress.UNDECIDED
        return code

    def _why_ended(self, pending: Pending, code: str) -> Refused | None:
        """Return why a job can no longer get w approvals. The coordinator itself gives up only below t."""
        group, refusals = self._wallet.group, self._desk.refusals(pending.id)
        if code in {WITHDRAWN, "request-expired"}:
            return WAS_WITHDRAWN if code == WITHDRAWN else _EXPIRED
        if self._wallet.context.turn.now.wall_ms // 1_000 >= pending.invoice.expires_s:
            return _INVOICE_EXPIRED
        if not code and len(refusals) <= group.n - group.w:
            return why_stopped(self._wallet, pending)
        names = [self._wallet.members.name(i) for i, key in enumerate(group.members) if key in refusals]
        codes = sorted({code for codes in refusals.values() for code in codes})
        reason = f"{', '.join(names) or 'the members'} refused the payment ({', '.join(codes) or code})"
        return trouble(INVOICE_TWICE if INVOICE_TWICE in codes else PayTrouble.REFUSED, reason)

    def _ask(self, asked: Sequence[tuple[Pending, AskPayment]]) -> Job[object]:
        group = self._wallet.group

        def is_valid(index: int, member: int, judged: PaymentJudged) -> bool:
            try:
                check_payment_verdict(group, asked[index][0].payment, judged.verdict)
            except Refusal:
                return False
            return judged.verdict.member == member

        return self._wallet.rounds.ask_each(
            [order for _, order in asked],
            PaymentJudged,
            need=group.w,
            is_valid=is_valid,
            is_enough=lambda index, answers: bool(counting(answers.good, group.w)),
            on_end=lambda index, answers: self._conclude(asked[index][0], answers),
        )

    def _conclude(self, pending: Pending, answers: Answers[PaymentJudged]) -> None:
        wallet, group = self._wallet, self._wallet.group
        pending.ask_at_ms = wallet.context.now_ms + RESEND_MS
        if pending.stop or self._ledger.open.get(pending.id) is not pending:
            return
        if pending.progress is Progress.UNDECIDED and self._desk.closing_code(pending.id):
            return  # people have been shown that its job is over, so the next review stops it
        final = {member: no for member, no in answers.refused.items() if member not in answers.waiting}
        refusals = {member: no for member, no in final.items() if no.tag != UNDECIDED}
        if verdicts := counting(answers.good, group.w):
            pending.verdicts = verdicts
            self._approve(pending)
        elif len(refusals) > group.n - group.w:
            self._ledger.stop(pending, self._main_refusal(refusals))
        elif pending.progress is Progress.UNDECIDED:
            pending.refusers.update(group.members[member] for member in answers.refused)
            pending.pause(wallet.context.now_ms)
        elif len(final) > len(refusals) or len(answers.good) >= group.w:
            self._leave_to_people(pending)
        else:
            pending.trouble = shown(wallet.rounds.failure(answers, group.w))
            self._teller.note(pending)
            if wallet.context.now_ms >= pending.until_ms:
                self._ledger.stop(pending, pending.trouble)

    def _main_refusal(self, refusals: Mapping[int, Refused]) -> Refused:
        tags = Counter(refused.tag for refused in refusals.values())
        tag = INVOICE_TWICE if INVOICE_TWICE in tags else tags.most_common(1)[0][0]
        members = sorted(member for member, refused in refusals.items() if refused.tag == tag)
        names = ", ".join(map(self._wallet.members.name, members))
        advice = f"; `assent policy explain {tag}` says what to do" if tag.startswith("policy-") else ""
        return trouble(tag, f"{refusals[members[0]].reason[:300]} ({names}){advice}")

    def _approve(self, pending: Pending) -> None:
        if pending.progress is Progress.SENDING:
            return
        if pending.progress is Progress.UNDECIDED or pending.trouble or pending.times_requested > 1:
            self._teller.note(pending)
        pending.progress, pending.trouble = Progress.SENDING, None
        pending.until_ms = self._wallet.context.now_ms + TRY_FOR_MS
        self._desk.mark_sending(pending.id, self._wallet.context.turn)
        self._wallet.log.wake()

    def _leave_to_people(self, pending: Pending) -> None:
        waiting = [
            other.client for other in self._ledger.open.values() if other.progress is Progress.UNDECIDED
        ]
        has_room = len(waiting) < MAX_UNDECIDED and waiting.count(pending.client) < MAX_UNDECIDED_EACH
        if has_room and (reason := self._why_unpayable(pending)) is not None:
            self._ledger.stop(pending, reason)
        elif has_room and self._desk.open_job(pending.request, self._wallet.context.turn):
            pending.progress, pending.ask_at_ms = Progress.UNDECIDED, 0
            pending.trouble = None
            self._teller.note(pending)
            self._wallet.log.wake()
        else:
            self._ledger.stop(pending, _TOO_MANY)

    def _why_unpayable(self, pending: Pending) -> Refused | None:
        """Return why a payment would fail even if people approved it, so that they are not asked in vain."""
        try:
            quote(
                self._wallet,
                AskQuote(pending.invoice.text, pending.payment.max_fee_msat, msat=pending.payment.msat),
                pending.ordered.channel,
            )
        except Refusal as refusal:
            return shown(refusal) if refusal.tag in _UNPAYABLE else None
        return None


def why_stopped(wallet: WalletParts, pending: Pending) -> Refused | None:
    """Return why a payment gets no further HTLC, if members are frozen or lack free disk."""
    no_room = wallet.members.lacking_room()
    return _why_frozen(wallet, pending) if no_room is None else trouble(no_room.tag, no_room.reason)


def _why_frozen(wallet: WalletParts, pending: Pending) -> Refused | None:
    """Return the reason to stop a payment if so many members report a freeze that w could not approve it now."""
    frozen = wallet.members.frozen()
    # Reports from before the payment may be from before a thaw. Members that are still frozen give no verdict.
    if not frozen or max(frozen.values()) < pending.started_ms:
        return None
    names = map(wallet.members.name, frozen)
    return trouble(
        FROZEN, f"the wallet is frozen at {', '.join(names)}; `assent status` there says for how long"
    )


def counting(replies: Mapping[int, PaymentJudged], w: int) -> tuple[PaymentVerdict, ...]:
    """Return the verdicts that have all those beside them that they demand, or () if they are fewer than w."""
    verdicts = {member: judged.verdict for member, judged in sorted(replies.items())}
    while lonely := [
        member for member, verdict in verdicts.items() if not verdicts.keys() >= {*verdict.beside}
    ]:
        del verdicts[lonely[0]]
    return tuple(verdicts.values()) if len(verdicts) >= w else ()
