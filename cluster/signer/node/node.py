"""The signing node: it holds one share, parses every transaction itself, and signs only what its own policy
approves.

`Node` is a state machine without I/O. Its main entry points are `receive` for messages, `answer` for owner
commands and `tick` for timers. Each returns a Step, whose records are committed before any of its messages is
sent.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import TYPE_CHECKING

from cluster.protocol.machine.complaints import proof_in
from cluster.protocol.machine.parts import RESTART_NEEDED, Pace
from cluster.protocol.machine.release_gate import NotAdmitted
from cluster.protocol.machine.scheduler import SIGNING
from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.exchange import accept
from cluster.protocol.messages.codec import BadMessage, Message, open_message
from cluster.protocol.messages.hello import GREET_BACK, RELEASE_ID
from cluster.protocol.messages.kinds import KINDS, NO_ID, OPTIONAL_KINDS, PROTOCOL_VERSION, Hello, Kind
from cluster.protocol.messages.spending.offline import BundleAsk
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.clocks import BootRecord, ClockRecord
from cluster.protocol.records.standing import snapshot_of
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.signer.judge.chain_report import ChainReport
from cluster.signer.judge.profiles import Texts
from cluster.signer.judge.shadow import SetShadow
from cluster.signer.node.handlers import Handlers
from cluster.signer.node.owner_commands import (
    AddressesUsed,
    Answer,
    BackupShown,
    ClockConfirmed,
    Freeze,
    GrantEnded,
    GrantGiven,
    MemberCommand,
    MembersImported,
    NothingToAnswer,
    OwnerCommand,
    PolicyProposed,
    QuarantineEnded,
    Thaw,
    WalletMoved,
)
from cluster.signer.node.policies.granting import apply_grant_command
from cluster.signer.node.requests.ticket import Ticket
from cluster.signer.node.wallets.wallet_proposals import WalletProposal

if TYPE_CHECKING:
    from cluster.signer.node.wallets.channel_rules import FellowMessages

HELLO_EVERY_MS = 5_000
"""The interval between a node's Hello messages."""

MISSING_ADVICE = "the wallets that need it neither sign nor are watched; restart this node now"

MAX_CLOCK_JUMP_MS = 5_000
"""If the wall clock jumps further than this against the monotonic clock, all nonces are wiped."""


class Node(Handlers):
    """The state machine of one node, restored from its record log."""

    def start(self, now: Now, entropy: bytes) -> Step:
        """Start the node: log the start, greet the coordinators, and show the owner any unanswered prompts again."""
        turn = self._turn(now, entropy)
        turn.store(BootRecord(now.wall_ms, self._message_signer.boot_id))
        for coordinator in self._coordinators:  # it reads nothing before that
            self._send_hello(coordinator, turn)
        self.heads.start(turn)
        self.signing.resume(turn)
        for question in self.questions(now):
            turn.ask(question)
        return self._end(turn)

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """Handle a network message. An invalid message raises nothing, but is counted as a fault of `sender`."""
        return self.members.sync.gate.deliver(self._receive_one, sender, message, signature, now, entropy)

    def _receive_one(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        turn = self._turn(now, entropy)
        if self.next_roster is not None:  # the handlers would obey removed parties
            return self._step(turn)
        try:
            if sender in self._coordinators and self.members.sync.gate.is_freeze_only(sender, message):
                self._hear_freeze(open_message(message, signature, sender), turn)
            else:
                self._admit(sender, message, signature, turn)
                self.handle(sender, message, signature, turn)
        except NotAdmitted:
            pass  # nobody's fault
        except BadMessage as bad:
            self.complaints.reject(sender, bad, turn, proof_in(sender, message, signature, bad.code))
        return self._step(turn)

    def answer(self, answer: OwnerCommand, now: Now, entropy: bytes) -> Step:
        """Handle an owner command. Raises NothingToAnswer, with the state unchanged, if it cannot be carried out."""
        turn = self._turn(now, entropy)
        try:
            if isinstance(answer, BackupShown):
                self.keygen.confirm_copy(answer.wallet_id, answer.acknowledgement, turn)
            elif isinstance(answer, PolicyProposed):
                texts = Texts(answer.text, answer.base, answer.payees)
                if self.policies.propose(texts, answer.wallet_id, turn):
                    self.holds.policies.confirm(answer.wallet_id, turn)
                    self.signing.verdicts.judge_all(turn)
            elif isinstance(answer, ClockConfirmed):
                self._confirm_clock(turn)
            elif isinstance(answer, QuarantineEnded):
                self.heads.end(answer.peer, turn)
                self.signing.verdicts.judge_all(turn)  # a new verdict has a distrusted peer tried again
            elif isinstance(answer, Freeze | Thaw):
                self.freezes.send(answer, turn)
                self.signing.verdicts.judge_all(turn)
            elif isinstance(answer, GrantGiven | GrantEnded):
                apply_grant_command(answer, self.judge.grants, self.keygen, turn)
                self.signing.verdicts.judge_all(turn)
            elif isinstance(answer, MemberCommand):
                self.members.obey(answer, turn)
                self.signing.verdicts.judge_all(turn)
            elif isinstance(answer, MembersImported):
                accept(self.members.roster_store, answer.offer, now.wall_ms, turn.store)
            elif isinstance(answer, WalletMoved):
                self.moves.mark(answer.wallet_id, turn)
            elif isinstance(answer, SetShadow | AddressesUsed):
                self._store_setting(answer, turn)
            else:
                self._reply(answer, turn)
        except ValueError as error:
            raise NothingToAnswer(str(error)) from None
        return self._end(turn)

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Run the timers: renew approvals, expire requests and send the periodic greeting (Hello) to coordinators."""
        return self._end(self._turn(now, entropy))

    def receive_chain(self, news: ChainReport, now: Now, entropy: bytes) -> Step:
        """Handle a report from the node's chain backend, and judge open requests again."""
        turn = self._turn(now, entropy)
        self.chain.receive(news, turn)
        self.keygen.correct_dates(news, turn)
        self.signing.verdicts.judge_all(turn, quietly=True)
        return self._end(turn)

    def copied(self, now: Now, entropy: bytes) -> Step:
        """Wipe all nonces and alert the owner. Call this when the VM was cloned or restored from a snapshot."""
        turn = self._turn(now, entropy)
        self.signing.copied(turn)
        self.drills.forget_nonces()
        self.vault.forget_channels()
        return self._end(turn)

    def on_vault_locked(self, now: Now, entropy: bytes) -> Step:
        """Wipe all nonces and re-evaluate open requests. Call this when the owner has locked the share."""
        turn = self._turn(now, entropy)
        self.signing.forget_nonces()
        self.drills.forget_nonces()
        self.vault.forget_channels()
        self.signing.verdicts.judge_all(turn)
        return self._end(turn)

    def snapshot(self, now: Now, entropy: bytes) -> Step:
        """Archive old log records, so that ended requests no longer use memory or slow down start-up."""
        turn, tickets = self._turn(now, entropy), self.signing.tickets
        if self.parts.failed:  # only the missing feature knows which records it needs
            return self._end(turn)
        self.board.prune(now)
        tickets.choose(now.wall_ms)
        ended, deeds, booked = tickets.archived_counts(), self.heads.deeds, self.judge.choose(now)
        rollups = [] if self.judge.paid is None else self.judge.paid.rollups(now.wall_ms)
        turn.store(
            snapshot_of(
                self.log.standing(),
                turn.head,
                self._needs,
                at_ms=now.wall_ms,
                deeds=deeds,
                ended=ended,
                booked=booked,
            )
        )
        for rollup, wallet_id in rollups:
            turn.store(rollup, wallet_id)
        # The latest stored policy time may be in a signature record that was just archived.
        turn.store(ClockRecord(now.wall_ms, self.judge.budget_time(now)))
        # Judge nothing in this step, because archived records can be looked up only once the snapshot is
        # committed.
        self.heads.grow(turn.stored)
        self.head = turn.head
        return turn.step(now.monotonic_ms)

    def damaged(self, description: str, now: Now, entropy: bytes) -> Step:
        """Stop signing until the owner intervenes. Call this when a stored record is found to be altered."""
        turn = self._turn(now, entropy)
        self.heads.damaged(description, turn)
        return self._end(turn)

    def carry(self, ask: BundleAsk, now: Now, entropy: bytes) -> Step:
        """Fetch an air-gapped signer's input file from the coordinators, or submit the signer's answer to them.

        Their replies are collected in `self.courier`.
        """
        return self.visited(lambda turn: self.courier.ask(ask, turn.coordinators, turn), now, entropy)

    def visited(self, act: Callable[[Turn], None], now: Now, entropy: bytes) -> Step:
        """Call `act` and return the records and messages that it produced."""
        turn = self._turn(now, entropy)
        act(turn)
        return self._end(turn)

    def questions(self, now: Now, skipped_requests: Container[bytes] = ()) -> tuple[ApprovalPrompt, ...]:
        """Return the open prompts for the owner, about wallet proposals, payments and policy changes."""
        return (
            *self.keygen.questions(now.wall_ms),
            *self.signing.verdicts.questions(now.wall_ms, skipped_requests),
            *self.policies.questions(now),
        )

    def plan(self, subject: bytes) -> WalletProposal | None:
        """Return the proposed wallet with this charter digest, or None."""
        return self.keygen.plans.get(subject)

    def ticket(self, subject: bytes) -> Ticket | None:
        """Return the state of the signing request whose id is `subject`, or None if it is unknown or has ended."""
        return self.signing.tickets.whole.get(subject)

    # Internals.

    def _reply(self, answer: Answer, turn: Turn) -> None:
        """Apply the owner's approval or rejection to the policy change, proposed wallet or request that it names."""
        if self.policies.knows(answer.subject):
            self._answer_change(answer, turn)
        elif answer.subject in self.keygen.plans:
            self.keygen.answer(
                answer.subject,
                answer.yes,
                turn,
                accepts_unreviewed=answer.accepts_unreviewed,
                terms=answer.terms,
            )
        elif answer.subject in self.signing.tickets.whole:
            self.signing.verdicts.answer(answer, turn)
        elif (ended := self.signing.tickets.trace(answer.subject)) is not None:
            booked = self.signing.tickets.booked.get(ended.wallet_id)
            if answer.yes or booked is None or not booked.reject(ended, turn):
                raise ValueError(f"the request is {ended.state}, so it can no longer be approved or rejected")
        else:
            raise ValueError("this node has no request, proposed wallet or policy change with that id")

    def _store_setting(self, command: SetShadow | AddressesUsed, turn: Turn) -> None:
        """Set or remove the draft (shadow) policy, or mark addresses as used. Neither changes a verdict."""
        if isinstance(command, AddressesUsed):
            self._holding.send_used(command, turn)
            return
        if command.wallet_id != NO_WALLET and command.wallet_id not in self.keygen.wallets:
            raise ValueError("this node has no such wallet")
        if command.text:
            texts = Texts(command.text, command.base, command.payees)
            self.judge.profiles.weigh(texts, command.wallet_id)
            command = SetShadow(
                command.text, command.base, command.wallet_id, self.judge.profiles.lists_of(texts)
            )
        turn.store(command.entry(turn.now.wall_ms), command.wallet_id)

    def _answer_change(self, answer: Answer, turn: Turn) -> None:
        if self.policies.answer(answer, turn):
            self.signing.verdicts.judge_all(turn)

    def _confirm_clock(self, turn: Turn) -> None:
        """Apply the owner's confirmation of the clock without shortening any cooldown or freeze."""
        gained_ms = self.clocks.confirm(turn, by_peers=False)
        self.freezes.received.clock_set(gained_ms, turn)
        self.signing.verdicts.judge_all(turn)

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        self._watch_clocks(now)
        return Turn(
            now, entropy, self.head, self._message_signer, self.heads.lineage, self._apply, self._coordinators
        )

    def _watch_clocks(self, now: Now) -> None:
        """Wipe all nonces after a clock jump or a suspend, since the process's memory may have been cloned."""
        last, self._last = self._last or now, now
        jumped_ms = (now.wall_ms - now.monotonic_ms) - (last.wall_ms - last.monotonic_ms)
        if max(abs(jumped_ms), now.asleep_ms - last.asleep_ms) > MAX_CLOCK_JUMP_MS:
            self.signing.forget_nonces()
            self.drills.forget_nonces()
            self.vault.forget_channels()
            self._rest.disturb()
        self.judge.see_clock(now)
        self.catch_up.see_clock(now)

    def _end(self, turn: Turn) -> Step:
        """Finish handling an event: run every handler's timers, then return the records and messages produced."""
        self._rest.disturb()
        return self._step(turn)

    def _step(self, turn: Turn) -> Step:
        now = turn.now
        if self.judge.clock_in_doubt:  # spends signed under an untrusted clock are marked in the same commit
            self._rest.disturb()
        rest_due = self._rest.tick(self._wake_handlers, turn)
        wakes = [rest_due, *self.parts.tick(Pace.EARLY, turn)]
        if (due := self.signing.verdicts.tick(turn)) is not None:
            wakes.append(now.monotonic_ms + max(0, due - now.wall_ms))
        wakes += self.parts.tick(Pace.LATE, turn)
        is_urgent = self.channel_duties is not None and self.channel_duties.is_heartbeat_due()
        if is_urgent or self._hello_at_ms is None or self._hello_at_ms <= now.monotonic_ms:
            for coordinator in () if self._hello_at_ms is None else self._coordinators:  # `start` has greeted
                self._send_hello(coordinator, turn)
            if self.heads.speaks:
                self.beats.send(self.heads.deeds, turn, self.chain.tip)
            if self.channel_duties is not None:
                self.channel_duties.repeat(turn)
            self._hello_at_ms = now.monotonic_ms + HELLO_EVERY_MS
        for coordinator in self.catch_up.ready_to_ask():
            self._send_hello(coordinator, turn)
        self.heads.grow(turn.stored)
        self.head = turn.head
        step = turn.step(min(when for when in (*wakes, self._hello_at_ms) if when is not None))
        return self.members.sync.gate.withhold(step)

    def _wake_handlers(self, turn: Turn) -> tuple[int | None, ...]:
        if self.clocks.tick(turn):
            gained_ms = self.clocks.confirm(turn, by_peers=True)
            self.freezes.received.clock_vouched(gained_ms, turn)
            self.signing.verdicts.judge_all(turn)
        self.signing.verdicts.follow_clock(turn)
        self._drop_suspended_routers()
        if self.catch_up.tick(turn):
            self.signing.verdicts.judge_delayed(turn)
        self.freezes.tick(turn)
        self.heads.tick(turn)
        self.beats.tick(turn)
        if self.heads.moved():
            self.signing.on_rollback_status(turn)
        self.drills.tick(turn)
        if self.chain.tick(turn):
            self.signing.verdicts.judge_all(turn)
        self.clocks.keep(turn)
        self._holding.tick(turn)
        members_due = self.members.tick(turn)
        if not self.parts.failed:  # a feature may have rules for dealing
            self.dealing.tick(turn)
        refused = (key for key in self._serving_coordinators() if key in self.members.sync.gate.refused)
        if self._passer.tick(turn, [*self.routers, *refused]):
            self.signing.verdicts.judge_all(turn)
        self.settings.tick(self.judge.suspensions.keys, turn)
        self._lies.tick(turn)
        self.members.sync.send(turn)
        if self.policies.tick(turn):
            self.signing.verdicts.judge_all(turn)
        self.parts.load_needed(self.keygen.wallets)
        if (missing := self.parts.missing_text()) != self._told_missing:
            self._told_missing = missing
            turn.notify(Notice(NO_ID, "", f"{missing}, so {MISSING_ADVICE}", RESTART_NEEDED))
            self.signing.verdicts.judge_all(turn)
        parts_due = self.parts.tick(Pace.DUE, turn)
        return (
            self.policies.due(turn),
            self.clocks.due(),
            self.freezes.due(turn),
            self.heads.due(),
            members_due,
            *parts_due,
        )

    def _drop_suspended_routers(self) -> None:
        """Stop using a suspended coordinator at once. It could withhold the `Hello` at which that is checked too."""
        for coordinator in filter(self._is_rescue_only, self._coordinators):
            if coordinator in self.routers:
                self.routers.remove(coordinator)

    def _send_hello(self, coordinator: bytes, turn: Turn) -> None:
        query_id = self.catch_up.query_for(coordinator)
        turn.send(Kind.HELLO, coordinator, self._hello(turn), request_id=query_id, session_id=RELEASE_ID)

    def _hello(self, turn: Turn) -> Hello:
        return Hello(
            protocol=PROTOCOL_VERSION,
            schemes=SCHEMES,
            roster_digest=self._roster_digest,
            chain_height=turn.head.height,
            chain_head=turn.head.hash,
            clock_ms=turn.now.wall_ms,
            wallets=tuple(self.policies.state_of(plan) for plan in self.keygen.begun),
        )

    def _admit(self, sender: bytes, message: bytes, signature: bytes, turn: Turn) -> None:
        """Raise NotAdmitted unless a coordinator has greeted with this release. Channel members check none."""
        if sender not in self._coordinators:
            return
        try:
            self.members.sync.admit(sender, message, signature, turn)
        except NotAdmitted:
            if sender in self.routers:
                self.routers.remove(sender)
            raise

    def handle(self, sender: bytes, message: bytes, signature: bytes, turn: Turn) -> None:
        """Verify a message and pass it to its handler. Raises BadMessage if it is invalid."""
        if sender not in self._coordinators:
            if self.fellows is not None and self.fellows.is_node(sender):
                return self._hear_fellow(self.fellows, sender, message, signature, turn)
            raise BadMessage("letter-stranger", "a node accepts messages only from its coordinators")
        opened = open_message(message, signature, sender)
        if "coordinator" not in KINDS[opened.header.kind].senders:
            raise BadMessage("letter-role", f"a coordinator may not send a {opened.header.kind.name}")
        if isinstance(opened.body, Hello):
            self.beats.clocks.receive(sender, opened.body.clock_ms, turn.now)
        self._verifier.check(opened.header, turn.now.wall_ms)
        if isinstance(opened.body, Hello) and opened.header.request_id == GREET_BACK:
            self._send_hello(sender, turn)  # it reads nothing before that
            self._passer.restarted(sender)
            return None
        self.board_sync.heard(opened.header, turn.now.monotonic_ms)
        self.members.sync.heard(opened.header, turn.now.monotonic_ms)
        if isinstance(opened.body, Hello) and sender in self.routers:
            self.routers.remove(sender)  # `_greeted` adds it again, unless it is refused
        if self._is_rescue_only(sender):
            self._rescues.check(opened)
        else:
            self._holding.heard(opened, turn)
            self.catch_up.heard(opened.header, turn.now.monotonic_ms)
        self.beats.note_coordinator_contact(turn)
        return self._dispatch(opened, turn)

    def _hear_freeze(self, message: Message, turn: Turn) -> None:
        """Take a freeze through a coordinator of another release, which still counts as switched off."""
        if "coordinator" not in KINDS[message.header.kind].senders:
            raise BadMessage("letter-role", f"a coordinator may not send a {message.header.kind.name}")
        self._verifier.check(message.header, turn.now.wall_ms, is_ordered=False)
        if self._is_rescue_only(message.header.sender):
            self._rescues.check(message)
        self._dispatch(message, turn)

    def _hear_fellow(
        self, fellows: FellowMessages, sender: bytes, message: bytes, signature: bytes, turn: Turn
    ) -> None:
        if fellows.admits(sender, len(message), turn.now.monotonic_ms):
            opened = open_message(message, signature, sender)
            self._verifier.check(opened.header, turn.now.wall_ms)
            self._rest.disturb()
            fellows.receive(opened, turn)

    def _dispatch(self, message: Message, turn: Turn) -> None:
        kind = message.header.kind
        if kind not in SIGNING and kind not in self.parts.quiet:
            self._rest.disturb()
        if (receive := self.parts.receivers.get(kind)) is not None:
            receive(message, turn)
        elif kind not in OPTIONAL_KINDS:
            raise BadMessage("letter-kind", f"a node does not accept {kind.name} messages")
