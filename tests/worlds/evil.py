"""An attacker who holds the coordinator's key and can send any message to any node."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from worlds.values import replace
from worlds.wire import Envelope
from worlds.world import START_MS, World

from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.codec import Message, MessageSigner, encode, open_message, seal_message
from cluster.protocol.messages.hello import RELEASE_ID, Hello
from cluster.protocol.messages.kinds import (
    NO_ID,
    PROTOCOL_VERSION,
    Body,
    KeygenPropose,
    Kind,
    NonceRequest,
    Order,
    OrderEntry,
    Propose,
    SignedMessage,
)
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import Answer
from policy.judging.tags import WAIT

HELD = {Kind.HELD_LIST, Kind.HELD_WORD, Kind.HELD_PARTS}
UNASKED = {Kind.BOARD, Kind.HELLO, Kind.CLOCK_ASK, Kind.HEARTBEAT, Kind.HEAD_ASK, *HELD}
"""The message kinds that nodes send unprompted."""


class EvilCoordinator:
    """Stops a world's coordinator and impersonates it. It can read everything that the nodes send."""

    def __init__(self, world: World) -> None:
        self.world = world
        world.stop("coord")
        self.message_signer = MessageSigner(
            world.seats["coord"].identity, world.roster.cluster_id, b"evil" * 4
        )

    def tell(
        self,
        node: str,
        kind: Kind,
        body: Body,
        *,
        wallet_id: bytes = NO_ID,
        request_id: bytes = NO_ID,
        session_id: bytes = NO_ID,
    ) -> list[Message]:
        """Deliver one message immediately and return the replies, without the unprompted kinds."""
        world = self.world
        signed = self.message_signer.send(
            kind,
            world.seats[node].identity.public,
            body,
            wallet_id=wallet_id,
            request_id=request_id,
            session_id=session_id,
            expires_at_ms=world.now.wall_ms + 60_000,
        )
        return self.hand_over(node, signed)

    def claim_caught_up(self, node: str) -> None:
        """Tell a node that it has missed no cancellation, so that only its own clock guards a delay."""
        world = self.world
        world.perform(node, world.node(node).tick(world.now, world.entropy()))
        query_id = world.node(node).catch_up.query_for(world.seats["coord"].identity.public)
        hello = Hello(PROTOCOL_VERSION, SCHEMES, NO_ID, 0, NO_ID, world.now.wall_ms, ())
        self.tell(node, Kind.HELLO, hello, request_id=query_id, session_id=RELEASE_ID)

    def hand_over(self, node: str, signed: SignedMessage) -> list[Message]:
        """Deliver an already signed message and return the replies, without the unprompted kinds."""
        world = self.world
        machine = world.seats[node].machine
        assert machine is not None
        sender = world.seats["coord"].identity.public
        admit(machine, sender)
        step = machine.receive(sender, signed.letter, signed.signature, world.now, world.entropy())
        world.perform(node, step)
        return [message for message in self.opened(node, step.send) if message.header.kind not in UNASKED]

    def opened(self, node: str, said: tuple[Outgoing, ...] | list[Outgoing]) -> Iterator[Message]:
        """Verify and decode messages that a node sent."""
        public = self.world.seats[node].identity.public
        for outgoing in said:
            yield open_message(outgoing.letter, outgoing.signature, public)

    def propose(self, node: str, request: SignedMessage) -> list[Message]:
        """Forward a client's request to a node and return the replies."""
        tickets = self.world.node(node).signing.tickets.live()
        if any(WAIT in ticket.judgement.codes or ticket.judgement.role_wait for ticket in tickets):
            self.claim_caught_up(node)
        return self.tell(node, Kind.PROPOSE, Propose(request))

    def entry(self, node: str, request: SignedMessage) -> OrderEntry:
        """Return a node's verdict and nonces for a request that it approves."""
        verdict, nonces = self.propose(node, request)
        return OrderEntry(verdict.signed, nonces.signed)

    def consent(self, node: str, charter: Charter, request: SignedMessage) -> SignedMessage:
        """Propose a wallet to a node, make its owner agree, and return the signed consent."""
        subject = digest(encode(charter))
        self.tell(
            node,
            Kind.KEYGEN_PROPOSE,
            KeygenPropose(request),
            wallet_id=charter.wallet_id,
            request_id=subject,
        )
        self.world.answer(node, Answer(subject, True))
        said = self.opened(node, self.world.seats[node].said)
        return next(message.signed for message in said if message.header.kind is Kind.KEYGEN_CONSENT)

    def fresh(self, node: str, wallet_id: bytes, request_id: bytes) -> SignedMessage:
        """Request new nonces from a node."""
        answers = self.tell(
            node, Kind.NONCE_REQUEST, NonceRequest(0), wallet_id=wallet_id, request_id=request_id
        )
        return answers[-1].signed

    def order(
        self, node: str, entries: tuple[OrderEntry, ...], wallet_id: bytes, request_id: bytes
    ) -> list[Message]:
        """Order a node to sign a session and return the replies."""
        return self.tell(node, Kind.ORDER, Order(entries), wallet_id=wallet_id, request_id=request_id)


def admit(machine: object, peer: bytes) -> None:
    """Let a machine take a peer's messages as if it had greeted, which any attacker can do.

    A node's only coordinator can also tell it that it has caught up, so the node then signs unasked. Its waits still
    end only after `claim_caught_up`.
    """
    if isinstance(machine, Node):
        machine.signing.tickets.is_behind = lambda: False
    getattr(machine.members, "sync", machine.members).gate.admitted.add(peer)


def deliver_greeted(world: World, envelope: Envelope) -> None:
    """Deliver an attacker's message past the release gate, so that the checks behind it are tested."""
    if (machine := world.seats[envelope.addressee].machine) is not None:
        admit(machine, world.seats[envelope.sender].identity.public)
    world.deliver(envelope)


def resigned(world: World, envelope: Envelope, **changes: object) -> Envelope:
    """Return the message with changed body fields, re-signed by its sender as a compromised node could."""
    seat = world.seats[envelope.sender]
    message = open_message(envelope.letter, envelope.signature, seat.identity.public)
    signed = seal_message(message.header, msgspec.structs.replace(message.body, **changes), seat.identity)
    return replace(envelope, letter=signed.letter, signature=signed.signature)


def signed_by(world: World, name: str) -> list[SignedRecord]:
    """Return all records of partial signatures on a machine's disk."""
    entries = (read(record) for record in world.seats[name].disk)
    return [entry for entry in entries if isinstance(entry, SignedRecord)]


def later_ms(world: World) -> int:
    """Return the simulated time since the world started."""
    return world.now.wall_ms - START_MS
