"""A node's verdicts: it evaluates requests against its policy, issues nonces and applies its owner's replies.

A changed result is stored before it is sent. An approval is sent with nonces, and is renewed before it expires
for as long as the policy still approves.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from itertools import islice

from msgspec.structs import replace

from cluster.protocol.board.board import Board
from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.messages.changes.tags import TAG_SIGNED, EarlierRequest
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import (
    Decision,
    Kind,
    Nonces,
    Verdict,
    Withdraw,
)
from cluster.protocol.messages.spending.signing import MAX_TOLD_SUSPENDED, Remaining, Report
from cluster.protocol.records.journal import (
    AnswerRecord,
    ClosedRecord,
    FrozenRecord,
    JudgedRecord,
    NoticeRecord,
    UnlockedAnswerRecord,
    UnsureWaitRecord,
    WaitRecord,
)
from cluster.protocol.requests.approvals import NONCE_LIFE_MS, NONCE_MARGIN_MS
from cluster.protocol.requests.offers import NONCES_USED
from cluster.protocol.requests.precedents import Precedent
from cluster.protocol.requests.subject import Subject, request_number
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge, Judgement, Replies
from cluster.signer.node.deciding.chain import store_chain_facts
from cluster.signer.node.deciding.own_refusals import OwnRefusals
from cluster.signer.node.deciding.payee_reports import misnamed_refusal, with_payees
from cluster.signer.node.deciding.swaps import store_swaps
from cluster.signer.node.deciding.verdict_queue import ROUND_MS, VerdictQueue
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.requests.known_payees import KnownPayees
from cluster.signer.node.requests.stopped_tags import stop_codes
from cluster.signer.node.requests.ticket import State, Ticket
from cluster.signer.node.requests.tickets import Tickets, reply_gone, send_for_ticket
from cluster.signer.node.vault import Batch, Vault, nonces_of
from cluster.signer.peers.heads import HeadHandler
from policy.budget.used_up import UsedUp
from policy.judging.tags import NODE_BEHIND, WAIT, awaits_chain

RENEW_BEFORE_MS = 2 * 60_000
"""An approval is renewed when less than this remains of its lifetime."""

MANY_REQUESTS = 32
"""From this number on, the requests' timers are checked once in ROUND_MS instead of after every message."""


def refuse_payment(subject: Subject) -> None:
    """Raise BadMessage for a payment through channels, which gets neither nonces nor a signature."""
    if subject.is_channel_payment:
        raise BadMessage("payment-order", "a payment through channels has no transaction to sign")


def _remaining(judgement: Judgement, later: Judgement) -> Remaining:
    roles = judgement.conditions.roles
    left_s, later_s = (it.role_wait.left_ms // 1000 if it.role_wait else 0 for it in (judgement, later))
    return Remaining(
        later.conditions.need_nodes,
        tuple(index for index, role in enumerate(roles) if role in later.conditions.roles),
        asks_people=later.report.asks_people,
        has_delay=later.decision is Decision.WAIT,
        wait_left_s=later_s if 0 < left_s < later_s else 0,  # confirming the date sets a wait back a little
    )


class Verdicts:
    """Judges requests and sends the verdicts."""

    def __init__(
        self,
        roster: Roster,
        board: Board,
        vault: Vault,
        judge: Judge,
        tickets: Tickets,
        heads: HeadHandler,
        payees: KnownPayees,
        expects_date: Callable[[Now], bool],
    ) -> None:
        self._roster = roster
        self._me = board.me
        self.board = board
        self.refusals = OwnRefusals(board, tickets.precedents.refused)
        self._vault = vault
        self._judge = judge
        self._tickets = tickets
        self._heads = heads
        self._payees = payees
        self._queue = VerdictQueue()
        self._unchecked_period = range(0)
        self._expects_date = expects_date
        self._expected_date = False
        self._spent_from: set[bytes] = set()
        self.counts = {decision.name.lower(): 0 for decision in Decision}

    def speak(self, ticket: Ticket, coordinator: bytes, turn: Turn) -> None:
        """Send the first verdict on a request, and ask the owner if the policy requires it."""
        self.send_verdict(ticket, coordinator, turn)
        if ticket.live and ticket.judgement.asks_owner:
            turn.ask(self.question(ticket))

    def judge_again(self, ticket: Ticket, turn: Turn) -> None:
        """Judge a request with the current budgets, clock and replies, and store the judgement if it changed."""
        if not ticket.live:
            return
        subject = ticket.subject
        held = self._heads.held(subject.wallet.wallet_id)
        if held is not None:  # not stored, since it concerns this node's log and not the request
            ticket.judgement = held
            self.drop_nonces(ticket)
            return
        before = ticket.judgement
        if codes := self._barred(subject, turn.now):
            ticket.judgement = Judgement.refusal(codes, self._judge.digest_for(subject.wallet.wallet_id))
        else:
            replies = self._tickets.words(ticket, turn.now.wall_ms)
            ticket.judgement = self._judge.judge(subject, replies, turn.now)
            if ticket.judged is None and (outputs := self._payees.misnamed(subject)):
                ticket.judgement = misnamed_refusal(ticket.judgement, outputs)
            self._apply_effects(ticket, turn)
            if self._is_stopped_by_freeze(ticket, replies):
                ticket.judgement = Judgement.refusal(("policy-frozen",), ticket.judgement.policy_digest)
        if ticket.judgement.decision is Decision.REFUSE and ticket.state is State.OPEN:
            self.drop_nonces(ticket)
        if ticket.judged is not None and ticket.judgement.same_as(before):
            return
        self.counts[ticket.judgement.decision.name.lower()] += 1
        store_chain_facts(ticket, turn)
        turn.store(
            JudgedRecord(
                turn.now.wall_ms,
                subject.request_id,
                subject.spend_id,
                int(ticket.judgement.decision),
                ticket.judgement.codes,
                ticket.judgement.policy_digest,
            ),
            subject.wallet.wallet_id,
        )

    def _barred(self, subject: Subject, now: Now) -> tuple[str, ...]:
        """Return the codes with which a request is refused whatever the policy says, or none."""
        if self._tickets.commitments.reuses_nonces(subject):
            return (NONCES_USED,)
        # A signed spend comes first, since its client must learn that the payment may be paid.
        signed = self._tickets.signed_tags.refusal(subject, now)
        return signed or stop_codes(self.board, subject.client, subject.tags, now)

    def _is_stopped_by_freeze(self, ticket: Ticket, replies: Replies) -> bool:
        """Return True if a freeze asks about a partly signed request, which its owner can no longer approve."""
        lacks_approval = ticket.judgement.asks_owner and replies.owner is None
        is_partly_signed = ticket.state is State.MAY_BE_SIGNED
        return lacks_approval and is_partly_signed and bool(self._judge.frozen(ticket.wallet_id))

    def _apply_effects(self, ticket: Ticket, turn: Turn) -> None:
        """Carry out what the policy asks for besides its verdict, such as a delay, a notification or a freeze."""
        judgement, subject = ticket.judgement, ticket.subject
        wallet_id, now_ms = subject.wallet.wallet_id, turn.now.wall_ms
        if self._tickets.starts_waiting(ticket):
            start = self._judge.moment(turn.now)
            record = WaitRecord if start.sure else UnsureWaitRecord
            turn.store(record(now_ms, subject.spend_id, start.policy_ms), wallet_id)
        for notice in self._tickets.unsent_notices(ticket):
            turn.store(NoticeRecord(now_ms, subject.request_id, notice), wallet_id)
            turn.notify(Notice(subject.request_id, subject.wallet.charter.name, notice))
        if judgement.approves:
            store_swaps(self._judge, subject, turn, is_signed=False)
        if judgement.shadow is not None:
            turn.store(judgement.shadow.entry(now_ms, subject.request_id), wallet_id)
        is_frozen = self._judge.holds.own(wallet_id) and not self._judge.restored.on(
            HoldKind.FREEZE, wallet_id
        )
        if judgement.freezes and not is_frozen:
            turn.store(FrozenRecord(now_ms, "a rule of the policy froze it", by_rule=True), wallet_id)

    def verdict(self, ticket: Ticket, turn: Turn) -> Verdict:
        """Return the current verdict. While people may still approve, it warns them of earlier requests."""
        judgement = ticket.judgement
        if not ticket.live or judgement.decision is Decision.REFUSE or awaits_chain(judgement.codes):
            return ticket.verdict(turn)
        is_dated = self._expects_date(turn.now)
        later = self.foreseen(ticket, turn.now, is_dated=is_dated) if is_dated or judgement.used_up else None
        report = self.report(judgement.report, (later or judgement).used_up)
        if later and (remaining := _remaining(judgement, later)) != _remaining(judgement, judgement):
            report = replace(report, remaining=remaining)
        report = self._tickets.precedents.with_warnings(report, ticket.subject, turn.now.wall_ms)
        verdict = ticket.verdict(turn, report)
        return with_payees(verdict, ticket.subject, self._payees) if self._roster.people else verdict

    def report(self, judged: Report, used_up: UsedUp | None) -> Report:
        """Add a used-up budget, and the nodes and approvers who are suspended here, to a judgement's report."""
        keys, roster = self._judge.suspensions.keys, self._roster
        suspended = sorted(key[:4] for key in keys if roster.node(key) or roster.person(key))
        budget = used_up and (
            used_up.is_restored,
            -(-used_up.until_ms // 1000),
            -(-used_up.after_date_ms // 1000),
        )
        return replace(judged, suspended=tuple(suspended[:MAX_TOLD_SUSPENDED]), used_up=budget)

    def foreseen(self, ticket: Ticket, now: Now, *, is_dated: bool) -> Judgement | None:
        """Return the judgement that the owner's approval would meet now, or None if none is asked for or it refuses.

        Budgets have changed since the request was judged. With `is_dated`, the approval also confirms the date.
        """
        if ticket.state is not State.OPEN or not ticket.judgement.asks_owner:
            return None
        judge = self._judge.once_dated(now) if is_dated else self._judge
        judgement = judge.judge(ticket.subject, self._tickets.words(ticket, now.wall_ms), now)
        return None if judgement.decision is Decision.REFUSE else judgement

    def follow_clock(self, turn: Turn) -> None:
        """Send the verdicts that ask the owner again, if `expects_date` has changed."""
        expects_date = self._expects_date(turn.now)
        if expects_date == self._expected_date:
            return
        self._expected_date = expects_date
        for ticket in self._tickets.live():
            if ticket.judgement.asks_owner and ticket.verdict_until_ms:
                self._queue.add(ticket)
        self._send_queued(turn)

    def send_verdict(self, ticket: Ticket, coordinator: bytes, turn: Turn) -> None:
        """Send the current verdict and, if it is an approval, the nonces."""
        if ticket.judgement.codes == (TAG_SIGNED,) and coordinator not in ticket.shown_to:
            self._show_earlier(ticket, coordinator, turn)
        verdict = self.verdict(ticket, turn)
        send_for_ticket(Kind.VERDICT, verdict, ticket, coordinator, turn)
        self.refusals.sign_verdict(ticket, verdict, turn)
        ticket.verdict_until_ms = ticket.verdict_ends_at(turn.now.wall_ms)
        if ticket.live and ticket.judgement.approves and not ticket.subject.is_channel_payment:
            self._send_nonces(ticket, coordinator, turn)

    def _show_earlier(self, ticket: Ticket, coordinator: bytes, turn: Turn) -> None:
        """Send the request that was signed for the same payment. It goes first, since a refusal may end the wait."""
        ticket.shown_to.add(coordinator)
        earlier = self._tickets.signed_tags.unnamed(ticket.subject, turn.now)
        if earlier is not None and (request := self._tickets.precedents.stored_request(earlier.request_id)):
            turn.send_about(ticket, Kind.EARLIER_REQUEST, coordinator, EarlierRequest(request))

    def _send_nonces(self, ticket: Ticket, coordinator: bytes, turn: Turn) -> None:
        nonces = self.batch(ticket, coordinator, turn.now.wall_ms + NONCE_LIFE_MS, turn)
        send_for_ticket(Kind.NONCES, nonces, ticket, coordinator, turn)

    def batch(self, ticket: Ticket, holder: bytes, until_ms: int, turn: Turn) -> Nonces:
        """Return the request's unused nonces for `holder`, or generate new ones valid until `until_ms`.

        `holder` is a coordinator's identity key, or `reserved_for(coordinator)` for an air-gapped signer's
        bundle.
        """
        subject = ticket.subject
        refuse_payment(subject)
        batch = ticket.batches.get(holder)
        if batch is None or batch.expires_at_ms <= turn.now.wall_ms:
            pubnonces = self._vault.nonces(
                subject.wallet,
                subject.route.name,
                nonces_of(subject.request_id, holder),
                subject.count,
                subject.fixed_tasks,
                turn.random(),
            )
            batch = ticket.batches[holder] = Batch(pubnonces, until_ms)
        return Nonces(batch.pubnonces, batch.expires_at_ms)

    def nonces(self, message: Message, turn: Turn) -> None:
        """Send a coordinator the nonces it asks for if the request is still approved, or else the reason why not."""
        ticket = self._tickets.of(message)
        refuse_payment(ticket.subject)
        if not ticket.live or ticket.exhausted(message.header.sender, len(self._roster.coordinators)):
            reply_gone(message, "nonces-closed", turn)
            return
        self.judge_again(ticket, turn)
        if not ticket.judgement.approves:
            self.send_verdict(ticket, message.header.sender, turn)
            return
        batch = ticket.batches.get(message.header.sender)
        if batch is not None and batch.expires_at_ms <= turn.now.wall_ms + NONCE_MARGIN_MS:
            self.drop_nonces(ticket, message.header.sender)  # the coordinator would not use them
        if ticket.verdict_until_ms < turn.now.wall_ms + NONCE_LIFE_MS:
            self.send_verdict(ticket, message.header.sender, turn)
            return
        self._send_nonces(ticket, message.header.sender, turn)

    # Owner commands and timers.

    def answer(self, answer: Answer, turn: Turn) -> Judgement:
        """Store the owner's reply to a request and return the new judgement. Raises ValueError if it is not
        accepted.
        """
        ticket = self._ticket_for(answer)
        request_id, yes, number = ticket.request_id, answer.yes, answer.number
        previous = self._tickets.words(ticket, turn.now.wall_ms).owner
        refused_by_owner = ticket.state is State.REFUSED and previous is not None and not previous.yes
        if ticket.state is not State.OPEN and not refused_by_owner:
            raise ValueError(f"the request is {ticket.state}, so it can no longer be approved or rejected")
        if ticket.expires_at_ms < turn.now.wall_ms:
            raise ValueError("the request has expired")
        subject = ticket.subject
        matched = number == request_number(request_id)
        if number and not matched:
            raise ValueError(
                "the number does not match the one on the requesting device; check that this is the right request"
            )
        was_approved = ticket.judgement.approves
        policy_ms = self._judge.budget_time(turn.now)
        record_type = UnlockedAnswerRecord if answer.unlocked else AnswerRecord
        record = record_type(turn.now.wall_ms, request_id, subject.spend_id, yes, policy_ms, matched)
        turn.store(record, subject.wallet.wallet_id)
        if yes:
            self.refusals.release(subject, turn)
        else:
            self.refusals.refuse(subject, ticket.judgement.policy_digest, turn)
        self._tickets.precedents.note_owner(subject, self._me, turn, yes=yes)
        self.judge_again(ticket, turn)
        if not ticket.judgement.approves:
            self.drop_nonces(ticket)
        for coordinator in turn.coordinators:
            if was_approved and not yes:
                send_for_ticket(Kind.WITHDRAW, Withdraw("owner-refused"), ticket, coordinator, turn)
            self.send_verdict(ticket, coordinator, turn)
        for (
            other
            # a rejection covers the whole spend, an approval every request with its PSBT
        ) in self._tickets.live():
            if other is not ticket and other.judged is not None and other.judged.spend_id == subject.spend_id:
                self.again(other, turn, "owner-refused", at_once=True)
        if not yes or subject.proof is not None:
            self.again_for_payees(subject, turn)
        return ticket.judgement

    def _ticket_for(self, answer: Answer) -> Ticket:
        """Return the request that a reply applies to. A rejection of a closed one goes to an open one for its spend.

        Otherwise a client could evade every rejection by replacing its request while a delay runs on. For a proof,
        any open request with its text will do.
        """
        ticket = self._tickets.whole[answer.subject]
        if answer.yes or ticket.state is not State.CLOSED:
            return ticket
        others = (other for other in self._tickets.live() if other.state is State.OPEN)
        covered = ticket.subject.rejection_id
        return next((other for other in others if other.subject.rejection_id == covered), ticket)

    def tick(self, turn: Turn) -> int | None:
        """Renew approvals, wipe expired nonces and close expired requests. Return the next deadline in wall time."""
        now_ms = turn.now.wall_ms
        self._tickets.sweep(now_ms)
        if len(self._tickets.whole) >= MANY_REQUESTS and now_ms in self._unchecked_period:
            return self._unchecked_period.stop
        self._unchecked_period = range(now_ms, now_ms + ROUND_MS)
        self._follow_budgets(turn)
        due = self._check_timers(turn)
        self._send_queued(turn)
        if self._queue:
            due.append(now_ms + ROUND_MS)
        return min(due, default=None)

    def note_spending(self, wallet_id: bytes) -> None:
        """Remember that a wallet's budgets have shrunk, so that its waiting requests may need more than before."""
        self._spent_from.add(wallet_id)

    def _follow_budgets(self, turn: Turn) -> None:
        """Judge the first waiting requests again that a budget has moved to another tier, so that screens say so.

        Only what they ask for changes here. The budget may be free again by the time of an approval, or when a delay
        ends, so none is refused and no delay is disturbed.
        """
        if not self._spent_from:
            return
        wallet_ids, self._spent_from = self._spent_from, set()
        waiting = (
            ticket
            for ticket in self._tickets.live()
            if ticket.wallet_id in wallet_ids and ticket.judgement.decision is Decision.ASK
        )
        for ticket in list(islice(waiting, MANY_REQUESTS)):
            before = ticket.judgement
            after = self._judge.judge(ticket.subject, self._tickets.words(ticket, turn.now.wall_ms), turn.now)
            is_same = after.same_as(before) and after.conditions == before.conditions
            asks_more = after.decision is Decision.ASK and after.used_up is not None
            if asks_more and not (is_same and after.report == before.report):
                self.again(ticket, turn)

    def _check_timers(self, turn: Turn) -> list[int]:
        due: list[int] = []
        for ticket in self._tickets.live():
            for coordinator, batch in list(ticket.batches.items()):
                if batch.expires_at_ms <= turn.now.wall_ms:
                    self.drop_nonces(ticket, coordinator)
                else:
                    due.append(batch.expires_at_ms)
            if ticket.state is State.OPEN and ticket.expires_at_ms < turn.now.wall_ms:
                self.close(ticket, "request-expired", turn)
                continue
            if ticket.state is State.MAY_BE_SIGNED:
                continue  # it never expires, so it has no deadline
            due.append(ticket.expires_at_ms + 1)
            due += self._renew(ticket, turn)
        return due

    def _renew(self, ticket: Ticket, turn: Turn) -> list[int]:
        """Resend an expiring approval, or judge a request again after its delay. Return when to check it next."""
        now_ms, until_ms = turn.now.wall_ms, ticket.judgement.wait_until_ms
        is_over = until_ms is not None and self._judge.budget_time(turn.now) >= until_ms
        if is_over or (
            ticket.judgement.approves
            and ticket.verdict_until_ms - RENEW_BEFORE_MS <= now_ms < ticket.expires_at_ms - RENEW_BEFORE_MS
            and ticket not in self._queue
        ):
            self.again(ticket, turn)
        until_ms = ticket.judgement.wait_until_ms
        due = [] if until_ms is None else [now_ms + max(1, until_ms - self._judge.budget_time(turn.now))]
        if ticket.judgement.approves:
            due.append(max(now_ms + 1000, ticket.verdict_until_ms - RENEW_BEFORE_MS))
        elif ticket.judgement.used_up and ticket.judgement.conditions.roles and ticket.verdict_until_ms:
            # The budget may be free again, and then the other devices must stop naming those signers.
            if ticket.verdict_until_ms < now_ms:
                self._queue.add(ticket)
            due.append(max(now_ms + 1000, ticket.verdict_until_ms + 1))
        return due

    def again(
        self, ticket: Ticket, turn: Turn, why: str = "policy-changed", *, at_once: bool = False
    ) -> None:
        """Judge a request again and send the verdict. If an approval no longer holds, withdraw it with reason `why`.

        Among many others the verdict waits for its turn, unless `at_once` is set.
        """
        was_approved, asked = ticket.judgement.approves, ticket.judgement.asks_owner
        self.judge_again(ticket, turn)
        if was_approved and not ticket.judgement.approves:
            # Keep the nonces reserved for bundles, since an approval that expires during a round trip can be
            # given again.
            self.drop_nonces(ticket, *turn.coordinators)
            ticket.withdrawal = why
        # A host acts on the approvals that it holds, so it must learn at once that one has ended.
        if (
            at_once
            or ticket.subject.claims_rescue
            or (ticket.withdrawal and ticket.subject.is_channel_payment)
        ):
            self._queue.discard(ticket)
            self._announce(ticket, turn)
        else:
            self._queue.add(ticket)
            self._send_queued(turn)
        if ticket.judgement.asks_owner and not asked:
            turn.ask(self.question(ticket))

    def _send_queued(self, turn: Turn) -> None:
        for ticket in self._queue.due(turn.now.monotonic_ms):
            if ticket.request_id in self._tickets.whole:
                self._announce(ticket, turn)

    def _announce(self, ticket: Ticket, turn: Turn) -> None:
        for coordinator in turn.coordinators:
            if ticket.withdrawal and not ticket.judgement.approves:
                send_for_ticket(Kind.WITHDRAW, Withdraw(ticket.withdrawal), ticket, coordinator, turn)
            self.send_verdict(ticket, coordinator, turn)
        ticket.withdrawal = ""

    def again_for_payees(self, refused: Subject, turn: Turn) -> None:
        """Judge the other transactions again that pay a payee who was just refused, or is no longer."""
        for ticket in self._tickets.live():
            is_other = ticket.subject.spend_id != refused.spend_id
            if is_other and self._tickets.precedents.may_concern(refused, ticket.subject):
                self.again(ticket, turn, "person-said")

    def warn_of_repeats(self, signed: Subject, turn: Turn) -> None:
        """Send the verdicts again on the waiting requests that repeat a payment which was just signed."""
        earlier = Precedent.open(signed, turn.now.wall_ms)
        for ticket in self._tickets.live():
            is_waiting = ticket.judgement.decision in (Decision.ASK, Decision.WAIT)
            if is_waiting and ticket not in self._queue and earlier.repeated_by(ticket.subject.spend):
                self.again(ticket, turn)

    def judge_all(self, turn: Turn, *, quietly: bool = False, only: Container[bytes] | None = None) -> None:
        """Judge every open request again, after a change such as a new policy or a freeze.

        With `quietly`, only changed verdicts are sent. This is for new blocks, which are frequent and affect
        few requests. `only` has the ids of the requests to judge.
        """
        for ticket in self._tickets.live():
            if ticket.judgement.decision is Decision.REFUSE or not (
                only is None or ticket.request_id in only
            ):
                continue
            if not quietly or not self._is_unchanged(ticket, turn):
                self.again(ticket, turn)
            elif not ticket.judgement.approves:
                self.judge_again(ticket, turn)  # for the reasons that the owner is shown

    def judge_delayed(self, turn: Turn) -> None:
        """Judge the requests again that wait for this node to catch up, for a delay or for other nodes."""
        for ticket in self._tickets.live():
            if {WAIT, NODE_BEHIND} & set(ticket.judgement.codes) or ticket.judgement.role_wait is not None:
                self.judge_after_votes(ticket, turn)

    def judge_after_votes(self, ticket: Ticket, turn: Turn) -> None:
        """Judge a request again after other nodes' verdicts. Only a change is sent, or it would be echoed for ever."""
        if self._is_unchanged(ticket, turn):
            self.judge_again(ticket, turn)  # for the age that the owner is shown
        else:
            self.again(ticket, turn, at_once=True)

    def _is_unchanged(self, ticket: Ticket, turn: Turn) -> bool:
        judgement = self._judge.judge(ticket.subject, self._tickets.words(ticket, turn.now.wall_ms), turn.now)
        return judgement.same_as(ticket.judgement) and judgement.conditions == ticket.judgement.conditions

    def question(self, ticket: Ticket) -> ApprovalPrompt:
        """Return the prompt that asks the owner to approve a request."""
        name = ticket.subject.wallet.charter.name
        return ApprovalPrompt(
            ticket.subject.request_id, name, ticket.judgement.question, ticket.expires_at_ms
        )

    def questions(self, wall_ms: int, skipped: Container[bytes] = ()) -> tuple[ApprovalPrompt, ...]:
        """Return an approval prompt for each listed request that awaits the owner, unless its id is `skipped`."""
        return tuple(self.question(it) for it in self.asking(wall_ms) if it.request_id not in skipped)

    def asking(self, wall_ms: int) -> list[Ticket]:
        """Return the listed requests that await the owner."""
        waiting = (ticket for ticket in self._tickets.listed(wall_ms) if ticket.state is State.OPEN)
        return [ticket for ticket in waiting if ticket.judgement.asks_owner]

    # Helpers.

    def close(self, ticket: Ticket, code: str, turn: Turn) -> None:
        """Wipe a request's nonces and store that it has ended for the reason `code`."""
        self.drop_nonces(ticket)
        turn.store(ClosedRecord(turn.now.wall_ms, ticket.request_id, code), ticket.wallet.wallet_id)

    def drop_nonces(self, ticket: Ticket, *coordinators: bytes) -> None:
        """Wipe a request's nonces for the given coordinators, or all of them if none is given."""
        for coordinator in coordinators or tuple(ticket.batches):
            ticket.batches.pop(coordinator, None)
            self._vault.forget(ticket.wallet.wallet_id, nonces_of(ticket.request_id, coordinator))
