"""A whole cluster in one process, with a simulated clock, seeded randomness and a network that tests control.

The state machines (nodes, coordinators, clients and approvers) are the real ones; only the driver, sockets and
disks are simulated. A step's records reach the machine's `disk` before its messages are sent, so a crash at any
point is modelled by `restart()`, which reads the disk again.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from random import Random
from types import SimpleNamespace
from typing import TypedDict

from msgspec.structs import replace
from nacl.signing import SigningKey
from worlds.watch import Watch, WatchedJudge
from worlds.wire import Envelope, Hook, honest

from cluster.coordinator.coordinator import Coordinator
from cluster.devices.approver.approver_records import ApproverRecords
from cluster.devices.approver.person import Person
from cluster.devices.client import REQUEST_LIFE_MS, Client
from cluster.devices.client_views import KeygenView, SigningView
from cluster.devices.client_wallets import ClientWallets
from cluster.io.settings.files import profile_of_texts
from cluster.main.coordinator_features import COORDINATOR_FEATURES
from cluster.main.node_features import NODE_FEATURES
from cluster.protocol.keys.seed import Secrets
from cluster.protocol.machine.step import Notice, Now, Outgoing, Step
from cluster.protocol.members.roster_store import RECORD_KINDS, RosterStore
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import Decision, Kind, SignedMessage
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import Anchored, Body, Record
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import (
    ClientEntry,
    CoordinatorEntry,
    NodeEntry,
    PersonEntry,
    Roster,
    digest,
    wallet_keys,
)
from cluster.protocol.wallets.charter import Charter, CharterMember, LeafPlan, Outsider
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.frozen import Holds
from cluster.signer.judge.grants import Grants
from cluster.signer.judge.judgement import Judge, Judgement, Replies
from cluster.signer.judge.paid import PaidByChannel
from cluster.signer.judge.profiles import Profiles
from cluster.signer.judge.restored import RestoredHolds
from cluster.signer.judge.swaps import NodeSwaps
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import Answer, BackupShown, OwnerCommand
from cluster.signer.node.vault import Vault
from curve import SecretScalar, tagged_hash
from policy.budget.elapsed import Corrections, Moment
from policy.judging.granting import GrantLeft
from policy.judging.grants import Grant
from policy.quorum import Conditions

START_MS = 1_800_000_000_000


class TestIdentity:
    """An Ed25519 identity derived from a label."""

    __test__ = False

    def __init__(self, label: str) -> None:
        self._key = SigningKey(tagged_hash("test/identity", label.encode()))
        self.public = bytes(self._key.verify_key)

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte signature of `message`."""
        return self._key.sign(message).signature


class Common(TypedDict):
    """The constructor arguments that all state machines share."""

    roster: Roster
    roster_digest: bytes
    identity: TestIdentity
    boot_id: bytes


@dataclass(frozen=True)
class Crash:
    """A planned crash of machine `name` at step `at` (from 0).

    `moment` is "before" the step's records are stored, once they are "committed", or once its messages are
    "sent".
    """

    name: str
    at: int
    moment: str


@dataclass
class Seat:
    """One party: its identity, disk and state machine (None while stopped).

    `said` collects the messages that it sent, and `told` the notices for its owner.
    """

    name: str
    identity: TestIdentity
    disk: list[Record] = field(default_factory=list)
    machine: Node | Coordinator | Client | Person | None = None
    previous: Node | Coordinator | None = None
    boots: int = 0
    steps: int = 0
    wake_at_ms: int | None = None
    vault: Vault | None = None
    said: list[Outgoing] = field(default_factory=list)
    anchor: Anchored = field(default_factory=Anchored)
    told: list[Notice] = field(default_factory=list)
    chain: RecordLog = field(default_factory=MemoryLog)


@dataclass
class ScriptedJudge:
    """A stub judge whose verdict comes from `decide`, which approves by default.

    It has no budgets, freezes or grants, and always trusts the clock.
    """

    name: str
    decide: Callable[[Subject, bool | None], Decision] = lambda subject, said: Decision.APPROVE
    need_nodes: int = 0
    roles: tuple[str, ...] = ()
    booked: dict[bytes, list[bytes]] = field(default_factory=dict)
    profiles: Profiles = field(default_factory=lambda: Profiles(profile_of_texts, "regtest"))
    swaps: NodeSwaps = field(default_factory=lambda: NodeSwaps(MemoryLog()))
    channel_gates: dict = field(default_factory=dict)
    chain_report: object = None
    paid: PaidByChannel | None = None
    restored: RestoredHolds = field(default_factory=RestoredHolds)

    def use_proofs(self, rules: object) -> None:
        pass

    def with_payments(self) -> PaidByChannel:
        self.paid = self.paid or PaidByChannel(MemoryLog())
        return self.paid

    def judge(self, subject: Subject, words: Replies, now: Now) -> Judgement:
        decision = self.decide(subject, None if words.owner is None else words.owner.yes)
        codes = () if decision is Decision.APPROVE else (f"policy-{decision.name.lower()}",)
        digest_ = tagged_hash("test/policy", self.name.encode())
        return Judgement(
            decision,
            codes,
            digest_,
            codes,
            Conditions(self.need_nodes, self.roles),
            ("pay?",),
            asks_owner=decision is Decision.ASK,
        )

    @property
    def clock_in_doubt(self) -> bool:
        return False

    @property
    def clock_vouched(self) -> bool:
        return True

    is_undated = False

    def frozen(self, wallet_id: bytes) -> str:
        return ""

    suspensions = SimpleNamespace(
        keys=frozenset(), fault=lambda *party: "", counted=lambda keys, *_: frozenset(keys)
    )

    @property
    def holds(self) -> Holds:
        return Holds(Roster(1, "regtest", bytes(32), 1, (), (), (), ()))

    def book(self, kept: SignedRecord, wallet_id: bytes) -> None:
        """Record the session id under the spend id."""
        self.booked.setdefault(kept.spend_id, []).append(kept.session_id)

    def choose(self, now: Now) -> Mapping[bytes, int]:
        return {}

    def needs(self, kept: SignedRecord, wallet_id: bytes) -> bool:
        return False

    def budget_time(self, now: Now) -> int:
        return now.wall_ms

    @property
    def corrections(self) -> Corrections:
        return Corrections()

    def moment(self, now: Now) -> Moment:
        return Moment(now.wall_ms, sure=True)

    def see_clock(self, now: Now) -> None:
        """Do nothing."""

    @property
    def grants(self) -> Grants:
        return Grants(bytes(32))

    def left_of(self, grant: Grant, wallet: Wallet) -> GrantLeft | None:
        return None

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Do nothing: the signing handler restores the bookings."""

    def clock_entry(self, now: Now) -> Body | None:
        return None

    def recovery_entry(self, now: Now) -> RecoveredRecord | None:
        return None

    def confirm_clock(self, now: Now, *, by_peers: bool = False) -> None:
        """Do nothing."""

    def digest_for(self, wallet_id: bytes) -> bytes:
        return tagged_hash("test/policy", self.name.encode())


class World:
    """A t-of-n cluster of nodes, coordinators, clients and approvers that share a clock and a network.

    `people` maps each approver in the roster to their roles; `client_of` names the approver who owns the
    clients. `scheme`, `outsiders` and `leaves` go into the charters of new wallets. If `vouched` is true, a
    starting node trusts its record log without asking its peers about a rollback.
    """

    scheme: str = "frost"
    network: str = "regtest"
    vouched: bool = True
    outsiders: tuple[Outsider, ...] = ()
    leaves: tuple[LeafPlan, ...] = ()
    clients: tuple[str, ...] = ("client",)
    start_ms: int = START_MS
    listed: int = 4

    def __init__(
        self,
        t: int = 2,
        n: int = 3,
        *,
        seed: int = 1,
        judges: Callable[[str], Judge] | None = None,
        hook: Hook = honest,
        crash: Crash | None = None,
        people: Mapping[str, tuple[str, ...]] | None = None,
        client_of: str = "",
        coordinators: tuple[str, ...] = ("coord",),
    ) -> None:
        self.crash = crash
        self.watch = self.new_watch()
        self.random = Random(seed)
        self.now = Now(self.start_ms, 1_000)
        self.t, self.n = t, n
        self.hook = hook
        self._wire: list[tuple[int, int, Envelope]] = []
        self._count = 0
        self.node_names = self.name_nodes()
        self.people, self.client_of = dict(people or {}), client_of
        self.coordinator_names = coordinators
        names = (*self.node_names, *coordinators, *self.clients, *self.people)
        self.seats = {name: Seat(name, TestIdentity(name)) for name in names}
        self._judges = judges or ScriptedJudge
        self.roster = self._roster()
        self.roster_digest = digest(encode(self.roster))
        self._by_key = {seat.identity.public: name for name, seat in self.seats.items()}
        for name in self.seats:
            self.restart(name)
        # All greet first, so that the coordinator relays each node's first clock query to all the others.
        self._wire = sorted(
            (at, n - self._count * (sent.kind is Kind.HELLO), sent) for at, n, sent in self._wire
        )

    # Construction.

    def name_nodes(self) -> tuple[str, ...]:
        """Return the names of the `n` nodes, in the roster's order."""
        return tuple(f"node{i}" for i in range(self.n))

    def _secrets(self, name: str, index: int) -> Secrets:
        label = (name.encode(), bytes([index]))
        return Secrets(
            SecretScalar.from_bytes(tagged_hash("test/host", *label)),
            SecretScalar.from_bytes(tagged_hash("test/signing", *label)),
        )

    def _roster(self) -> Roster:
        nodes = tuple(
            NodeEntry(
                name,
                self.seats[name].identity.public,
                tagged_hash("test/transport", name.encode()),
                tuple(self._secrets(name, i).host_key.point().to_bytes() for i in range(self.listed)),
                tuple(self._secrets(name, i).signing_key.point().to_bytes() for i in range(self.listed)),
                f"role{i}",
            )
            for i, name in enumerate(self.node_names)
        )
        coordinators = tuple(
            CoordinatorEntry(
                name,
                self.seats[name].identity.public,
                tagged_hash("test/transport", name.encode()),
                f"tcp://127.0.0.1:{5555 + i}",
            )
            for i, name in enumerate(self.coordinator_names)
        )
        clients = tuple(
            ClientEntry(
                name,
                self.seats[name].identity.public,
                tagged_hash("test/transport", name.encode()),
                self.client_of,
            )
            for name in self.clients
        )
        people = tuple(
            PersonEntry(
                name, self.seats[name].identity.public, tagged_hash("test/transport", name.encode()), roles
            )
            for name, roles in self.people.items()
        )
        return Roster(1, self.network, tagged_hash("test/cluster"), 1, nodes, coordinators, clients, people)

    def charter(self, index: int = 0, name: str = "vault") -> Charter:
        """Return a t-of-n charter for all nodes. In a script tree, the first t cosigners are the favourite quorum."""
        members = tuple(CharterMember(e.identity, *wallet_keys(e, index)) for e in self.roster.nodes)
        spec = next(known for known in SCHEMES if known.startswith(self.scheme + " ")).partition(" ")[2]
        wallet_id = tagged_hash("test/wallet", name.encode(), bytes([index]))
        charter = Charter(
            1,
            self.network,
            self.roster.cluster_id,
            wallet_id,
            name,
            self.scheme,
            spec,
            index,
            self.t,
            members,
            self.outsiders,
            (),
            self.leaves,
        )
        return replace(charter, favourite=charter.cosigners[: self.t]) if charter.is_tree else charter

    # Simulation.

    def new_watch(self) -> Watch:
        """Return the invariant checker that sees every step."""
        return Watch()

    def clock(self, name: str) -> Now:
        """Return a machine's time. All machines share one clock unless a subclass overrides this."""
        del name
        return self.now

    def entropy(self) -> bytes:
        """Return 32 seeded random bytes."""
        return self.random.randbytes(32)

    def stop(self, name: str) -> None:
        """Kill a machine, keeping only its disk."""
        self.seats[name].machine = None
        self.seats[name].wake_at_ms = None

    def restart(self, name: str) -> None:
        """Start a machine from its disk."""
        seat = self.seats[name]
        seat.boots += 1
        seat.chain = self.chain(name)
        boot_id = tagged_hash("test/boot", name.encode(), seat.boots.to_bytes(4, "big"))[:16]
        roster_store = self.roster_store_on_disk(name)
        common = Common(
            roster=roster_store.roster,
            roster_digest=self.roster_digest,
            identity=seat.identity,
            boot_id=boot_id,
        )
        connected = [self.seats[one].identity.public for one in self.coordinator_names]
        if roster_store.history.links:
            connected = [entry.identity for entry in roster_store.roster.coordinators]
        if name in self.node_names:
            seat.vault = self.new_vault(name)
            watched = self.watch.judges[name] = WatchedJudge(self.judge(name))
            seat.machine = Node(
                vault=seat.vault,
                judge=watched,
                records=seat.chain,
                anchored=seat.anchor,
                features=NODE_FEATURES,
                **common,
            )
            if self.vouched:
                seat.machine.heads._vouched, seat.machine.heads._rebuilt = True, False
        elif name in self.coordinator_names:
            seat.machine = Coordinator(records=seat.chain, features=COORDINATOR_FEATURES, **common)
        elif name in self.people:
            seat.machine = Person(
                book=ApproverRecords.of(seat.disk),
                coordinators=connected,
                records=seat.disk,
                read_texts=profile_of_texts,
                roster_store=roster_store,
                **common,
            )
        else:
            seat.machine = Client(
                book=ClientWallets.of(seat.disk),
                records=seat.disk,
                coordinators=connected,
                roster_store=roster_store,
                **common,
            )
        previous, seat.previous = seat.previous, None
        if isinstance(previous, Node):
            seat.machine.take_over(previous)
        self.perform(name, seat.machine.start(self.clock(name), self.entropy()))

    def new_vault(self, name: str) -> Vault:
        """Return an empty vault with a node's keys."""
        return Vault(lambda index: self._secrets(name, index), tagged_hash("test/seal", name.encode()))

    def roster_store_on_disk(self, name: str) -> RosterStore:
        """Return the roster changes in a machine's records."""
        seat = self.seats[name]
        roster_store = RosterStore(self.roster, seat.identity.public)
        if any(record.kind in {"roster-link", "member-statement"} for record in seat.disk):
            for record in seat.disk:
                if record.kind in RECORD_KINDS:
                    roster_store.apply(read(record))
        return roster_store

    def snapshot(self, name: str, kept_ms: int = 0) -> None:
        """Make a machine take a snapshot that archives the requests which ended more than `kept_ms` ago."""
        machine = self.seats[name].machine
        assert isinstance(machine, Node | Coordinator)
        request_store = machine.signing.tickets if isinstance(machine, Node) else machine.signing.jobs
        request_store.kept_ms = kept_ms
        self.perform(name, machine.snapshot(self.clock(name), self.entropy()))

    def chain(self, name: str) -> RecordLog:
        """Return a record log over a machine's disk."""
        return MemoryLog(self.seats[name].disk)

    def judge(self, name: str) -> Judge:
        """Create a node's judge with the `judges` factory. The default judge approves everything."""
        return self._judges(name)

    def perform(self, name: str, step: Step) -> None:
        """Store a step's records and then send its messages, as the driver does. Apply a planned crash."""
        seat = self.seats[name]
        dies = self.crash is not None and (self.crash.name, self.crash.at) == (name, seat.steps)
        moment = self.crash.moment if self.crash is not None and dies else ""
        seat.steps += 1
        if moment != "before":
            seat.disk.extend(step.store)
            seat.wake_at_ms = step.wake_at_ms
            seat.told.extend(step.notify)
            self.watch.look(name, seat.identity.public, step, seat.disk)
            for outgoing in step.send if moment != "committed" else ():
                seat.said.append(outgoing)
                self.send(name, outgoing)
        if dies:
            self.stop(name)
        elif isinstance(seat.machine, Node | Coordinator) and seat.machine.next_roster is not None:
            seat.previous = seat.machine
            self.restart(name)  # as the driver does after a change of the roster

    def send(self, name: str, outgoing: Outgoing) -> None:
        """Pass a message through the hook and queue the results for delivery."""
        addressee = self._by_key[outgoing.addressee]
        for envelope in self.hook(Envelope(name, addressee, outgoing.letter, outgoing.signature)):
            self._count += 1
            at = self.now.monotonic_ms + envelope.delay_ms
            heapq.heappush(self._wire, (at, self._count, envelope))

    def advance(self, ms: int) -> None:
        """Advance the clock without running any event."""
        self.now = Now(self.now.wall_ms + ms, self.now.monotonic_ms + ms, self.now.asleep_ms)

    def step(self) -> None:
        """Run the next event: deliver a message or fire a machine's timer."""
        wakes = [
            (s.wake_at_ms, s.name) for s in self.seats.values() if s.machine and s.wake_at_ms is not None
        ]
        wake_at, sleeper = min(wakes, default=(None, ""))
        if self._wire and (wake_at is None or self._wire[0][0] <= wake_at):
            at, _, envelope = heapq.heappop(self._wire)
            self.advance(max(0, at - self.now.monotonic_ms))
            self.deliver(envelope)
        elif wake_at is not None:
            self.advance(max(1, wake_at - self.now.monotonic_ms))
            machine = self.seats[sleeper].machine
            assert machine is not None
            self.perform(sleeper, machine.tick(self.clock(sleeper), self.entropy()))
        else:
            self.advance(1_000)

    def deliver(self, envelope: Envelope) -> None:
        """Deliver a message, or drop it if the addressee is stopped."""
        machine = self.seats[envelope.addressee].machine
        if machine is None:
            return
        sender = self.seats[envelope.sender].identity.public
        now = self.clock(envelope.addressee)
        step = machine.receive(sender, envelope.letter, envelope.signature, now, self.entropy())
        self.perform(envelope.addressee, step)

    def run(self, until: Callable[[], bool] = lambda: False, *, ms: int = 60_000) -> bool:
        """Run events until `until()` is true (return True) or `ms` of simulated time have passed (return False)."""
        end = self.now.monotonic_ms + ms
        while not until():
            if self.now.monotonic_ms >= end:
                return False
            self.step()
        return True

    # Shorthand.

    def node(self, name: str) -> Node:
        """Return a running node."""
        machine = self.seats[name].machine
        assert isinstance(machine, Node)
        return machine

    @property
    def coordinator(self) -> Coordinator:
        """The running coordinator."""
        machine = self.seats["coord"].machine
        assert isinstance(machine, Coordinator)
        return machine

    @property
    def client(self) -> Client:
        """The running client."""
        machine = self.seats["client"].machine
        assert isinstance(machine, Client)
        return machine

    def person(self, name: str) -> Person:
        """Return an approver's running state machine."""
        machine = self.seats[name].machine
        assert isinstance(machine, Person)
        return machine

    def says(self, name: str, request_id: bytes, yes: bool, *, ms: int = 60_000) -> None:
        """Make an approver fetch a request and approve or reject it."""
        self.perform(name, self.person(name).look(None, self.now, self.entropy()))
        if not self.run(lambda: request_id in self.person(name).views, ms=ms):
            raise AssertionError(
                f"{name} cannot read it: {self.person(name).trouble} {self.person(name).unread}"
            )
        self.perform(name, self.person(name).says(request_id, yes, self.now, self.entropy()))

    def answer_change(self, name: str, change_id: bytes, yes: bool) -> None:
        """Make an approver fetch a policy change and consent to it or cancel it."""
        person = self.person(name)
        self.perform(name, person.look(set(), self.now, self.entropy()))
        if not self.run(lambda: change_id in person.changes.views):
            raise AssertionError(f"{name} cannot read it: {person.trouble} {person.changes.unread}")
        self.perform(name, person.answer_change(change_id, yes, self.now, self.entropy()))

    def answer(self, name: str, answer: OwnerCommand) -> None:
        """Give a node a command from its owner."""
        self.perform(name, self.node(name).answer(answer, self.clock(name), self.entropy()))

    def propose(self, charter: Charter) -> KeygenView:
        """Make the client propose a wallet."""
        subject, step = self.client.propose(charter, self.now, self.entropy())
        self.perform("client", step)
        return self.client.keygen[subject]

    def make_wallet(self, index: int = 0, name: str = "vault", *, ms: int = 60_000) -> Wallet:
        """Run key generation to completion, with every owner agreeing, and return the wallet."""
        charter = self.charter(index, name)
        view = self.propose(charter)
        subject = digest(encode(charter))
        agreed = set()

        def willing() -> bool:
            for name in self.node_names:
                node = self.seats[name].machine
                if not isinstance(node, Node):
                    continue
                plan = node.plan(subject)
                if plan is not None and plan.stage == "proposed" and name not in agreed:
                    agreed.add(name)
                    self.answer(name, Answer(subject, True, accepts_unreviewed=True))
                if plan is not None and plan.stage == "made":
                    wallet = node.keygen.wallets[charter.wallet_id]
                    self.answer(name, BackupShown(charter.wallet_id, wallet.acknowledgement))
            return view.wallet is not None

        if not self.run(willing, ms=ms):
            raise AssertionError(f"no wallet: {view.state} {view.codes} {self.client.trouble}")
        assert view.wallet is not None
        return view.wallet

    def request(
        self,
        wallet: Wallet,
        psbt: bytes,
        note_text: str = "",
        *,
        life_ms: int = REQUEST_LIFE_MS,
        intent: SignedMessage | None = None,
        leaf: str = "",
        names: Mapping[int, str] | None = None,
        have_moved: bool = False,
    ) -> SigningView:
        """Make the client request signatures for a PSBT. `names` has its payees' names, by output."""
        claims = tuple(ClaimedName(*item, have_moved) for item in sorted((names or {}).items()) if item[1])
        request_id, step = self.client.request(
            wallet,
            psbt,
            note_text,
            self.now,
            self.entropy(),
            life_ms=life_ms,
            intent=intent,
            leaf=leaf,
            names=claims,
        )
        self.perform("client", step)
        return self.client.signing[request_id]
