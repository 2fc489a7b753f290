"""One event being handled: what is known while it lasts, and the Step that grows from it."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple, Protocol

from cluster.machine.step import Notice, Now, Outgoing, Question, Step
from cluster.messages.codec import Message, MessageSigner
from cluster.messages.kinds import NO_ID, Body, Kind, SignedMessage
from cluster.records.journal import note
from cluster.records.log import NO_WALLET, Head, Record
from cluster.records.log import Body as Entry
from curve import tagged_hash

MESSAGE_LIFE_MS = 60_000
"""How long an ordinary letter is good for."""

Apply = Callable[[Entry, bytes], None]
"""How a machine's state changes by one record about one wallet: now, and again when a restart reads it."""


def _changes_nothing(entry: Entry, wallet_id: bytes) -> None:
    """For a machine whose desks change their state by hand."""


class About(Protocol):
    """What names one request of one wallet: a letter's header, a job, a ticket, or the trace that they leave."""

    @property
    def wallet_id(self) -> bytes:
        """The wallet."""

    @property
    def request_id(self) -> bytes:
        """The request."""


class Topic(NamedTuple):
    """An `About` where there is no letter, job or ticket."""

    wallet_id: bytes = NO_ID
    request_id: bytes = NO_ID


class Turn:
    """Collects the records, letters and questions of one event, in order.

    `head` already counts the records noted so far, so a letter can name the record that protects it; `lineage` is that
    of the chain (`cluster.peers.heads`).
    `coordinators` are those that a node speaks to when it is not answering one of them.
    `apply` changes the machine's state by each record as it is noted, as a restart will.
    `entropy` is 32 fresh random bytes; every `random()` is another value from them.
    """

    def __init__(
        self,
        now: Now,
        entropy: bytes,
        head: Head,
        message_signer: MessageSigner,
        lineage: int = 0,
        apply: Apply = _changes_nothing,
        coordinators: tuple[bytes, ...] = (),
    ) -> None:
        if len(entropy) != 32:
            raise ValueError("entropy must be 32 bytes")
        self.now = now
        self.head = head
        self.lineage = lineage
        self.coordinators = coordinators
        self._entropy = entropy
        self._draws = 0
        self._message_signer = message_signer
        self._apply = apply
        self._store: list[Record] = []
        self._send: list[Outgoing] = []
        self._ask: list[Question] = []
        self._notify: list[Notice] = []

    def random(self) -> bytes:
        """Another 32 random bytes."""
        self._draws += 1
        return tagged_hash("assent/turn/random", self._entropy, self._draws.to_bytes(4, "big"))

    def store(self, body: Entry, wallet_id: bytes = NO_WALLET) -> None:
        """Let this change the state, and remember it before anything of this step is said."""
        record = note(body, wallet_id)
        self._store.append(record)
        self.head = self.head.after([record])
        self._apply(body, wallet_id)

    def send(
        self,
        kind: Kind,
        addressee: bytes,
        body: Body,
        *,
        wallet_id: bytes = NO_ID,
        request_id: bytes = NO_ID,
        session_id: bytes = NO_ID,
        life_ms: int = MESSAGE_LIFE_MS,
    ) -> Outgoing:
        """Say this once the records are committed; returns the letter as it will leave."""
        signed = self._message_signer.send(
            kind,
            addressee,
            body,
            wallet_id=wallet_id,
            request_id=request_id,
            session_id=session_id,
            expires_at_ms=self.now.wall_ms + life_ms,
        )
        outgoing = Outgoing(addressee, signed.letter, signed.signature)
        self._send.append(outgoing)
        return outgoing

    def send_about(
        self,
        about: About,
        kind: Kind,
        addressee: bytes,
        body: Body,
        *,
        session_id: bytes = NO_ID,
        life_ms: int = MESSAGE_LIFE_MS,
    ) -> Outgoing:
        """Say this about a request."""
        return self.send(
            kind,
            addressee,
            body,
            wallet_id=about.wallet_id,
            request_id=about.request_id,
            session_id=session_id,
            life_ms=life_ms,
        )

    def write(
        self,
        about: About,
        kind: Kind,
        addressee: bytes,
        body: Body,
        *,
        session_id: bytes = NO_ID,
        life_ms: int = MESSAGE_LIFE_MS,
    ) -> SignedMessage:
        """Sign a letter that goes inside another, and does not leave by itself."""
        self.send_about(about, kind, addressee, body, session_id=session_id, life_ms=life_ms)
        written = self._send.pop()
        return SignedMessage(written.letter, written.signature)

    def packed(self, speak: Callable[[], object]) -> tuple[SignedMessage, ...]:
        """What is said while `speak` runs goes into a bundle, and not onto the wire."""
        before = len(self._send)
        speak()
        self._send, said = self._send[:before], self._send[before:]
        return tuple(SignedMessage(one.letter, one.signature) for one in said)

    def reply(self, message: Message, kind: Kind, body: Body) -> Outgoing:
        """Say this to the sender of a letter, about what the letter is about."""
        header = message.header
        return self.send_about(header, kind, header.sender, body, session_id=header.session_id)

    @property
    def stored(self) -> tuple[Record, ...]:
        """What is to be remembered so far."""
        return tuple(self._store)

    def ask(self, question: Question) -> None:
        """Put this to the owner."""
        self._ask.append(question)

    def notify(self, notice: Notice) -> None:
        """Tell this to the owner."""
        self._notify.append(notice)

    def step(self, wake_at_ms: int | None) -> Step:
        """The Step of this event; `wake_at_ms` is on the monotonic clock."""
        return Step(tuple(self._store), tuple(self._send), tuple(self._ask), tuple(self._notify), wake_at_ms)
