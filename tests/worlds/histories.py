"""A world for random histories of node changes: crashes, lost messages, old disks and recovered nodes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import cache

from worlds.nodes import OPEN, NodeWorld
from worlds.wire import Envelope, Hook, honest
from worlds.world import START_MS, Crash

from cluster.protocol.machine.step import Step
from cluster.protocol.members.roster_store import RECORD_KINDS, RosterStore
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import ComplaintRecord, RosterRecord
from cluster.protocol.records.log import Anchored, Record
from cluster.protocol.records.members import NodeJoined
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.wallets.origin import origin_of
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.node import Node
from frost import KeyShare

DELAY_MS = 2_000
POLICY = OPEN.replace("{cooldown: 48h}", "{cooldown: 1s, or_after: 2s}")
COORDINATORS = ("coord", "spare")

_STEPS_OF_A_CHANGE = frozenset({"roster-link", "member-statement", "wallet"})
_IN_A_BACKUP = frozenset({"roster-link", "wallet", "wallet-complete"})


@dataclass(frozen=True)
class Shape:
    """A cluster's first threshold, and its numbers of nodes and coordinators."""

    t: int = 2
    n: int = 3
    coordinators: int = 1


@cache
def _prepared(shape: Shape) -> tuple[Wallet, dict[str, tuple[Record, ...]]]:
    """Return a wallet and all disks after one key generation, which all histories of this shape share."""
    world = _Enrolled("", shape.t, shape.n, coordinators=COORDINATORS[: shape.coordinators])
    for name in world.node_names:
        world.adopt(name, POLICY)
    wallet = world.make_wallet()
    world.settle(6_000)
    return wallet, {name: tuple(seat.disk) for name, seat in world.seats.items()}


class _Enrolled(NodeWorld):
    def restart(self, name: str) -> None:
        if not self.seats[name].disk:
            self.seats[name].disk.append(note(RosterRecord(self.now.wall_ms, encode(self.roster))))
        super().restart(name)


class HistoryWorld(NodeWorld):
    """A node world with one wallet, whose delays are seconds.

    `held` has the share that each seat's vault has held, by share epoch id. `left` has the disks that were replaced.
    """

    start_ms = START_MS + 15_000  # so soon after key generation that no node doubts its clock

    def __init__(self, shape: Shape, seed: int = 1) -> None:
        self.wallet, self._first_disks = _prepared(shape)
        self.key_id = origin_of(self.wallet).key_id
        self.faults: Counter[str] = Counter()
        self.held: dict[bytes, dict[str, KeyShare]] = {}
        self.left: list[tuple[str, list[Record]]] = []
        self.weather: Hook = honest
        self.cut: set[str] = set()
        """The seats that neither send nor receive."""
        self._recovered: set[str] = set()
        self._doom: tuple[int, str] | None = None
        self._commits: dict[str, list[int]] = {}
        self._roster_stores: dict[str, tuple[list[Record], int, RosterStore]] = {}
        super().__init__("", shape.t, shape.n, seed=seed, coordinators=COORDINATORS[: shape.coordinators])
        self.hook = self._carry

    def _carry(self, envelope: Envelope) -> Iterator[Envelope]:
        if self.cut.isdisjoint((envelope.sender, envelope.addressee)):
            yield from self.weather(envelope)

    # Machines.

    @property
    def running(self) -> list[str]:
        """The nodes that run."""
        return [name for name in self.node_names if self.seats[name].machine]

    def chain_at(self, name: str) -> ShareChain | None:
        """Return the wallet's share chain on a machine's disk, or None before the first change."""
        return self.roster_store_on_disk(name).history.shares.get(self.key_id)

    def roster_store_on_disk(self, name: str) -> RosterStore:
        """Return a machine's stored board. Only new records are read, except at a client, which changes its own."""
        if name in self.clients:
            return super().roster_store_on_disk(name)
        disk = self.seats[name].disk
        known, count, roster_store = self._roster_stores.get(name, (None, 0, None))
        if known is not disk:
            count, roster_store = 0, RosterStore(self.roster, self.key(name))
        for record in disk[count:]:
            if record.kind in RECORD_KINDS:
                roster_store.apply(read(record))
        self._roster_stores[name] = disk, len(disk), roster_store
        return roster_store

    def restart(self, name: str) -> None:
        seat = self.seats[name]
        if not seat.disk:
            seat.disk = list(self._first_disks[name])
        # Every node has an anchor, but one that was recovered must begin a lineage first.
        self.vouched = name not in self._recovered or any(record.kind == "lineage" for record in seat.disk)
        super().restart(name)

    def perform(self, name: str, step: Step) -> None:
        seat = self.seats[name]
        if isinstance(seat.machine, Node):
            self._note_share(name, seat.machine)
        is_doomable = self._doom is not None and name not in self.clients
        if is_doomable and any(record.kind in _STEPS_OF_A_CHANGE for record in step.store):
            left, moment = self._doom
            self._doom = (left - 1, moment) if left else None
            if not left:
                self.crash = Crash(name, seat.steps, moment)
                self.faults[f"crash {moment}"] += 1
        self._commits.setdefault(name, []).append(len(seat.disk))
        super().perform(name, step)

    def _note_share(self, name: str, node: Node) -> None:
        if (wallet := node.keygen.wallets.get(self.wallet.wallet_id)) is not None:
            epoch_id = self.key_id if wallet.holders is None else wallet.holders.id
            share = self.seats[name].vault._shares[wallet.wallet_id][""].key_share
            self.held.setdefault(epoch_id, {})[name] = share

    def start_newcomer(self, name: str, source: str) -> None:
        """Start a new node with the links that `source` has."""
        self.node_names = (*self.node_names, name)
        self.seats[name].disk = [*self._fresh_disk(), note(NodeJoined(self.now.wall_ms))]
        self._carry_roster_store(source, name)

    def _fresh_disk(self) -> list[Record]:
        return [record for record in self._first_disks["node0"] if record.kind in {"roster", "policy"}]

    def _carry_roster_store(self, source: str, name: str) -> None:
        self.carry(source, name)
        del self._roster_stores[name]  # `carry` has applied the records too

    # Faults.

    def doom(self, steps: int, moment: str) -> None:
        """Crash whichever machine takes a step of a change after `steps` others, at this moment of that step."""
        self._doom = steps, moment

    def calm(self) -> None:
        """Repair the network, and plan no crash."""
        self._doom, self.weather, self.cut = None, honest, set()

    def roll_back(self, name: str, back: int) -> None:
        """Start a running node from its disk of `back` commits ago. Its anchor stays, and shows that."""
        seat, node = self.seats[name], self.node(name)
        earlier = sorted(set(self._commits[name]) - {len(seat.disk)})
        anchor = Anchored(node.head, node.heads.lineage, "")
        self._change_disk(name, seat.disk[: earlier[max(0, len(earlier) - 1 - back)]], anchor)
        self.faults["older disk"] += 1

    def recover(self, name: str, back: int) -> None:
        """Start a node from its seed and a backup that lacks the newest `back` links, if it then has the wallet."""
        backup = [record for record in self.seats[name].disk if record.kind in _IN_A_BACKUP]
        complete = next((i for i, record in enumerate(backup) if record.kind == "wallet-complete"), None)
        if complete is not None:
            recovered = note(RecoveredRecord(self.now.wall_ms, confirmed=False))
            self._recovered.add(name)
            kept = backup[: max(complete + 1, len(backup) - back)]
            self._change_disk(name, [*self._fresh_disk(), recovered, *kept], Anchored())
            self.faults["disk dead, recovered from words"] += 1

    def _change_disk(self, name: str, disk: list[Record], anchor: Anchored) -> None:
        seat = self.seats[name]
        self.stop(name)
        self.left.append((name, seat.disk))
        is_earlier = seat.disk[: len(disk)] == disk
        self._commits[name] = [height for height in self._commits[name] if is_earlier and height < len(disk)]
        seat.disk, seat.anchor = disk, anchor
        self.watch.signed_spends.pop(name, None)  # the bookings are expected to be lost
        self.restart(name)

    def accusations(self, liars: Collection[str] = ()) -> Iterator[str]:
        """Yield each stored complaint, lie or doubt that names an honest party whose disk was never replaced."""
        suspect = {self.key(name) for name in (*liars, *(name for name, _ in self.left))}
        for name in (*self.node_names, *self.coordinator_names):
            for entry in (read(r) for r in self.seats[name].disk if r.kind in {"complaint", "peer-doubted"}):
                is_complaint = isinstance(entry, ComplaintRecord)
                key = entry.about if is_complaint else entry.node
                if key not in suspect or (is_complaint and self._by_key[key] not in liars):
                    yield f"{name} accuses {self._by_key[key]} of {entry.code}"
            for attempt in self.roster_store_on_disk(name).dealings.attempts.values():
                lies = (lie for lie in attempt.lies() if lie.liar not in suspect)
                yield from (f"{name} holds that {self._by_key[lie.liar]} {lie.what}" for lie in lies)
