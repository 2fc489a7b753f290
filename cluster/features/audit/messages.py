"""The messages that an audit uses as evidence, deduplicated, parsed and with their signatures verified."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from cluster.protocol.messages.codec import BadMessage, Message, encode, header_of, open_inner
from cluster.protocol.messages.kinds import (
    Beats,
    Heartbeat,
    Hello,
    Kind,
    Order,
    SignedMessage,
    Status,
    Verdict,
)
from cluster.protocol.messages.transcripts import Frame
from cluster.protocol.roster.roster import Roster, digest

WANTED = frozenset(
    {
        Kind.HELLO,
        Kind.HEARTBEAT,
        Kind.BEATS,
        Kind.VERDICT,
        Kind.ORDER,
        Kind.PARTIAL_SIGNATURES,
        Kind.STATUS,
        Kind.FINAL,
        Kind.PARTLY_SIGNED,
        Kind.KEYGEN_FINAL,
        Kind.DRILL_ORDER,
        Kind.DRILL_PSIGS,
    }
)
"""The message kinds that an audit parses. The others add no evidence."""

_OF_A_CHAIN = frozenset({Kind.HEARTBEAT, Kind.VERDICT, Kind.PARTIAL_SIGNATURES, Kind.DRILL_PSIGS})
"""Message kinds that a node sends only when running with its record log, and never as a rescue coordinator."""


@dataclass(frozen=True, slots=True)
class Spoken:
    """A verified message, and the file and position at which it was first found."""

    letter: Message
    where: str


@dataclass(frozen=True, slots=True)
class Stated:
    """A machine's signed statement of how many records its log held, and of the newest record's hash."""

    sender: bytes
    hash: bytes
    height: int
    where: str
    letter: Message

    @property
    def lineage(self) -> int:
        """The lineage of the sender's log. A coordinator has only one."""
        body = self.letter.body
        return body.lineage if isinstance(body, Heartbeat | Verdict) else 0


@dataclass(slots=True)
class Messages:
    """The signature-checked messages that an audit uses as evidence, indexed by kind.

    `orders` holds the coordinators' instructions to sign, keyed by the digest that the nodes' records cite.
    `clocks_ms` holds, by sender and boot id, the latest clock reading that was signed at each log height.
    """

    roster: Roster
    spoken: dict[Kind, list[Spoken]] = field(default_factory=dict)
    orders: dict[bytes, tuple[Order, Spoken]] = field(default_factory=dict)
    heads: list[Stated] = field(default_factory=list)
    boots: dict[bytes, set[bytes]] = field(default_factory=dict)
    boot_messages: dict[tuple[bytes, bytes], str] = field(default_factory=dict)
    clocks_ms: dict[tuple[bytes, bytes], dict[int, int]] = field(default_factory=dict)
    frames: int = 0
    worthless: int = 0
    _seen: set[tuple[bytes, bytes]] = field(default_factory=set)

    def receive(self, file: str, frames: Iterable[Frame]) -> None:
        """Add all the frames of a transcript."""
        for number, frame in enumerate(frames):
            self.frames += 1
            self.take(SignedMessage(frame.letter, frame.signature), f"{file} frame {number}")

    def take(self, signed: SignedMessage, where: str) -> None:
        """Verify and add a message, skipping duplicates and irrelevant kinds. Count invalid ones in `worthless`."""
        key = (signed.letter, signed.signature)
        if key in self._seen:
            return
        self._seen.add(key)
        try:
            header = header_of(signed.letter)
            if header.kind not in WANTED:
                return
            if header.cluster_id != self.roster.cluster_id or not self.roster.standing(header.sender).may_act:
                raise BadMessage("letter-stranger", "the sender or cluster id is not in this roster")
            message = open_inner(signed, header.kind)
        except BadMessage:
            self.worthless += 1
            return
        self._keep(Spoken(message, where))

    def of(self, kind: Kind) -> list[Spoken]:
        """Return the messages of one kind, in the order found."""
        return self.spoken.get(kind, [])

    def _keep(self, spoken: Spoken) -> None:
        message, where = spoken.letter, spoken.where
        header = message.header
        self.spoken.setdefault(header.kind, []).append(spoken)
        self.boots.setdefault(header.boot_id, set()).add(header.sender)
        of_a_chain = header.kind in _OF_A_CHAIN or self.roster.role_of(header.sender) != "node"
        if of_a_chain:
            self.boot_messages.setdefault((header.sender, header.boot_id), where)
        match message.body:
            case Hello() | Heartbeat() | Verdict() as said:
                stated = Stated(header.sender, said.chain_head, said.chain_height, where, message)
                self.heads += [stated] if of_a_chain else []
                # use the signed clock, since a frame's timestamp is from the transcript's owner
                if not isinstance(said, Verdict):
                    clocks_ms = self.clocks_ms.setdefault((header.sender, header.boot_id), {})
                    clocks_ms[said.chain_height] = max(clocks_ms.get(said.chain_height, 0), said.clock_ms)
            case Beats(beats=beats):
                for beat in beats:
                    self._inside(beat, Kind.HEARTBEAT, where)
            case Order() as order:
                if self.orders.setdefault(digest(encode(order)), (order, spoken))[1] is spoken:
                    for entry in order.entries:
                        self._inside(entry.verdict, Kind.VERDICT, where)
            case Status(nodes=nodes):
                for node in nodes:
                    if node.verdict is not None:
                        self._inside(node.verdict, Kind.VERDICT, where)
            case _:
                pass

    def _inside(self, signed: SignedMessage, kind: Kind, where: str) -> None:
        """Add a nested message only if it has the expected kind, which prevents unbounded nesting."""
        try:
            fits = header_of(signed.letter).kind is kind
        except BadMessage:
            fits = False
        if fits:
            self.take(signed, where)
        else:
            self.worthless += 1
