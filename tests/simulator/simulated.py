"""A world with real databases, message transcripts, and clocks that may differ between machines."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import permutations
from pathlib import Path

from simulator.policies import PEOPLE
from worlds.watch import Watch
from worlds.wire import Envelope
from worlds.world import START_MS, World

from cluster.devices.client import Client
from cluster.devices.client_views import SigningView
from cluster.io.settings.files import profile_of_texts
from cluster.io.storage.anchor import Anchor
from cluster.io.storage.archive import Archive
from cluster.io.storage.store import Store
from cluster.io.storage.transcript_file import TranscriptFile
from cluster.protocol.machine.step import Now, Outgoing, Step
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import NO_WALLET, Head, Record
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.heads import LineageRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.wallets.charter import LeafPlan
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import PolicyProposed
from curve import tagged_hash

CLIENTS = ("client", "till")
COORDINATORS = ("coord", "spare")
OLDER, AFTER = 4_320, 1_000
LEAVES = (
    LeafPlan("alone", "pk", (1,), 1, older=OLDER),
    LeafPlan("some", "multi", (0, 1, 2), 2, after=AFTER),
)
"""The optional recovery leaves: one node after a delay, and two with separate keys."""
KEYGEN_MS = 600_000
"""How long before the start of a run its wallet was created."""


@dataclass(frozen=True)
class Kind:
    """The kind of wallet in a run."""

    scheme: str
    t: int
    n: int
    coordinators: int = 1
    leaves: bool = False


@dataclass(frozen=True)
class Shape:
    """The set-up of a run: coordinators, recovery leaves and rollback detection.

    If `vouched` is true, starting nodes trust their disks. Otherwise they check with their peers, and those in
    `anchored` with their anchors too.
    """

    coordinators: int = 1
    leaves: bool = False
    vouched: bool = True
    anchored: frozenset[str] = frozenset()


class Unwatched(Watch):
    """Disables the step-by-step invariants, so that only the audit detects violations."""

    def look(self, *_: object) -> None:
        """Do nothing."""


class Cluster(World):
    """A world with real judges, two clients and two approvers."""

    clients = CLIENTS

    def __init__(self, kind: Kind, *, seed: int = 1) -> None:
        self.scheme, self.leaves = kind.scheme, LEAVES if kind.leaves else ()
        coordinators = COORDINATORS[: kind.coordinators]
        super().__init__(kind.t, kind.n, seed=seed, people=PEOPLE, coordinators=coordinators)

    def new_watch(self) -> Watch:
        return Unwatched()

    def judge(self, name: str) -> Judge:
        return PolicyJudge(
            self.roster_store_on_disk(name).roster,
            self.seats[name].identity.public,
            profile_of_texts,
            self.seats[name].chain,
        )

    def restart(self, name: str) -> None:
        disk = self.seats[name].disk
        if not disk and name not in self.clients:
            disk.append(note(RosterRecord(self.now.wall_ms, encode(self.roster))))
        super().restart(name)


@dataclass(frozen=True)
class Prepared:
    """All disks after a key generation, so that many seeds can share one."""

    kind: Kind
    disks: dict[str, tuple[Record, ...]]
    wallet: Wallet


@cache
def prepared(kind: Kind) -> Prepared:
    """Run a deterministic key generation and return the disks."""
    world = Cluster(kind)
    wallet = world.make_wallet()
    world.run(ms=500)
    disks = {name: tuple(seat.disk) for name, seat in world.seats.items()}
    disks = {**disks, **dict.fromkeys(world.clients, disks["client"])}  # only that client proposed the wallet
    return Prepared(kind, disks, wallet)


def _nothing(head: Head) -> None:
    """Do nothing; the default callback after a commit."""


class Disk(list[Record]):
    """A machine's records, the database that stores them, and a callback for commits."""

    def __init__(self, store: Store, committed: Callable[[Head], None] = _nothing) -> None:
        super().__init__(store.read())
        self.store = store
        self._committed = committed

    def extend(self, records: Iterable[Record]) -> None:
        new = list(records)
        if new:
            head = self.store.append(new)
            super().extend(new)
            self._committed(head)


class Simulated(Cluster):
    """One run: the cluster of a prepared wallet, with real files under `place`."""

    start_ms = START_MS + KEYGEN_MS

    def __init__(self, made: Prepared, place: Path, seed: int, shape: Shape = Shape()) -> None:
        self.made, self.place, self.vouched = made, place, shape.vouched
        self.skew_ms: dict[str, int] = {}
        self.transcripts: dict[str, TranscriptFile] = {}
        self.views: list[SigningView] = []
        self.crashed: Counter[str] = Counter()
        self.commits: dict[str, list[int]] = {}
        self.left: dict[Path, list[Record]] = {}
        self._archives: list[Archive] = []
        self.anchors = {name: self.new_anchor(name) for name in sorted(shape.anchored)}
        for anchor in self.anchors.values():
            anchor.create()
        super().__init__(made.kind, seed=seed)

    @property
    def audited(self) -> tuple[str, ...]:
        """The parties whose files are audited."""
        return (*self.node_names, *self.coordinator_names)

    def database(self, name: str) -> Path:
        return self.place / f"{name}.sqlite3"

    def transcript(self, name: str) -> Path:
        return self.place / f"{name}.transcript"

    def new_anchor(self, name: str) -> Anchor:
        """Create an anchor for a node, without a file yet."""
        return Anchor(
            self.place / f"{name}.{len(self.left)}.anchor", tagged_hash("test/anchor", name.encode())
        )

    @property
    def files(self) -> tuple[Path, ...]:
        """List the files to audit, including those of removed disks."""
        return (*(f(name) for name in self.audited for f in (self.database, self.transcript)), *self.left)

    # Disks.

    def restart(self, name: str) -> None:
        seat = self.seats[name]
        if name in self.audited:
            self._reopen(name)
        elif not seat.disk:
            seat.disk = list(self.made.disks[name])
        if name in self.anchors:
            seat.anchor = self.anchors[name].read()
        World.restart(self, name)

    def snapshot(self, name: str, kept_ms: int = 0) -> None:
        archive = self.seats[name].chain
        while isinstance(archive, Archive) and archive.mark_more():
            pass
        super().snapshot(name, kept_ms)

    def chain(self, name: str) -> RecordLog:
        disk = self.seats[name].disk
        if not isinstance(disk, Disk):
            return super().chain(name)
        self._archives.append(Archive(disk.store))
        return self._archives[-1]

    def _reopen(self, name: str) -> None:
        seat, path = self.seats[name], self.database(name)
        if isinstance(seat.disk, Disk):
            seat.disk.store.close()
            seat.disk = Disk(Store.open(path), self._after_commit(name))
            return
        self.transcripts[name] = TranscriptFile(self.transcript(name), seat.identity.public)
        self._make(name, self.made.disks[name])

    def _make(self, name: str, records: Sequence[Record]) -> None:
        """Create a database with these records."""
        store = Store.create(self.database(name))
        store.append(records)
        self.seats[name].disk = Disk(store, self._after_commit(name))
        self.commits[name] = [len(records)]

    def _after_commit(self, name: str) -> Callable[[Head], None]:
        """Record the commit boundary and advance the anchor, as the runtime does."""

        def committed(head: Head) -> None:
            self.commits[name].append(head.height)
            node = self.running(name)
            if name in self.anchors and node is not None and node.heads.settled:
                self.anchors[name].write(head, node.heads.lineage)

        return committed

    def change_disk(self, name: str, records: Sequence[Record], *, keep: bool = True) -> None:
        """Replace a machine's disk. The old one is either kept for the audit or deleted."""
        self.stop(name)
        disk = self.seats[name].disk
        assert isinstance(disk, Disk)
        self._outlast_lineage_second(name)
        disk.store.close()
        if keep:
            path = self.place / f"{name}-left{len(self.left)}.sqlite3"
            self.left[path] = list(disk)
            copy = Store.create(path)
            copy.append(disk)
            copy.close()
        for file in self.place.glob(f"{name}.sqlite3*"):
            file.unlink()
        self._make(name, records)

    def _outlast_lineage_second(self, name: str) -> None:
        """Keep a stopped node down for a second if it began a lineage in this one.

        Lineage numbers count seconds, so nodes rely on a restore and a restart taking that long.
        """
        second = self.clock(name).wall_ms // 1_000
        bodies = map(read, self.seats[name].disk)
        if any(isinstance(body, LineageRecord) and body.at_ms // 1_000 == second for body in bodies):
            self.run(ms=1_000)

    def lose_transcript(self, name: str) -> None:
        """Delete a machine's transcript."""
        self.transcripts[name].close()
        self.transcript(name).unlink()
        self.transcripts[name] = TranscriptFile(self.transcript(name), self.seats[name].identity.public)

    def close(self) -> None:
        """Close all files, so that the audit can read them."""
        for name in self.audited:
            self.stop(name)
            disk = self.seats[name].disk
            assert isinstance(disk, Disk)
            disk.store.close()
            self.transcripts[name].close()
        while self._archives:
            self._archives.pop().close()

    # Clocks.

    def clock(self, name: str) -> Now:
        return Now(self.now.wall_ms + self.skew_ms.get(name, 0), self.now.monotonic_ms)

    # Crashes.

    def perform(self, name: str, step: Step) -> None:
        super().perform(name, step)
        if self.seats[name].machine is None and self.crash is not None:
            self.crashed[f"crash {self.crash.moment}"] += 1
            self.crash = None

    # Network.

    def send(self, name: str, outgoing: Outgoing) -> None:
        if name in self.transcripts:
            self.transcripts[name].said(
                outgoing.addressee, outgoing.letter, outgoing.signature, self.clock(name).wall_ms
            )
        super().send(name, outgoing)

    def deliver(self, envelope: Envelope) -> None:
        name = envelope.addressee
        if name in self.transcripts and self.seats[name].machine is not None:
            sender = self.seats[envelope.sender].identity.public
            at_ms = self.clock(name).wall_ms
            self.transcripts[name].heard(sender, envelope.letter, envelope.signature, at_ms)
        super().deliver(envelope)

    # Clients.

    def ask(self, client: str, psbt: bytes, *, life_ms: int, leaf: str = "") -> SigningView:
        """Make a client request signatures for the key path or a leaf."""
        machine, wallet = self.seats[client].machine, self.made.wallet
        assert isinstance(machine, Client)
        request_id, step = machine.request(
            wallet, psbt, "", self.now, self.entropy(), life_ms=life_ms, leaf=leaf
        )
        self.perform(client, step)
        self.views.append(machine.signing[request_id])
        return self.views[-1]

    def running(self, name: str) -> Node | None:
        """Return a node, or None if it is stopped."""
        machine = self.seats[name].machine
        return machine if isinstance(machine, Node) else None

    def unheard(self, names: Sequence[str], within_ms: int) -> str:
        """Describe a node that lacks a recent heartbeat from a peer, or return ""."""
        for name, other in permutations(names, 2):
            peer = self.node(name).beats.peers[self.seats[other].identity.public]
            if peer.fresh_ms is None or self.clock(name).monotonic_ms - peer.fresh_ms > within_ms:
                return f"{name} does not hear {other}"
        return ""

    def propose_policy(self, name: str, text: str) -> None:
        """Make a node's owner activate a profile."""
        self.answer(name, PolicyProposed(text, NO_WALLET, ""))
