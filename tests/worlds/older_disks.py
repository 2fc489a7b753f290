"""Worlds for rollback tests, in which a node restarts from an older copy of its disk."""

from __future__ import annotations

from collections.abc import Sequence

from worlds.evil import EvilCoordinator
from worlds.spends import payment
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import HeadAsk, HeadRelay, HeadReply, Kind, SignedMessage
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.log import Anchored, Head, Record
from cluster.protocol.records.signer.heads import QuarantineRecord
from cluster.protocol.records.table import read
from cluster.protocol.wallets.wallet import Wallet

MINUTE_MS = 60_000
NO_ANCHOR = Anchored()


class Unvouched(World):
    """A world in which a starting node needs its anchor or its peers to vouch for its record log."""

    vouched = False


def made(t: int = 2, n: int = 3) -> tuple[Unvouched, Wallet]:
    world = Unvouched(t, n)
    return world, world.make_wallet()


def sign(world: World, wallet: Wallet, label: str, *, ms: int = MINUTE_MS) -> bool:
    view = world.request(wallet, payment(wallet, label=label))
    return world.run(lambda: view.final is not None, ms=ms)


def put_back(world: World, name: str, disk: Sequence[Record], anchor: Anchored = NO_ANCHOR) -> None:
    """Restart a node from this copy of its disk."""
    world.stop(name)
    seat = world.seats[name]
    seat.disk, seat.anchor = list(disk), anchor
    world.watch.signed_spends.pop(name, None)  # a rollback is expected to lose bookings
    world.restart(name)


def quarantine(world: World, name: str = "node0") -> QuarantineRecord | None:
    return world.node(name).heads.quarantine


def head_of(disk: Sequence[Record]) -> Anchored:
    return Anchored(Head().after(disk), 0, "")


def signed_of(world: World, name: str) -> list[SignedRecord]:
    entries = (read(record) for record in world.seats[name].disk)
    return [entry for entry in entries if isinstance(entry, SignedRecord)]


def lived(requests: int = 12) -> tuple[Unvouched, Wallet, list[Record]]:
    """Return an idle world that has signed `requests` payments, its wallet and a copy of node0's disk."""
    world, wallet = made()
    for number in range(requests):
        assert sign(world, wallet, f"before {number}")
    world.run(ms=15_000)
    return world, wallet, list(world.seats["node0"].disk)


class Answers:
    """An attacker with the keys of the coordinator and the peers, who forges head replies to a restarted node0."""

    def __init__(self) -> None:
        self.world, self.wallet, self.disk = lived(2)
        self.evil = EvilCoordinator(self.world)
        self.own = self.newest()
        put_back(self.world, "node0", self.disk)
        said = self.evil.opened("node0", self.world.seats["node0"].said)
        self.boot_id = [message.header.boot_id for message in said if isinstance(message.body, HeadAsk)][-1]

    def newest(self) -> SignedMessage:
        said = self.evil.opened("node0", self.world.seats["node0"].said)
        return [message.signed for message in said if message.header.kind is Kind.HEARTBEAT][-1]

    def send(self, signer: str, *statements: SignedMessage, boot_id: bytes = b"") -> None:
        me = self.world.seats["node0"].identity.public
        body = HeadReply(me, boot_id or self.boot_id, statements)
        message_signer = MessageSigner(
            self.world.seats[signer].identity, self.world.roster.cluster_id, b"life" * 4
        )
        coord = self.world.seats["coord"].identity.public
        inner = message_signer.send(
            Kind.HEAD_SAID, coord, body, expires_at_ms=self.world.now.wall_ms + 60_000
        )
        self.evil.tell("node0", Kind.HEAD_RELAY, HeadRelay(int(Kind.HEAD_SAID), inner))

    @property
    def settled(self) -> bool:
        return self.world.node("node0").heads.settled

    @property
    def complaints(self) -> set[str]:
        return {code for _, code in self.world.node("node0").complaints.counts}


class Twins:
    """Two processes of node0 on copies of one disk. Both receive every message for node0."""

    def __init__(self) -> None:
        self.world, self.wallet = made()
        self.world.run(ms=20_000)
        world, seat = self.world, self.world.seats["node0"]
        disk = list(seat.disk)
        world.restart("node0")
        first, first_disk = seat.machine, seat.disk
        world.seats["twin"] = type(seat)("twin", seat.identity, first_disk, first, wake_at_ms=seat.wake_at_ms)
        world.watch.judges["twin"] = world.watch.judges["node0"]
        seat.disk, seat.machine = disk, None
        seat.boots += 1
        world.hook = self.both
        world.restart("node0")

    def both(self, envelope: Envelope) -> list[Envelope]:
        if envelope.addressee != "node0":
            return [envelope]
        twin = Envelope(envelope.sender, "twin", envelope.letter, envelope.signature)
        return [envelope, twin]

    def doubt(self, name: str) -> str:
        peer = self.world.node(name).beats.peers[self.world.seats["node0"].identity.public]
        return "" if peer.doubt is None else peer.doubt.code
