"""Runs one seed: a cluster with requests and faults, followed by an audit of its files.

The seed determines the wallet, the policies, the compromised parties, the requests and the faults. The state
machines are the real ones, the databases are real files, and `cluster.features.audit` checks the result.

The wallet is mostly a FROST 2-of-3, and otherwise a MuSig2 tree, an n-of-n or a FROST 3-of-5; each is generated once
per process. A run has at least 20 requests and up to t-1 malicious nodes. Some have an attacker with the
coordinator's key, a second coordinator, or spends through recovery leaves. In three of five seeds, only a node's peers
and its anchor, if any, can vouch for its disk. At least five of these faults occur:

- crashes before or after a commit, or after sending; a lost process; a wrong clock;
- loss, duplication, delay, reordering and corruption of messages, and partitions;
- nodes that are silent or slow, or send false signatures, nonces or verdicts;
- a coordinator that drops messages, or sends replayed, mixed or conflicting orders;
- freezes and tighter policies;
- a lost coordinator database, a node's rollback with or without its anchor, or its recovery from a peer's backup.
  Forked logs and unfinished requests on lost disks are expected, as is "not proven" after a coordinator's loss.

From seed 33 on, every third one also asks for proofs (BIP 322).

Seeds that change the roster (`rosters.py`) have fewer requests. Of those that change the nodes (`reshares.py`), half
have a cheating node and coordinator, and every tenth begins with two rival share links.

Every run must show that a rollback is detected if a reachable honest peer knows better, that one more honest request
is signed once the faults end, and that the audit blames no honest party. Disk faults are left to tests with real
processes.
"""

from __future__ import annotations

import contextlib
import hashlib
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from simulator.losses import Losses, shape_of
from simulator.outcome import Outcome, least_requests
from simulator.policies import BLOCKED, PAYEES, RESCUE, choose
from simulator.puppet import Puppet
from simulator.rosters import CHANGE_RULE, Rosters, changes_rosters
from simulator.simulated import AFTER, CLIENTS, OLDER, Kind, Prepared, Shape, Simulated, prepared
from simulator.weather import WEATHERS, Liar, Network, weather
from worlds.restarted import check_devices
from worlds.twins import unlike
from worlds.values import replace
from worlds.wire import honest
from worlds.world import Crash

from assent._device.auditing.audit import audit_files
from cluster.devices.client import Client
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.drills import copy_digest
from cluster.protocol.requests.proof_requests import write_claim
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import (
    Answer,
    ClockConfirmed,
    Freeze,
    NothingToAnswer,
    PolicyProposed,
    Thaw,
)
from curve import tagged_hash
from taproot import Claim, Coin, OutPoint, Payment, WalletPath, build_psbt

COIN_SATS = 100_000
HEALED_MS = 8_000
HEARD_WITHIN_MS = 2 * HEALED_MS
WINDOWS_MS = 2 * 3_600_000
"""The longest window of any simulated policy."""
PROBE_MS = 120_000
LONGEST_LIFE_MS = 90_000
FIRST_PROOF_SEED = 33

KINDS = (
    (Kind("frost", 2, 3), 14),
    (Kind("musig2", 2, 3), 3),
    (Kind("musig2", 3, 3), 1),
    (Kind("frost", 3, 5), 2),
)
"""The kinds of wallet and their relative frequencies."""


@contextmanager
def room() -> Iterator[Path]:
    """Choose a directory on a memory file system, if there is one."""
    shared = Path("/dev/shm")
    with tempfile.TemporaryDirectory(prefix="assent-sim-", dir=shared if shared.is_dir() else None) as name:
        yield Path(name)


def run_seed(seed: int) -> Outcome:
    """Run one seed, and audit it."""
    with room() as place:
        return run_in(seed, place)


def run_in(seed: int, place: Path, *, lies: bool = True) -> Outcome:
    """Run and audit a seed, keeping its files in `place`. Without lies there are no attackers and no data loss."""
    random = Random(f"assent/simulator/{seed}")
    kind = random.choices([kind for kind, _ in KINDS], [often for _, often in KINDS])[0]
    shape = shape_of(Random(f"assent/simulator/{seed}/shape"), kind.n) if lies else Shape()
    kind = replace(kind, coordinators=shape.coordinators, leaves=shape.leaves)
    story = Story(seed, random, prepared(kind), place, lies, shape)
    story.tell()
    world = story.world
    report = audit_files(world.files)
    digest = hashlib.sha256()
    for name in world.audited:
        disk = world.seats[name].disk
        for record in disk:
            digest.update(record.kind.encode() + record.wallet_id + record.body)
        digest.update(world.transcript(name).read_bytes())
    return Outcome(
        seed,
        report,
        frozenset(story.network.liars),
        len(world.views),
        story.faults + world.crashed,
        sum(view.final is not None for view in world.views),
        digest.hexdigest(),
        story.lively,
        story.unheard,
        story.unlike or story.rosters.wrong,
        story.losses,
        sum(view.final is not None and view.subject.route.name != "" for view in world.views),
        sum(view.final is not None and view.subject.proof is not None for view in world.views),
    )


def asks_for_proofs(seed: int) -> bool:
    """Return True if some of this seed's requests are for proofs."""
    return seed >= FIRST_PROOF_SEED and seed % 3 == 0 and not changes_rosters(seed)


def own_script(wallet: Wallet) -> bytes:
    """Return one of the wallet's own scripts."""
    return wallet.public.script(WalletPath(0, 1))


@dataclass
class Story:
    """The events of one seed."""

    seed: int
    random: Random
    made: Prepared
    place: Path
    lies: bool
    shape: Shape
    faults: Counter[str] = field(default_factory=Counter)
    coins: int = 0
    lively: bool = True
    unheard: str = ""
    unlike: str = ""

    def __post_init__(self) -> None:
        random = self.random
        self.world = Simulated(self.made, self.place, self.seed, self.shape)
        names = self.world.node_names
        most_evil = self.made.kind.t - 1
        evil = random.sample(names, random.choice((0, most_evil, most_evil)) if self.lies else 0)
        liars = {name: Liar(name, Random(f"{self.seed}/{name}")) for name in evil}
        self.network = Network(self.world, random, liars)
        self.puppet = Puppet(self.world, self.network, random)
        self.world.hook = self.network
        policies = self.policies(names)
        for name, text in policies.items():
            self.world.propose_policy(name, text)
        self.idle = Random(f"assent/simulator/{self.seed}/idle")
        lost = Random(f"assent/simulator/{self.seed}/losses")
        self.rosters = Rosters(self.world, self.network, self.seed, self.faults)
        self.losses = Losses(self.world, self.network, lost, policies, self.faults, lies=self.lies)

    def policies(self, names: tuple[str, ...]) -> dict[str, str]:
        """Choose policies for these nodes, with short delays if the roster changes in this run."""
        delays = CHANGE_RULE if changes_rosters(self.seed) else ""
        return {name: text + delays for name, text in choose(self.random, names).items()}

    def tell(self) -> None:
        """Run the whole scenario."""
        world, random = self.world, self.random
        world.run(ms=1_500)
        turns = least_requests(self.seed) + random.randrange(4)
        losses = self.losses.turns(turns)
        for turn in range(turns):
            self.request()
            self.spend_time(random.choice((60, 150, 400, 1_500)))
            self.answer()
            self.losses.owners(0.15)
            if turn % 2 or self.rosters.is_on:
                self.fault()
            self.rosters.turn()
            if turn in losses:
                self.losses.strike()
        self.unlike = unlike(self.world)
        self.heal()
        self.rosters.check()
        self.probe()
        self.end()

    def spend_time(self, ms: int) -> None:
        """Run events, restarting crashed machines after a delay."""
        world = self.world
        world.run(ms=ms)
        for name in world.audited:
            if world.seats[name].machine is None and self.random.random() < 0.8:
                world.restart(name)
        for name in world.audited:
            if world.seats[name].machine is not None and self.idle.random() < 0.15:
                world.snapshot(name)

    # Requests and replies.

    def request(self) -> None:
        """Make a client request a payment, usually from new UTXOs and sometimes from those of another request."""
        random = self.random
        if asks_for_proofs(self.seed) and random.random() < 0.3:
            claim = Claim(f"challenge {random.randrange(5)}", (WalletPath(0, 0), WalletPath(1, 2)))
            self.world.ask(random.choice(CLIENTS), write_claim(claim), life_ms=LONGEST_LIFE_MS)
            return
        if self.coins and random.random() < 0.15:
            first = random.randrange(max(0, self.coins - 3), self.coins)
        else:
            first, self.coins = self.coins, self.coins + 1
        count = 1 if random.random() < 0.85 else 2
        payee = random.choice((own_script(self.made.wallet), *PAYEES, *PAYEES))
        if random.random() < 0.03:
            payee = BLOCKED
        leaf = self.losses.random.choice(("", "", "", "", "alone", "some")) if self.shape.leaves else ""
        psbt = self.psbt(first, count, payee, random.randrange(5_000, 88_000, 1_000), leaf=leaf)
        if random.random() < 0.08:
            psbt = self.psbt(first, count, RESCUE, count * COIN_SATS - 900, rescue=True, leaf=leaf)
        life_ms = random.choice((15_000, 40_000, LONGEST_LIFE_MS))
        self.world.ask(random.choice(CLIENTS), psbt, life_ms=life_ms, leaf=leaf)

    def psbt(
        self, first: int, count: int, payee: bytes, amount_sats: int, *, rescue: bool = False, leaf: str = ""
    ) -> bytes:
        """Build a PSBT that spends a range of UTXOs."""
        coins = [
            Coin(OutPoint(tagged_hash("sim/coin", bytes([first + i])), 0), COIN_SATS, WalletPath(0, i))
            for i in range(count)
        ]
        return build_psbt(
            self.made.wallet.public,
            coins=coins,
            payments=[Payment(payee, amount_sats)],
            fee_sats=900 if rescue else self.random.choice((300, 900, 4_000)),
            change=None if rescue else WalletPath(1, 0),
            sequence=OLDER if leaf == "alone" else 0xFFFFFFFD,
            locktime=AFTER if leaf == "some" else 0,
        )

    def answer(self) -> None:
        """Make owners answer some of their questions, and approvers fetch the open requests."""
        world, random = self.world, self.random
        for name in world.node_names:
            node = world.running(name)
            for question in () if node is None else node.questions(world.clock(name)):
                if random.random() < 0.6 and world.running(name) is not None:
                    with contextlib.suppress(NothingToAnswer):
                        world.answer(name, Answer(question.subject, random.random() < 0.8))
        if random.random() < 0.1:
            self.person()
        if random.random() < 0.06:
            self.drill()

    def person(self) -> None:
        """Make an approver approve or reject the newest request."""
        world, random = self.world, self.random
        name = random.choice(tuple(world.people))
        person, request_id = world.person(name), world.views[-1].subject.request_id
        world.perform(name, person.look(None, world.now, world.entropy()))
        # The request cannot be fetched while the coordinator is down, or once it has ended.
        if world.run(lambda: request_id in person.views, ms=500):
            with contextlib.suppress(ValueError):
                world.perform(
                    name, person.says(request_id, random.random() < 0.8, world.now, world.entropy())
                )

    def drill(self) -> None:
        """Make a client start a drill."""
        world, wallet = self.world, self.made.wallet
        machine = world.seats[CLIENTS[0]].machine
        assert isinstance(machine, Client)
        _, step = machine.drill(wallet, copy_digest(wallet), world.now, world.entropy())
        world.perform(CLIENTS[0], step)

    # Faults.

    def fault(self) -> None:
        """Inject a random fault."""
        self.random.choices(
            (
                self.crash,
                self.kill,
                self.jump,
                self.turn_of_weather,
                self.lie,
                self.strike,
                self.drop,
                self.owner,
            ),
            (3, 1, 1, 2, 3, 3, 1, 1),
        )[0]()

    def crash(self) -> None:
        """Plan a crash for one of a machine's next steps, before or after its commit."""
        world, random = self.world, self.random
        name = random.choice(world.audited)
        moment = random.choice(("before", "committed", "sent"))
        world.crash = Crash(name, world.seats[name].steps + random.randrange(6), moment)

    def kill(self) -> None:
        """Kill a machine immediately."""
        name = self.random.choice(self.world.audited)
        self.world.stop(name)
        self.faults["kill"] += 1

    def jump(self) -> None:
        """Offset one machine's clock."""
        name = self.random.choice(self.world.audited)
        self.world.skew_ms[name] = self.random.choice((-3_600_000, -9_000, 0, 3_000, 8_000, 3_600_000))
        self.faults["clock"] += 1

    def turn_of_weather(self) -> None:
        """Change the network conditions."""
        name = self.random.choice(WEATHERS)
        self.network.hook = weather(name, self.random, self.world.node_names)
        self.faults[f"network {name}"] += name != "fair"

    def lie(self) -> None:
        """Change how a compromised node misbehaves, or inject a crash if there is none."""
        if not self.network.liars:
            self.kill()
            return
        liar = self.random.choice(tuple(self.network.liars.values()))
        liar.mood = self.random.choice(Liar.MOODS)
        self.faults[f"evil node {liar.mood}"] += liar.mood != "honest"

    def strike(self) -> None:
        """Run an attack with the coordinator's key."""
        if not self.lies:
            self.kill()
            return
        for _ in range(self.random.randint(1, 3)):
            self.puppet.strike()
        self.faults["evil coordinator"] += 1

    def drop(self) -> None:
        """Make the coordinator drop its messages to nodes for a while."""
        self.network.deaf = True
        self.world.run(ms=600)
        self.network.deaf = False
        self.faults["coordinator drops"] += 1

    def owner(self) -> None:
        """Make an owner freeze or thaw the wallet, or tighten a node's policy."""
        world, random = self.world, self.random
        name, wallet_id = random.choice(world.node_names), self.made.wallet.wallet_id
        node = world.running(name)
        if node is None:
            return
        said = random.choice(
            (
                Freeze(wallet_id),
                Thaw(wallet_id),
                Thaw(wallet_id),
                PolicyProposed(self.policies((name,))[name], NO_WALLET, ""),
            )
        )
        with contextlib.suppress(NothingToAnswer):
            world.answer(name, said)
        self.faults["owner"] += 1

    # Ending the run.

    def heal(self) -> None:
        """Restart all machines, and repair the clocks and the network. Compromised nodes stay compromised."""
        world = self.world
        world.crash, self.network.hook = None, honest
        world.skew_ms.clear()
        for name in world.audited:
            if world.seats[name].machine is None:
                world.restart(name)
        world.run(ms=HEALED_MS)
        self.rosters.approve_all()
        for _ in range(2):  # some distrust shows only once all nodes are connected again
            self.losses.owners()
            world.run(ms=HEALED_MS)
        honest_nodes = [name for name in world.node_names if name not in self.network.liars]
        self.unheard = world.unheard(honest_nodes, HEARD_WITHIN_MS)

    def probe(self) -> None:
        """Check liveness: after healing and all budget windows, a payment that every policy approves is signed."""
        world = self.world
        world.advance(WINDOWS_MS)
        world.run(ms=1_000)
        for name in world.node_names:
            for said in (ClockConfirmed(), Thaw(self.made.wallet.wallet_id)):
                with contextlib.suppress(NothingToAnswer):
                    world.answer(name, said)
        honest_nodes = self.made.kind.n - len(self.network.liars)
        if honest_nodes < self.made.kind.t:
            return
        view = world.ask("client", self.psbt(250, 1, own_script(self.made.wallet), 9_000), life_ms=PROBE_MS)
        self.lively = world.run(lambda: view.final is not None, ms=PROBE_MS)

    def end(self) -> None:
        """Wait until every request has ended, and close the files."""
        world = self.world
        world.advance(PROBE_MS + 120_000)
        world.run(ms=7_000)
        self.losses.check()
        check_devices(world)
        world.close()
