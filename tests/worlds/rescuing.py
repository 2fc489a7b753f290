"""A cluster that has lost its coordinator and client, and a party that coordinates a rescue."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from msgspec import msgpack
from worlds.evil import admit
from worlds.policed import PolicedWorld
from worlds.spends import RESCUE, STRANGER, sweep

from cluster.coordinator.rescue import RescueCoordinator
from cluster.devices.approver.person import Person
from cluster.main.coordinator_features import COORDINATOR_FEATURES
from cluster.main.node_features import NODE_FEATURES
from cluster.protocol.machine.step import Outgoing, Step
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import Answer, Freeze, QuarantineEnded

POLICY = f"""\
schema: 1
name: rescued
network: regtest
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: 50_000sat}}
  velocity: [{{window: 24h, sum: 60_000sat}}]
tiers:
  - name: friends
    when: {{pays_only: [friends, own]}}
    then: approve
rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}
"""
PEOPLE = {"ann": ("treasurer",), "eve": ("intern",)}
HOUR_MS = 3_600_000


class RescueWorld(PolicedWorld):
    """A world in which `gatherer` names the party that the owners allow to coordinate a rescue."""

    gatherer = ""

    def open(self, gatherer: str, *names: str) -> None:
        """Restart these nodes with `gatherer` as their rescue coordinator."""
        self.gatherer = gatherer
        for name in names:
            self.restart(name)

    def restart(self, name: str) -> None:
        super().restart(name)
        if name in self.node_names and self.gatherer:
            seat = self.seats[name]
            boot_id = bytes([seat.boots]) + seat.identity.public[:15]
            vault, judge = seat.vault, self.watch.judges[name]
            assert vault is not None
            seat.machine = Node(
                roster=seat.machine.roster, roster_digest=self.roster_digest, identity=seat.identity,
                boot_id=boot_id, vault=vault, judge=judge, records=seat.chain, anchored=seat.anchor,
                rescuers=(self.seats[self.gatherer].identity.public,), features=NODE_FEATURES,
            )  # fmt: skip
            self.perform(name, seat.machine.start(self.now, self.entropy()))


class Rescue:
    """A rescue coordinator that exchanges messages with a world's nodes directly, bypassing the network."""

    def __init__(
        self, world: RescueWorld, wallet: Wallet, psbt: bytes, roster_store: RosterStore | None = None
    ) -> None:
        self.world = world
        self.said: list[Outgoing] = []
        self._wire: deque[tuple[str | None, Outgoing]] = deque()
        self.public = world.seats[world.gatherer].identity.public
        self.machine = RescueCoordinator(
            roster=roster_store.roster if roster_store else world.roster, roster_digest=world.roster_digest,
            links=roster_store.history.all_links() if roster_store else (),
            identity=world.seats[world.gatherer].identity, boot_id=world.entropy()[:16], wallet=wallet,
            features=COORDINATOR_FEATURES,
        )  # fmt: skip
        self.subject, step = self.machine.ask(psbt, world.now, world.entropy(), life_ms=24 * HOUR_MS)
        self.carry(step)
        self.carry(self.machine.start(world.now, world.entropy()))

    def carry(self, step: Step) -> None:
        """Deliver a step's messages and all replies, until none are left."""
        self.said += step.send
        self._wire += [(None, out) for out in step.send]
        self._deliver()

    def _deliver(self) -> None:
        """Deliver queued messages in order. A sender of None is the rescue coordinator."""
        world = self.world
        names = {seat.identity.public: name for name, seat in world.seats.items()}
        while self._wire:
            sender, out = self._wire.popleft()
            message = (out.letter, out.signature, world.now, world.entropy())
            name = names[out.addressee]
            if sender is not None:
                self.carry(self.machine.receive(world.seats[sender].identity.public, *message))
                if successor := self.machine.successor(world.entropy()[:16]):
                    self.machine = successor
                    self.carry(successor.ask_again(world.now, world.entropy())[1])
                    self.carry(successor.start(world.now, world.entropy()))
            elif isinstance(node := world.seats[name].machine, Node | Person):
                said = node.receive(self.public, *message)
                world.perform(name, said)
                self.receive(name, said)

    def receive(self, name: str, step: Step) -> None:
        """Deliver the messages of a node's step that are addressed to the rescue coordinator."""
        self._wire += [(name, out) for out in step.send if out.addressee == self.public]
        self._deliver()

    def answer(self, name: str, *, yes: bool = True) -> None:
        """Make a node's owner approve or reject the rescue."""
        world = self.world
        step = world.node(name).answer(Answer(self.subject.request_id, yes), world.now, world.entropy())
        world.perform(name, step)
        self.receive(name, step)

    def greet(self, *names: str) -> None:
        """Connect these nodes, and wait out the period in which peers can dispute their anchors."""
        for _ in range(2):
            for name in names:
                step = self.world.node(name).tick(self.world.now, self.world.entropy())
                self.world.perform(name, step)
                self.receive(name, step)
            self.tick()

    def tick(self) -> None:
        """Advance six seconds and tick the rescue coordinator."""
        self.world.advance(6_000)
        self.carry(self.machine.tick(self.world.now, self.world.entropy()))

    @property
    def state(self) -> str:
        job = self.machine.job
        return "" if job is None else job.state


def lost(
    *, frozen: bool = False, gatherer: str = "node0", policy: str = POLICY
) -> tuple[RescueWorld, Wallet]:
    """Return a world and wallet without coordinator, client and node2. The other two nodes accept `gatherer`."""
    world = RescueWorld(policy, people=PEOPLE)
    wallet = world.make_wallet()
    for name in PEOPLE:  # one fetch teaches each approver the wallet
        world.perform(name, world.person(name).look(None, world.now, world.entropy()))
        assert world.run(lambda name=name: wallet.wallet_id in world.person(name).wallets)  # type: ignore[misc]
    if frozen:
        world.answer("node0", Freeze(wallet.wallet_id, everywhere_ms=72 * HOUR_MS))
        world.run(ms=20_000)
    for name in ("coord", "client", "node2"):
        world.stop(name)
    world.open(gatherer, "node0", "node1")
    for name in ("node0", "node1"):  # a restarted node needs two peers to vouch; only one is left
        world.answer(name, QuarantineEnded())
    return world, wallet


def gathered(world: RescueWorld, wallet: Wallet, names: Sequence[str] = ("node0", "node1")) -> Rescue:
    rescue = Rescue(world, wallet, sweep(wallet, RESCUE))
    rescue.greet(*names)
    return rescue


def said_by(world: RescueWorld, gatherer: str, node: str, kind: Kind, body: object, **more: bytes) -> Step:
    """Send a message from the rescue coordinator to a node and return the node's step."""
    message_signer = MessageSigner(
        world.seats[gatherer].identity, world.roster.cluster_id, world.entropy()[:16]
    )
    public = world.seats[node].identity.public
    signed = message_signer.send(kind, public, body, expires_at_ms=world.now.wall_ms + 60_000, **more)  # type: ignore[arg-type]
    admit(world.node(node), message_signer.public)
    step = world.node(node).receive(
        message_signer.public, signed.letter, signed.signature, world.now, world.entropy()
    )
    world.perform(node, step)
    return step


def kinds(step: Step) -> set[Kind]:
    return {Kind(msgpack.decode(out.letter)[0][1]) for out in step.send} - {
        Kind.HELLO,
        Kind.CLOCK_ASK,
        Kind.HELD_LIST,
        Kind.HEARTBEAT,
        Kind.HEAD_ASK,
    }
