"""What the machines of clients and people share: one coordinator at a time, and whatever it does not answer again.

A device dials all coordinators of its roster and trusts none. It hears letters, lets its own part make sense of them,
asks again at intervals, and turns to the next coordinator when one is silent, stalls or says what cannot be.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from typing import ClassVar, TypedDict, Unpack

from msgspec.structs import replace

from cluster.devices.failover import Turning
from cluster.errors import one_line
from cluster.machine.clocks_apart import Apart, OtherClocks, apart
from cluster.machine.step import Now, Outgoing, Step
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Identity, Message, MessageSigner, MessageVerifier, open_message
from cluster.messages.kinds import NO_ID, PROTOCOL_VERSION, Hello, Kind, StatusQuery
from cluster.records.log import Body, Head
from cluster.roster.roster import Roster
from cluster.wallets.scheme_table import SCHEMES

REPEAT_MS = 2_000
"""How long to wait for an answer before asking again."""


class Enrolled(TypedDict):
    """Who a device is, and whom it dials: identity keys of coordinators, the first of which it speaks to."""

    roster: Roster
    roster_digest: bytes
    identity: Identity
    boot_id: bytes
    coordinators: Sequence[bytes]


class Device(ABC):
    """A pure machine that dials in; what it asks for, and what it makes of the answers, is for the subclass to say."""

    FALSEHOODS: ClassVar[frozenset[str]] = frozenset()
    """The codes of what no honest coordinator says: a device that hears one turns to another."""

    def __init__(self, **enrolled: Unpack[Enrolled]) -> None:
        self.roster = enrolled["roster"]
        self.trouble = ""
        self._clocks = OtherClocks()
        self._roster_digest = enrolled["roster_digest"]
        self._turning = Turning(enrolled["coordinators"])
        self._message_signer = MessageSigner(
            enrolled["identity"], self.roster.cluster_id, enrolled["boot_id"]
        )
        self._verifier = MessageVerifier.of(self.roster.cluster_id, self._message_signer.public)
        self._said_at_ms: int | None = None

    @property
    def coordinator(self) -> bytes:
        """The coordinator (identity key) to which it speaks now."""
        return self._turning.current

    def start(self, now: Now, entropy: bytes) -> Step:
        """Say Hello, and ask what there is to ask."""
        turn = self._turn(now, entropy)
        self._greet(turn)
        return self._end(turn)

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """A letter arrived; one that proves nothing changes nothing, and `trouble` says what was wrong with it."""
        turn = self._turn(now, entropy)
        try:
            if sender not in self._turning.all:
                raise BadMessage("letter-stranger", "a device listens only to its coordinators")
            opened = open_message(message, signature, sender)
            if isinstance(opened.body, Hello):
                self._clocks.receive(sender, opened.body.clock_ms, now)
            self._verifier.check(opened.header, now.wall_ms)
            self._handle(opened, turn)
            self._turning.heard(sender, now.monotonic_ms)
        except BadMessage as bad:
            self.trouble = one_line(str(bad))
            if bad.code in self.FALSEHOODS:
                self._turning.doubt(sender)
        return self._end(turn)

    def clocks_apart(self, now: Now) -> Apart:
        """Whose clock is wrong, if any."""
        return apart({self.roster.name_of(who): ms for who, ms in self.clocks_ahead_ms(now).items()})

    def clocks_ahead_ms(self, now: Now) -> dict[bytes, int]:
        """How far the clocks of others are ahead of this one."""
        return self._clocks.ahead_ms(now)

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Ask again about whatever has not come, and say again what was not taken."""
        return self._end(self._turn(now, entropy))

    # For the subclass.

    @abstractmethod
    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        """Let a record that is being written change what outlives a restart; nothing else changes it."""

    @abstractmethod
    def _handle(self, message: Message, turn: Turn) -> None:
        """Take a coordinator's letter into account; BadMessage when it proves nothing."""

    @abstractmethod
    def _repeat(self, turn: Turn) -> Iterable[Outgoing]:
        """Ask for what is missing; returns the very letters that are to go out again."""

    @abstractmethod
    def _turned(self) -> None:
        """Another coordinator is spoken to from here on: what this one has not heard must be said anew."""

    def _stalls(self) -> bool:
        """Whether something is open for which another coordinator may do more."""
        return False

    # Shared.

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        return Turn(now, entropy, Head(), self._message_signer, apply=self._apply)

    def _greet(self, turn: Turn) -> None:
        hello = Hello(PROTOCOL_VERSION, SCHEMES, self._roster_digest, 0, NO_ID, turn.now.wall_ms, ())
        turn.send(Kind.HELLO, self.coordinator, hello)

    def _turn_away(self, turn: Turn) -> None:
        self._greet(turn)
        self._said_at_ms = None
        self._turned()

    def _said(self, turn: Turn) -> Step:
        """The step in which something new is said: nothing is repeated for a while."""
        self._said_at_ms = turn.now.monotonic_ms
        return turn.step(turn.now.monotonic_ms + REPEAT_MS)

    def _end(self, turn: Turn) -> Step:
        now_ms = turn.now.monotonic_ms
        if self._turning.turns(now_ms, stalls=self._stalls()):
            self._turn_away(turn)
        again: tuple[Outgoing, ...] = ()
        if self._said_at_ms is None or now_ms - self._said_at_ms >= REPEAT_MS:
            self._said_at_ms = now_ms
            again = tuple(self._repeat(turn))
        step = turn.step(now_ms + REPEAT_MS)
        return replace(step, send=(*step.send, *again))

    @staticmethod
    def _query(
        want: str, turn: Turn, coordinator: bytes, *, wallet_id: bytes = NO_ID, request_id: bytes = NO_ID
    ) -> None:
        turn.send(
            Kind.STATUS_QUERY, coordinator, StatusQuery(want), wallet_id=wallet_id, request_id=request_id
        )
