"""`Turn`, which collects the records and messages that a state machine produces while it handles one event."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple, Protocol

from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now, Outgoing, Step
from cluster.protocol.messages.changes.board import SignedStatement, Statement
from cluster.protocol.messages.codec import Message, MessageSigner
from cluster.protocol.messages.kinds import NO_ID, Body, Kind, SignedMessage
from cluster.protocol.messages.types import MESSAGE_LIFE_MS
from cluster.protocol.records.log import NO_WALLET, Head, Record
from cluster.protocol.records.log import Body as Entry
from cluster.protocol.records.table import note
from curve import tagged_hash

Apply = Callable[[Entry, bytes], None]
"""Applies one record, with its wallet id, to a machine's state. Used both live and in the replay at start-up."""


def _changes_nothing(entry: Entry, wallet_id: bytes) -> None:
    """Ignore a stored record. This is the default `apply` callback of `Turn`, for machines that need none."""


class About(Protocol):
    """Any object with a wallet id and a request id, such as a message header or the state of a request."""

    @property
    def wallet_id(self) -> bytes:
        """The wallet's id."""

    @property
    def request_id(self) -> bytes:
        """The request's id."""


class Topic(NamedTuple):
    """A (wallet id, request id) pair that says which wallet and request an outgoing message concerns."""

    wallet_id: bytes = NO_ID
    request_id: bytes = NO_ID


class Turn:
    """Collects the records, messages and owner prompts that a state machine produces for one event.

    `head` is the number and hash of the newest log record, counting those queued here. `lineage` is the log's
    generation, which rises after each accepted rollback. `coordinators` receive every message that is not a
    reply. `apply` is called with each queued record to update the machine's state, as in the start-up replay.
    `entropy` is 32 fresh random bytes that seed `random()`.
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
        self._ask: list[ApprovalPrompt] = []
        self._notify: list[Notice] = []

    def random(self) -> bytes:
        """Return 32 new pseudorandom bytes, derived from the entropy supplied with this event."""
        self._draws += 1
        return tagged_hash("assent/turn/random", self._entropy, self._draws.to_bytes(4, "big"))

    def store(self, body: Entry, wallet_id: bytes = NO_WALLET) -> None:
        """Queue a log record and update the machine's state with it now. It is committed before messages are sent."""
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
        """Sign a message, queue it to be sent after the records are committed, and return it."""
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
        """Queue a message that carries the wallet and request ids of `about`."""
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
        """Sign a message for embedding in another message, without queueing it."""
        self.send_about(about, kind, addressee, body, session_id=session_id, life_ms=life_ms)
        written = self._send.pop()
        return SignedMessage(written.letter, written.signature)

    def sign_statement(self, statement: Statement) -> SignedStatement:
        """Sign a statement, for `Board.sign`."""
        return self._message_signer.sign_statement(statement)

    def packed(self, produce: Callable[[], object]) -> tuple[SignedMessage, ...]:
        """Return the messages that `produce()` queues instead of sending them, so they can be carried in a file."""
        before = len(self._send)
        produce()
        self._send, captured = self._send[:before], self._send[before:]
        return tuple(SignedMessage(outgoing.letter, outgoing.signature) for outgoing in captured)

    def reply(self, message: Message, kind: Kind, body: Body) -> Outgoing:
        """Queue a reply to the sender of `message`, with the same wallet, request and session ids."""
        header = message.header
        return self.send_about(header, kind, header.sender, body, session_id=header.session_id)

    @property
    def stored(self) -> tuple[Record, ...]:
        """The records queued so far."""
        return tuple(self._store)

    def ask(self, question: ApprovalPrompt) -> None:
        """Queue an approval prompt for the node's owner."""
        self._ask.append(question)

    def notify(self, notice: Notice) -> None:
        """Queue a notification for the owner."""
        self._notify.append(notice)

    def step(self, wake_at_ms: int | None) -> Step:
        """Return all queued output as a Step. `wake_at_ms` is the next timer on the monotonic clock."""
        return Step(tuple(self._store), tuple(self._send), tuple(self._ask), tuple(self._notify), wake_at_ms)
