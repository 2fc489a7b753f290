"""The phone's own code in a seat of a simulated world, without sockets or threads."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

from worlds.members import MemberWorld
from worlds.phone_owner import READY
from worlds.spends import STRANGER, payment
from worlds.world import Seat

from cluster.coordinator.awaited import awaited
from cluster.errors import ClusterError, PeerError, WrongPassphrase
from cluster.features.pairing.protocol.admission.inviter import Inviter, Propose
from cluster.features.pairing.protocol.gateway import DONE, PairingSeal, failure_reply
from cluster.features.pairing.protocol.gateway_links import LINKS_PATH, links_answerer
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.phone.device.device import (
    DEVICE_VERSION,
    DeviceRecord,
    device_of,
    keep_device,
    unsealed,
)
from cluster.features.phone.device.host import Journal
from cluster.features.phone.device.phone import Phone
from cluster.protocol.machine.step import Outgoing, Step
from cluster.protocol.messages.codec import encode, header_of
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.subject import request_number
from curve import tagged_hash

SECRET = b"f" * 32


def rings(world, seat):
    """Return the subjects about which the coordinator would notify a seat."""
    return {
        subject for subject, keys in awaited(world.coordinator, world.now).items() if world.key(seat) in keys
    }


class MemoryHost:
    """The browser's services in a world. A gateway's address is its coordinator's seat, with any port."""

    def __init__(self, world: MemberWorld) -> None:
        self.world, self.where, self.said = world, "", []
        self.other, self.said_to_other = "", []
        self.records, self.things, self.parcel = [], {}, b""

    async def commit(self, records, things) -> None:
        self.records += records
        self.things |= things

    async def call(self, where, path, message, *, greets) -> bytes:
        if path == "/keep":
            self.parcel = message
        if path in {"/keep", "/kept"}:
            return DONE + self.parcel
        seat = where.partition(":")[0]
        coordinator = self.world.seats[seat].machine
        if coordinator is None or path != LINKS_PATH:
            raise PeerError("nobody answers", code="first-device-unreachable")
        members = {entry.identity for entry in coordinator.roster.reachable}
        try:
            return DONE + links_answerer(coordinator.roster_store.history, self.world.key(seat), members)(
                message
            )
        except ClusterError as error:
            return failure_reply(error)

    def connect(self, where) -> None:
        self.where = where

    def send(self, message) -> None:
        self.said.append(message)

    def connect_other(self, where) -> None:
        self.other, self.said_to_other = where, []

    def send_other(self, message) -> None:
        self.said_to_other.append(message)

    def tell(self, event, facts) -> None:
        pass

    def now(self):
        return self.world.now

    def random(self, size) -> bytes:
        return self.world.entropy()[:size]

    async def pause(self, ms) -> None:
        pass


class InvitedHost(MemoryHost):
    """A newcomer's browser, whose pairing messages reach an inviter at node0."""

    invitation = Invitation("coord:1", bytes(16))

    def __init__(self, world, vacancy):
        super().__init__(world)
        self.inviter = Inviter(
            world.roster_store_on_disk("node0"),
            vacancy,
            self.invitation.meeting,
            bytes(32),
            world.now.wall_ms,
        )
        self.change = b""

    async def ask_table(self, where, message):
        seal = PairingSeal(self.invitation.secret)
        self.inviter.receive(seal.read_question(message))
        if isinstance(action := self.inviter.step(self.world.now.wall_ms), Propose):
            self.change = self.world.propose_members("node0", action.edits)
            self.inviter.proposed(self.world.roster_store("node0").open[self.change].statement)
        return seal.answer(self.inviter.message, bytes(24))


class SeatedPhone:
    """Takes over a node's or approver's seat. Create it before the first wallet, and call `open` after."""

    def __init__(self, world: MemberWorld, seat: str, monkeypatch) -> None:
        self.world, self.seat, self.unlocks = world, seat, 0
        self.host = MemoryHost(world)
        self.host.records = world.seats[seat].disk
        self.host.records.append(note(RosterRecord(world.now.wall_ms, encode(world.roster))))
        role = "person" if seat in world.people else "node"
        self.host.things = keep_device(
            DeviceRecord(DEVICE_VERSION, role, seat, b"", b"", world.roster.network, "coord:1")
        )
        self._loop = asyncio.new_event_loop()
        monkeypatch.setattr("cluster.features.phone.device.phone.unsealed", self._unsealed)
        world.restart(seat)

    def _unsealed(self, device, secret):
        if secret != SECRET:
            raise WrongPassphrase("another passkey")
        self.unlocks += 1
        keys = SimpleNamespace(
            identity=lambda: self.world.seats[self.seat].identity,
            sealing_key=lambda: tagged_hash("test/seal", self.seat.encode()),
            secrets=lambda index: self.world._secrets(self.seat, index),
        )
        return SimpleNamespace(keys=lambda network: keys, wipe=lambda: None)

    def open(self) -> None:
        """Start the app anew, and unlock it."""
        self.phone = Phone(self.host, self.host.records, self.host.things, READY)
        self.world.seats[self.seat].machine = self
        self.does(self.phone.live(SECRET))

    def close(self) -> None:
        self._loop.close()

    def does(self, action):
        """Run one of the phone's actions, and let its messages spread."""
        try:
            return self._loop.run_until_complete(action)
        finally:
            self.world.perform(self.seat, self._step())
            self.world.settle()

    def asks(self, verb: str, *, proven: bool = False, **fields):
        return self.does(self.phone.ask({"do": verb, **fields}, SECRET if proven else None))

    @property
    def members(self):
        return self.phone._running.node.members

    @property
    def is_unlocked(self) -> bool:
        return self.phone._running._vault.is_open

    def signs_with(self, wallet, *stopped: str) -> set[str]:
        """Approve a payment while some nodes are off, and return the seats whose partial signatures completed it."""
        world, wallet = self.world, self.world.current(wallet)
        for seat in stopped:
            world.stop(seat)
        view = world.request(wallet, payment(wallet, script=STRANGER, label=world.entropy().hex()))
        world.settle()
        request_id = view.subject.request_id
        self.asks("answer", id=request_id.hex(), yes=True, number=request_number(request_id), proven=True)
        assert world.run(lambda: view.final is not None, ms=40_000)
        signed = ((name, read(r)) for name, at in world.seats.items() for r in at.disk if r.kind == "signed")
        return {name for name, record in signed if record.request_id == request_id}

    def receive(self, sender, letter, signature, now, entropy) -> Step:
        if sender in {self._gateway(), self._other()}:
            # The first device may run the world while the phone waits for its reply.
            run = self._loop.create_task if self._loop.is_running() else self._loop.run_until_complete
            run(self.phone.receive(signature + letter, is_other=sender != self._gateway()))
        return self._step()

    def tick(self, now, entropy) -> Step:
        if not self._loop.is_running():
            self._loop.run_until_complete(self.phone.tick())
        return self._step()

    def _gateway(self) -> bytes:
        return self.world.seats[self.host.where.partition(":")[0]].identity.public

    def _other(self) -> bytes:
        return self.world.key(self.host.other.partition(":")[0]) if self.host.other else b""

    def _step(self) -> Step:
        to_other, self.host.said_to_other = self.host.said_to_other, []
        said, self.host.said = self.host.said, []
        assert all(header_of(message[64:]).addressee in {self._gateway(), bytes(32)} for message in said)
        send = tuple(Outgoing(self._gateway(), message[64:], message[:64]) for message in said)
        send += tuple(Outgoing(self._other(), message[64:], message[:64]) for message in to_other)
        return Step((), send, wake_at_ms=self.world.now.monotonic_ms + 500)


def take_seat(host: MemoryHost, seat: str) -> None:
    """Give the phone with the storage in `host`, and a real seed, a seat that is switched off."""
    world, seed = host.world, unsealed(device_of(Journal(host, [], host.things)), SECRET)
    world.seats[seat] = Seat(seat, seed.keys(world.roster.network).identity())
    world.seats[seat].disk = host.records
    world._by_key[world.key(seat)] = seat


class JoinedPhone(SeatedPhone):
    """A phone that has joined or was recovered with the storage in `host`."""

    def __init__(self, host: MemoryHost, seat: str) -> None:
        self.world, self.seat, self.host, self._loop = host.world, seat, host, asyncio.new_event_loop()
        take_seat(host, seat)
