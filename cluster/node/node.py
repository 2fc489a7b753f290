"""A node: holds one share, reads every transaction itself, judges it by its own policy, and only then signs.

A pure machine with three doors: `receive` for letters, `answer` for its owner, `tick` for time. Each returns one
Step, whose records are on disk before any of its letters leaves.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.judge.chain_news import ChainNews
from cluster.judge.profiles import Texts
from cluster.judge.shadow import Drafting
from cluster.machine.complaints import proof_in
from cluster.machine.rest import SIGNING
from cluster.machine.step import Now, Question, Step
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, open_message
from cluster.messages.kinds import KINDS, PROTOCOL_VERSION, Beats, HeldAsk, Hello, Kind
from cluster.messages.offline import BundleAsk, BundleTold, Reserve
from cluster.node.granting import heed_grant
from cluster.node.handlers import Handlers
from cluster.node.owner_commands import (
    AddressesUsed,
    ClockConfirmed,
    CopyShown,
    Freeze,
    GrantEnded,
    GrantGiven,
    NothingToAnswer,
    OwnerSays,
    PolicyProposed,
    QuarantineEnded,
    Thaw,
)
from cluster.node.plans import Plan
from cluster.node.ticket import Ticket
from cluster.records.clocks import BootRecord, ClockRecord
from cluster.records.log import NO_WALLET
from cluster.records.standing import snapshot_of
from cluster.wallets.scheme_table import SCHEMES

HELLO_EVERY_MS = 5_000
"""How often a node says that it is there."""

MAX_CLOCK_JUMP_MS = 5_000
"""A larger jump of the wall clock against the monotonic one drops every nonce in memory."""


class Node(Handlers):
    """One node of one cluster, over the records of its earlier runs."""

    def start(self, now: Now, entropy: bytes) -> Step:
        """The first step after a start: remember it, say Hello, put what still waits for the owner."""
        turn = self._turn(now, entropy)
        turn.store(BootRecord(now.wall_ms, self._message_signer.boot_id))
        self.heads.start(turn)
        self.signing.resume(turn)
        for question in self.questions(now):
            turn.ask(question)
        return self._end(turn)

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """A letter arrived from the holder of an identity key; whatever is wrong with it is a complaint."""
        turn = self._turn(now, entropy)
        try:
            self.handle(sender, message, signature, turn)
        except BadMessage as bad:
            self.complaints.add(sender, bad.code, turn, proof_in(sender, message, signature, bad.code))
        return self._step(turn)

    def answer(self, answer: OwnerSays, now: Now, entropy: bytes) -> Step:
        """The owner speaks. Raises NothingToAnswer, with nothing changed, when there is nothing to answer."""
        turn = self._turn(now, entropy)
        try:
            if isinstance(answer, CopyShown):
                self.keygen.confirm_copy(answer.wallet_id, answer.acknowledgement, turn)
            elif isinstance(answer, PolicyProposed):
                texts = Texts(answer.text, answer.base, answer.payees)
                if self.policies.propose(texts, answer.wallet_id, turn):
                    self.signing.verdicts.judge_all(turn)
            elif isinstance(answer, ClockConfirmed):
                self._receive_of_clock(turn)
            elif isinstance(answer, QuarantineEnded):
                self.heads.end(answer.peer, turn)
            elif isinstance(answer, Freeze | Thaw):
                self.freezes.send(answer, turn)
                self.signing.verdicts.judge_all(turn)
            elif isinstance(answer, GrantGiven | GrantEnded):
                heed_grant(answer, self._judge.grants, self.keygen, turn)
                self.signing.verdicts.judge_all(turn)
            elif isinstance(answer, Drafting | AddressesUsed):
                self._store(answer, turn)
            elif self.policies.knows(answer.subject):
                self.policies.answer(answer.subject, answer.yes, turn)
            elif answer.subject in self.keygen.plans:
                self.keygen.answer(answer.subject, answer.yes, turn)
            elif answer.subject in self.signing.tickets.whole:
                self.signing.verdicts.answer(answer, turn)
            elif (ended := self.signing.tickets.trace(answer.subject)) is not None:
                raise ValueError(f"the request is {ended.state}: there is nothing left to answer")
            else:
                raise ValueError("nothing of that id is known here")
        except ValueError as error:
            raise NothingToAnswer(str(error)) from None
        return self._end(turn)

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Time has passed: renew, expire, say Hello."""
        return self._end(self._turn(now, entropy))

    def receive_chain(self, news: ChainNews, now: Now, entropy: bytes) -> Step:
        """The node's own source tells of the chain of blocks: what is open is judged by that."""
        turn = self._turn(now, entropy)
        self.chain.receive(news, turn)
        self.signing.verdicts.judge_all(turn, quietly=True)
        return self._end(turn)

    def copied(self, now: Now, entropy: bytes) -> Step:
        """The machine that this runs on is a copy, or was put back: no nonce of before may be used."""
        turn = self._turn(now, entropy)
        self.signing.copied(turn)
        self.drills.forget_nonces()
        return self._end(turn)

    def heed_vault(self, now: Now, entropy: bytes) -> Step:
        """The owner took the share back: its nonces are gone, and what is open is judged by that."""
        turn = self._turn(now, entropy)
        self.signing.forget_nonces()
        self.drills.forget_nonces()
        self.signing.verdicts.judge_all(turn)
        return self._end(turn)

    def snapshot(self, now: Now, entropy: bytes) -> Step:
        """Put away what has ended, so that neither memory nor the next start grows with it (`cluster.records`)."""
        turn, tickets = self._turn(now, entropy), self.signing.tickets
        tickets.choose(now.wall_ms)
        ended, deeds, booked = tickets.counts_away(), self.heads.deeds, self._judge.choose(now)
        turn.store(
            snapshot_of(
                self._chain.standing(),
                turn.head,
                self._needs,
                at_ms=now.wall_ms,
                deeds=deeds,
                ended=ended,
                booked=booked,
            )
        )
        # The newest time on record may have been that of a signature.
        turn.store(ClockRecord(now.wall_ms, self._judge.budget_time(now)))
        # Nothing is judged in this step: what was put away is found only once the snapshot is on the disk.
        self.heads.grow(turn.stored)
        self.head = turn.head
        return turn.step(now.monotonic_ms)

    def damaged(self, what: str, now: Now, entropy: bytes) -> Step:
        """Its records were found altered, `what` says where: nothing is signed until the owner has dealt with it."""
        turn = self._turn(now, entropy)
        self.heads.damaged(what, turn)
        return self._end(turn)

    def carry(self, ask: BundleAsk, now: Now, entropy: bytes) -> Step:
        """The owner asks for a bundle, or hands in an offline node's answer; `courier` hears what comes of it."""
        return self.visited(lambda turn: self.courier.ask(ask, turn.coordinators, turn), now, entropy)

    def visited(self, act: Callable[[Turn], None], now: Now, entropy: bytes) -> Step:
        """One step of a visit to this node (`cluster.offline`); no letter on the wire leads here."""
        turn = self._turn(now, entropy)
        act(turn)
        return self._end(turn)

    def questions(self, now: Now) -> tuple[Question, ...]:
        """Everything that waits for the owner."""
        return (
            *self.keygen.questions(now.wall_ms),
            *self.signing.verdicts.questions(now.wall_ms),
            *self.policies.questions(now.wall_ms),
        )

    def plan(self, subject: bytes) -> Plan | None:
        """The proposed wallet of this id, if there is one."""
        return self.keygen.plans.get(subject)

    def ticket(self, subject: bytes) -> Ticket | None:
        """The request of this id, if there is one that is kept whole."""
        return self.signing.tickets.whole.get(subject)

    # Inside.

    def _store(self, said: Drafting | AddressesUsed, turn: Turn) -> None:
        """Put a draft in the shadow of the policy, or end that; or count addresses as used. Nothing decided changes."""
        if isinstance(said, AddressesUsed):
            self._holding.send_used(said, turn)
            return
        if said.wallet_id != NO_WALLET and said.wallet_id not in self.keygen.wallets:
            raise ValueError("no such wallet exists here")
        if said.text:
            texts = Texts(said.text, said.base, said.payees)
            self._judge.profiles.weigh(texts, said.wallet_id)
            said = Drafting(said.text, said.base, said.wallet_id, self._judge.profiles.lists_of(texts))
        turn.store(said.entry(turn.now.wall_ms), said.wallet_id)

    def _receive_of_clock(self, turn: Turn) -> None:
        """The owner's word sets the clock, and shortens no cooldown and no freeze."""
        gained_ms = self._clocks.confirm(turn, by_peers=False)
        self.policies.own.clock_set(gained_ms, turn)
        self.freezes.clock_set(gained_ms, turn)
        self.signing.verdicts.judge_all(turn)

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        self._watch_clocks(now)
        return Turn(
            now, entropy, self.head, self._message_signer, self.heads.lineage, self._apply, self._coordinators
        )

    def _watch_clocks(self, now: Now) -> None:
        """A jump between the clocks may mean that this memory was copied or slept: its nonces must not live on."""
        last, self._last = self._last or now, now
        jumped_ms = (now.wall_ms - now.monotonic_ms) - (last.wall_ms - last.monotonic_ms)
        if max(abs(jumped_ms), now.asleep_ms - last.asleep_ms) > MAX_CLOCK_JUMP_MS:
            self.signing.forget_nonces()
            self.drills.forget_nonces()
            self._rest.disturb()
        self._judge.see_clock(now)

    def _end(self, turn: Turn) -> Step:
        """The end of an event that may concern every desk."""
        self._rest.disturb()
        return self._step(turn)

    def _step(self, turn: Turn) -> Step:
        now = turn.now
        if self._judge.clock_in_doubt:  # what is signed in doubt is marked so in the same commit
            self._rest.disturb()
        rest_due = self._rest.tick(self._wake_handlers, turn)
        due = self.signing.verdicts.tick(turn)
        wakes = [rest_due, None if due is None else now.monotonic_ms + max(0, due - now.wall_ms)]
        if self._hello_at_ms is None or self._hello_at_ms <= now.monotonic_ms:
            for coordinator in self._coordinators:
                turn.send(Kind.HELLO, coordinator, self._hello(turn))
            if self.heads.speaks:
                self.beats.send(self.heads.deeds, turn, self.chain.tip)
            self._hello_at_ms = now.monotonic_ms + HELLO_EVERY_MS
        self.heads.grow(turn.stored)
        self.head = turn.head
        return turn.step(min(when for when in (*wakes, self._hello_at_ms) if when is not None))

    def _wake_handlers(self, turn: Turn) -> tuple[int | None, ...]:
        if self._clocks.tick(turn):
            gained_ms = self._clocks.confirm(turn, by_peers=True)
            self.policies.own.clock_vouched(gained_ms, turn)
            self.freezes.clock_vouched(gained_ms, turn)
            self.signing.verdicts.judge_all(turn)
        self.freezes.tick(turn)
        self.heads.tick(turn)
        self.beats.tick(turn)
        if self.heads.moved():
            self.signing.heed_head(turn)
        self.drills.tick(turn)
        if self.chain.tick(turn):
            self.signing.verdicts.judge_all(turn)
        self._clocks.keep(turn)
        self._holding.tick(turn)
        if self.policies.tick(turn):
            self.signing.verdicts.judge_all(turn)
        return self.policies.due(turn), self._clocks.due(), self.freezes.due(turn), self.heads.due()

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

    def handle(self, sender: bytes, message: bytes, signature: bytes, turn: Turn) -> None:
        """Take a coordinator's letter, from the wire or out of a bundle; BadMessage says what is wrong with it."""
        if sender not in self._coordinators:
            raise BadMessage("letter-stranger", "a node listens only to its coordinators")
        opened = open_message(message, signature, sender)
        if "coordinator" not in KINDS[opened.header.kind].senders:
            raise BadMessage("letter-role", f"a coordinator may not send a {opened.header.kind.name}")
        if isinstance(opened.body, Hello):
            self.beats.clocks.receive(sender, opened.body.clock_ms, turn.now)
        self._verifier.check(opened.header, turn.now.wall_ms)
        if sender in self._rescuers:
            self._rescues.check(opened)
        else:
            self._holding.heard(opened, turn)
        self.beats.heard_coordinator(turn)
        self._handle(opened, turn)

    def _handle(self, message: Message, turn: Turn) -> None:
        kind = message.header.kind
        if kind not in SIGNING:
            self._rest.disturb()
        if isinstance(message.body, Hello):
            if message.body.protocol != PROTOCOL_VERSION or message.body.schemes != SCHEMES:
                raise BadMessage("version-mismatch", "the coordinator speaks other versions")
            self.policies.greeted(message, turn)
        elif kind in self._handlers:
            self._handlers[kind].receive(message, turn)
        elif kind is Kind.FREEZE_RELAY:
            if self.freezes.receive(message, turn):
                self.signing.verdicts.judge_all(turn)
        elif isinstance(message.body, HeldAsk):
            self._holding.asked(message, message.body, turn)
        elif isinstance(message.body, Beats):
            self.beats.receive(message.body, turn)
        elif isinstance(message.body, Reserve):
            self._reserving.receive(message, message.body, turn)
        elif isinstance(message.body, BundleTold):
            self.courier.receive(message, message.body)
        elif (
            kind is not Kind.PROPOSE
            or self.signing.has_end(message)
            or not self.chain.puts_off(message, turn)
        ):
            self.signing.receive(message, turn)
