"""The base of the client and approver state machines: message checks, retries and coordinator failover.

A device connects to all coordinators in its roster and trusts none. It passes verified messages to its
subclass, retries at intervals, and fails over when the current coordinator is silent, stalls or provably lies.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from typing import ClassVar, NotRequired, TypedDict, Unpack

from msgspec.structs import replace

from cluster.devices.failover import Failover
from cluster.devices.greetings import Greetings
from cluster.errors import one_line
from cluster.protocol.board.board import Board
from cluster.protocol.board.receipts import lacks_receipts
from cluster.protocol.board.sync import BoardSync
from cluster.protocol.board.table import RECEIPTED
from cluster.protocol.machine.clock_skew import ClockSkew, PeerClocks, diagnose_skew
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.machine.release_gate import NotAdmitted
from cluster.protocol.machine.step import Now, Outgoing, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import (
    IDEMPOTENT,
    BadMessage,
    Identity,
    Message,
    MessageSigner,
    MessageVerifier,
    open_message,
)
from cluster.protocol.messages.hello import RELEASE_ID
from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Hello, Kind, StatusQuery
from cluster.protocol.records.log import Body, Head, Record
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.scheme_table import SCHEMES

REPEAT_MS = 2_000
"""How long to wait for a reply before retrying."""

AWAY_MS = 3 * REPEAT_MS
"""A coordinator that is heard again after a silence of this length counts as reconnected."""


class Enrolled(TypedDict):
    """The constructor arguments of a client or approver: its identity and its cluster's roster.

    `coordinators` lists the coordinators' identity keys in the order in which they are tried. `roster_store` holds the
    roster changes in the device's records. Without it, the device learns them again.
    `records` are those in which it finds its board.
    """

    roster: Roster
    roster_digest: bytes
    identity: Identity
    boot_id: bytes
    coordinators: Sequence[bytes]
    records: Iterable[Record]
    roster_store: NotRequired[RosterStore]


class Device(ABC):
    """A state machine without I/O that talks to coordinators. Subclasses define the requests and handle the replies."""

    FAILOVER_CODES: ClassVar[frozenset[str]] = frozenset()
    """The BadMessage codes that no honest coordinator causes. Any of them triggers a failover."""

    def __init__(self, **enrolled: Unpack[Enrolled]) -> None:
        self.roster = self._started_with = enrolled["roster"]
        self.trouble = ""
        self._clocks = PeerClocks()
        self._roster_digest = enrolled["roster_digest"]
        self._turning = Failover(enrolled["coordinators"])
        self._message_signer = MessageSigner(
            enrolled["identity"], self.roster.cluster_id, enrolled["boot_id"]
        )
        self._verifier = MessageVerifier.of(self.roster.cluster_id, self._message_signer.public)
        self._said_at_ms: int | None = None
        self._postponed_at_ms: int | None = None
        self._heard_at_ms: dict[bytes, int] = {}
        me = self._message_signer.public
        self.roster_store = enrolled.get("roster_store") or RosterStore(self.roster.first, me)
        is_approver = self.roster.person(me) is not None
        # A coordinator says nothing while an approver reads a change and answers the prompts.
        self.members = MemberSync(
            self.roster_store, with_statements=lambda coordinator: is_approver, peers_only_reply=is_approver
        )
        self.board = Board.of(enrolled["records"], me, lambda: self.roster)
        self.board_sync = BoardSync(self.board, enrolled["boot_id"], self.members.gate.admitted.__contains__)
        self._board_pause = Backoff()
        self.board.watch(RECEIPTED, lambda stored, turn: self._board_pause.reset())
        self._greetings = Greetings(self.members.gate)

    @property
    def next_roster(self) -> Roster | None:
        """The newer roster that this device has stored, or None.

        The device obeys it at once, but reaches its coordinators only once it has been rebuilt.
        """
        return None if self.roster is self._started_with or self.roster == self._started_with else self.roster

    @property
    def coordinator(self) -> bytes:
        """The identity key of the current coordinator."""
        return self._turning.current

    def has_greeted(self, coordinator: bytes) -> bool:
        """Return True if a coordinator has named its release since it started."""
        return self._greetings.has_greeted(coordinator)

    def postpone_failover(self, now: Now) -> None:
        """Start again to measure how long the current coordinator is silent, since no connection is up yet."""
        self._turning.turn_to(self.coordinator, now.monotonic_ms)

    def start(self, now: Now, entropy: bytes) -> Step:
        """Send `Hello` and any pending queries."""
        turn = self._turn(now, entropy)
        self._greet_all(turn)
        return self._end(turn)

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """Handle an incoming message. An invalid one is ignored, and the reason is stored in `trouble`."""
        return self.members.gate.deliver(self._receive_one, sender, message, signature, now, entropy)

    def _receive_one(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        turn = self._turn(now, entropy)
        try:
            if sender not in self._turning.all:
                raise BadMessage("letter-stranger", "the sender is not one of this device's coordinators")
            if self.members.gate.is_freeze_only(sender, message):
                opened = open_message(message, signature, sender)
                self._verifier.check(opened.header, now.wall_ms, is_ordered=False)
                self._hear_freeze(opened)
                return self._end(turn)
            is_new = sender not in self.members.gate.admitted or sender not in self._heard_at_ms
            self.members.admit(sender, message, signature, turn)
            opened = open_message(message, signature, sender)
            if isinstance(opened.body, Hello):
                self._clocks.receive(sender, opened.body.clock_ms, now)
            self._verifier.check(opened.header, now.wall_ms)
            has_restarted = self._greetings.heard(opened.header)
            if has_restarted:
                self._greet(turn, sender)
            if is_new or has_restarted:
                self._said_at_ms = None  # to resend at once what was withheld or dropped
            if (
                is_new
                or has_restarted
                or now.monotonic_ms - self._heard_at_ms.get(sender, -AWAY_MS) >= AWAY_MS
            ):
                self._reconnected()
            self._heard_at_ms[sender] = now.monotonic_ms
            self.members.heard(opened.header, now.monotonic_ms)
            self.board_sync.heard(opened.header, now.monotonic_ms)
            self._dispatch(opened, turn)
            self._turning.heard(sender, now.monotonic_ms)
        except NotAdmitted:
            if sender in self.members.gate.refused:
                self.trouble = self.members.gate.text(sender)
            else:
                self._greet(turn, sender)
        except BadMessage as bad:
            self.trouble = one_line(str(bad))
            if bad.code in self.FAILOVER_CODES:
                self._turning.doubt(sender)
        return self._end(turn)

    def _dispatch(self, message: Message, turn: Turn) -> None:
        if message.header.kind is Kind.BOARD:
            self.board_sync.receive(message, turn)
        elif message.header.kind is Kind.MEMBERS:
            self.members.carry(message, turn)
        else:
            self._handle(message, turn)

    @property
    def has_proposals(self) -> bool:
        """True once the current coordinator has sent every statement that this device reads, also proposals."""
        return self.board_sync.has_sent_all(self.coordinator)

    @property
    def greeters(self) -> set[bytes]:
        """The coordinators that have greeted."""
        return set(self._greetings.boot_ids())

    def clocks_apart(self, now: Now) -> ClockSkew:
        """Compare this device's clock with those of its peers, and return which clocks, if any, are wrong."""
        return diagnose_skew({self.roster.name_of(who): ms for who, ms in self.clocks_ahead_ms(now).items()})

    def clocks_ahead_ms(self, now: Now) -> dict[bytes, int]:
        """Return how far each coordinator's clock is ahead of this one, by identity key."""
        return self._clocks.ahead_ms(now)

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Retry unanswered queries and unacknowledged messages, and fail over if that is due."""
        return self._end(self._turn(now, entropy))

    def repeat_now(self, now: Now, entropy: bytes) -> Step:
        """Act as `tick`, without the pause. This sends what was withheld before a greeting that has since come."""
        self._said_at_ms = None
        return self.tick(now, entropy)

    # Hooks for subclasses.

    @abstractmethod
    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        """Apply a new log record to the device's state. This is the only way in which persistent state may change."""

    @abstractmethod
    def _follow_shares(self) -> None:
        """Give the device's wallets the members and thresholds that they have in its roster."""

    @abstractmethod
    def _handle(self, message: Message, turn: Turn) -> None:
        """Handle a coordinator's message. Raise BadMessage if it is invalid."""

    @abstractmethod
    def _repeat(self, turn: Turn) -> Iterable[Outgoing]:
        """Ask the coordinator again for missing data. Return the unacknowledged signed messages, to be resent."""

    @abstractmethod
    def _turned(self) -> None:
        """Prepare to resend whatever the new coordinator has not received. Called after a failover."""

    @abstractmethod
    def _reconnected(self) -> None:
        """End the pauses before repeats, because a coordinator has returned or another one is used."""

    def _hear_freeze(self, message: Message) -> None:
        """Handle a verified message about a freeze from a coordinator of another release."""
        raise BadMessage("letter-kind", f"this device does not accept {message.header.kind.name} messages")

    def _resend(self, turn: Turn) -> Iterable[Outgoing]:
        """Like `_repeat`, for the messages that a window now allows. Called after every event."""
        return ()

    def _stalls(self) -> bool:
        """Return True if work is pending that another coordinator might complete."""
        return False

    # Shared helpers.

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        return Turn(now, entropy, Head(), self._message_signer, apply=self._apply_everywhere)

    def _apply_everywhere(self, entry: Body, wallet_id: bytes) -> None:
        self.board.apply(entry)
        self.roster_store.apply(entry)
        if self.roster_store.history.links:
            self.roster = self.roster_store.roster
        self._apply(entry, wallet_id)
        if self.roster.shares:
            self._follow_shares()

    def _greet(self, turn: Turn, coordinator: bytes | None = None) -> None:
        hello = Hello(PROTOCOL_VERSION, SCHEMES, self._roster_digest, 0, NO_ID, turn.now.wall_ms, ())
        turn.send(Kind.HELLO, coordinator or self.coordinator, hello, session_id=RELEASE_ID)

    def _greet_all(self, turn: Turn) -> None:
        for coordinator in self._turning.all:
            self._greet(turn, coordinator)

    def _turn_away(self, turn: Turn) -> None:
        self._greet(turn)
        self._said_at_ms = None
        self._turned()
        self._reconnected()

    def _said(self, turn: Turn) -> Step:
        """Finish handling an event: restart the retry timer, and return the records to store and messages to send."""
        now_ms = turn.now.monotonic_ms
        if self._postponed_at_ms is None:
            self._postponed_at_ms = now_ms
        if now_ms - self._postponed_at_ms <= REPEAT_MS:  # or a stream of new requests would stop all repeats
            self._said_at_ms = now_ms
        return self._for_admitted(self._step(turn, now_ms + REPEAT_MS))

    def _step(self, turn: Turn, wake_at_ms: int) -> Step:
        board_due_ms = self.board_sync.tick(turn)
        return turn.step(wake_at_ms if board_due_ms is None else min(wake_at_ms, board_due_ms))

    def _greet_for_board(self, turn: Turn) -> None:
        """Greet again while a coordinator may lack a statement, since it says nothing of its start or restore."""
        if not self.board.count or not self._board_pause.is_due(turn.now.monotonic_ms):
            return
        self._board_pause.sent(turn.now.monotonic_ms)
        is_unconfirmed = lacks_receipts(self.board, turn.now)
        for coordinator in self._turning.all:
            if is_unconfirmed or not self.board_sync.is_linked(coordinator):
                self._greet(turn, coordinator)

    def _for_admitted(self, step: Step) -> Step:
        """Withhold requests and approvals until a coordinator has greeted. They are then resent at once."""
        return self.members.gate.withhold(step, until_greeted=IDEMPOTENT)

    def _end(self, turn: Turn) -> Step:
        now_ms = turn.now.monotonic_ms
        if self._turning.turns(now_ms, stalls=self._stalls()):
            self._turn_away(turn)
        self.members.send(turn)
        again: tuple[Outgoing, ...] = ()
        if self._said_at_ms is None or now_ms - self._said_at_ms >= REPEAT_MS:
            self._said_at_ms = now_ms
            self._postponed_at_ms = None
            again = tuple(self._repeat(turn))
            for coordinator in self.members.gate.refused:  # to learn of its upgrade
                self._greet(turn, coordinator)
            self._greet_for_board(turn)
        again += tuple(self._resend(turn))
        step = self._step(turn, self._said_at_ms + REPEAT_MS)
        return self._for_admitted(replace(step, send=(*step.send, *again)))

    @staticmethod
    def _query(
        want: str, turn: Turn, coordinator: bytes, *, wallet_id: bytes = NO_ID, request_id: bytes = NO_ID
    ) -> None:
        turn.send(
            Kind.STATUS_QUERY, coordinator, StatusQuery(want), wallet_id=wallet_id, request_id=request_id
        )
