"""A fuzzer for compromised parties in a cluster busy with requests, drills, freezes, data loss and restarts.

The compromised parties (liars) run normally, but some of their messages are mutated in transit, and the
attacker sends more with their keys. No honest node may sign anything that its policy and approvers did not
allow.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Callable
from random import Random

from worlds.altered_messages import Liars
from worlds.evil import signed_by
from worlds.losing import lose
from worlds.outside import Outsiderly
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.wire import Envelope, honest

from cluster.devices.client import Client
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import Cosigned, Kind
from cluster.protocol.records.journal import RequestRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.drills import copy_digest
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.signer.node.owner_commands import Freeze, NothingToAnswer, Thaw

MAX_FEE_SATS = 5_000
"""The fee limit of `FRIENDS`."""

FOREIGN = b"\x00\x14" + b"\x66" * 20
"""A script outside the friends list, so paying it needs an approver."""

PAYEES = {"frost": (None, STRANGER, FOREIGN), "musig2": (*(None,) * 8, STRANGER, FOREIGN)}
"""None means the wallet itself. Other payees make every party derive a whole gap of addresses, which is slow
for a script tree.
"""

OFTEN = {Kind.HELLO, Kind.HEARTBEAT, Kind.BEATS}
"""The message kinds that are sent periodically."""

RARE = 6
"""A message kind seen fewer times than this gets more mutations."""

ONCE = 10**9
"""The period of an event that happens once: a cluster-wide freeze is allowed only once in 30 days."""

POLICY = f"""\
{FRIENDS}\
  - name: others
    when: {{pays_only: anyone}}
    then: {{ask: {{people: {{security: 1}}}}}}
freeze: {{by_others_up_to: 2min}}
"""
FREEZE_MS = 60_000
CLIENTS = ("client", "thief")
EVERYBODY = ("node0", "node1", "node2", "coord", "spare", *CLIENTS, "eva")


class _World(PolicedWorld):
    """A world with two clients, one of which may be compromised."""

    clients = CLIENTS


class LyingStorm:
    """A world, its compromised parties and a seeded sequence of events and attacks."""

    def __init__(self, scheme: str, names: tuple[str, ...], seed: int) -> None:
        self.random = Random(seed)
        self.core = Outsiderly("core")
        world = self.world = _World(
            POLICY, people={"eva": ("security",)}, seed=seed, coordinators=("coord", "spare")
        )
        world.scheme = scheme
        if scheme == "musig2":
            world.outsiders = (self.core.entry(),)
        heard: list[Envelope] = []

        def receive(envelope: Envelope) -> list[Envelope]:
            heard.append(envelope)
            return [envelope]

        world.hook = receive
        self.wallet = world.make_wallet()
        self.liars = Liars(self.random, world=world, wallet=self.wallet, names=names)
        for envelope in heard:
            self.liars.receive(envelope)
        self._client("thief").book = world.client.book
        world.hook = self.on_the_way
        self.views: list[tuple[str, SigningView, Outsiderly]] = []
        self.cosigned: dict[bytes, Cosigned] = {}
        self.approved: set[bytes] = set()
        self.blows, self.asked = 0, 0
        self.biding = False
        self.kinds: Counter[str] = Counter()
        self.lately: Counter[Kind] = Counter()  # limits lies; otherwise replies trigger more, without end
        self.eva_speaks()  # so that the corpus has messages from every party

    # Events.

    def blow(self) -> None:
        """Run the events that are due, then send one forged message."""
        self.lately.clear()
        for every, first, event in self._events():
            if self.blows % every == first:
                event()
        if self.blows % 5 == 0:
            self.world.run(ms=self.random.choice((1, 6, 40, 300, 3_000)))
        ways: tuple[Callable[[], None], ...] = (
            self.alter, self.alter, self.alter, self.alter, self.alter_for_another, self.replay, self.resend,
        )  # fmt: skip
        way = self.random.choice(ways)
        self.kinds[way.__name__] += 1
        self.blows += 1
        way()

    def _events(self) -> tuple[tuple[int, int, Callable[[], None]], ...]:
        return (
            (100, 2, self.leave_one),
            (25, 5, self.ask),
            (50, 30, self.eva_speaks),
            (50, 20, self.lose_a_coordinator),
            (100, 60, self.come_back),
            (150, 70, self.drill),
            (150, 75, self.restart_one),
            (100, 80, self.sign_last),
            (ONCE, 62, self.freeze),
            (ONCE, 99, self.thaw),
        )

    def ask(self) -> None:
        """Request a payment to the wallet itself, a friend or another payee, sometimes with a forbidden fee."""
        self.asked += 1
        name = self.random.choice(CLIENTS)
        psbt = payment(
            self.wallet,
            label=f"{self.asked}",
            coins=self.random.choice((1, 2)),
            script=self.random.choice(PAYEES[self.world.scheme]),
            fee_sats=self.random.choice((500, 500, MAX_FEE_SATS + 1)),
        )
        self._request(name, psbt, Outsiderly("core"))

    def leave_one(self) -> None:
        """Stop all nodes but the last, and start a request that the external cosigner must sign later.

        The liars stay quiet meanwhile, so that the request reaches states with more messages to mutate.
        """
        if not self.world.outsiders:
            return
        self.asked += 1
        self.biding = True
        away = self.world.node_names[:-1]
        for name in away:
            self.world.stop(name)
        core, psbt = Outsiderly("core"), payment(self.wallet, label=f"{self.asked}", coins=2)
        name = self.random.choice(CLIENTS)
        self._request(name, core.commit(self.wallet, psbt, (len(away), len(away) + 1)), core)

    def come_back(self) -> None:
        for name in self.world.node_names:
            if self.world.seats[name].machine is None:
                self.world.restart(name)

    def _request(self, name: str, psbt: bytes, core: Outsiderly) -> SigningView:
        client = self._client(name)
        request_id, step = client.request(self.wallet, psbt, "", self.world.now, self.world.entropy())
        self.world.perform(name, step)
        view = client.signing[request_id]
        self.views.append((name, view, core))
        self.liars.subjects[request_id] = view.subject
        for older in list(client.signing)[:-8]:  # a real client exits and drops its requests
            del client.signing[older]
        del self.views[:-16]
        return view

    def sign_last(self) -> None:
        """Make the external cosigner sign each waiting request once, and resend its part until the request ends."""
        world = self.world
        for name, view, core in self.views:
            client, request_id = self._client(name), view.subject.request_id
            if view.parts and view.final is None and request_id in client.signing:
                if request_id not in self.cosigned:
                    self.cosigned[request_id] = Cosigned((core.sign(view.subject, view.parts),))
                said = self.cosigned[request_id]
                world.perform(name, client.cosign(request_id, said, world.now, world.entropy()))

    def eva_speaks(self) -> None:
        """Make the approver fetch the open requests, approve about half and reject the rest."""
        world, eva = self.world, self.world.person("eva")
        world.perform("eva", eva.look(None, world.now, world.entropy()))
        world.run(ms=100)
        for view in list(eva.views.values())[-3:]:
            yes = view.subject.request_id[0] % 2 == 0
            if yes:
                self.approved.add(view.subject.spend_id)
            with contextlib.suppress(ValueError):  # it can no longer be answered
                world.perform("eva", eva.says(view.subject.request_id, yes, world.now, world.entropy()))

    def lose_a_coordinator(self) -> None:
        self.biding = False
        lose(self.world, "spare" if self.random.random() < 0.2 else "coord")

    def drill(self) -> None:
        world, name = self.world, self.random.choice(CLIENTS)
        _, step = self._client(name).drill(self.wallet, copy_digest(self.wallet), world.now, world.entropy())
        world.perform(name, step)

    def restart_one(self) -> None:
        name = self.random.choice(("node0", "node1", "node2", "coord", "spare", "eva"))
        self.world.stop(name)
        self.world.restart(name)

    def freeze(self) -> None:
        """Make a node's owner and an approver each freeze the wallet on all nodes."""
        world, eva = self.world, self.world.person("eva")
        world.answer("node2", Freeze(self.wallet.wallet_id, everywhere_ms=FREEZE_MS))
        if self.wallet.wallet_id in eva.wallets:
            _, step = eva.freeze(eva.wallets[self.wallet.wallet_id], FREEZE_MS, world.now, world.entropy())
            world.perform("eva", step)

    def thaw(self) -> None:
        """Thaw node2, and wait for the freezes on the other nodes to expire."""
        with contextlib.suppress(NothingToAnswer):
            self.world.answer("node2", Thaw(self.wallet.wallet_id))
        wallet_id, nodes = self.wallet.wallet_id, [self.world.node(name) for name in self.world.node_names]
        # Each message about the time postpones the expiry by a few minutes.
        self.world.run(lambda: not any(node.judge.frozen(wallet_id) for node in nodes), ms=24 * 3_600_000)

    # Attacks.

    def on_the_way(self, envelope: Envelope) -> list[Envelope]:
        """Replace a liar's outgoing message with a mutation, or send mutations ahead of it."""
        self.liars.receive(envelope)
        kind = envelope.kind
        quiet = self.lately[kind] or kind in OFTEN or self.biding
        if envelope.sender not in self.liars.names or quiet:
            return [envelope]
        rare = len(self.liars.said[envelope.sender, kind]) < RARE
        instead = self.random.random() < 0.2
        lies = self.lately[kind] = 1 if instead else self.random.choice((4, 8, 16) if rare else (1, 2))
        self.kinds["on_the_way"] += lies
        if instead:
            return [self.liars.altered(envelope)]
        return [*(self.liars.anew(envelope) for _ in range(lies)), envelope]

    def alter(self) -> None:
        """Send a mutated message to its original addressee."""
        self.hand(self.liars.anew(self.any_message()))

    def alter_for_another(self) -> None:
        """Send a mutated message to a random party."""
        envelope = self.any_message()
        others = [name for name in EVERYBODY if name != envelope.sender]
        self.hand(self.liars.anew(envelope, addressee=self.random.choice(others)))

    def replay(self) -> None:
        """Replay a message unchanged."""
        self.hand(self.any_message())

    def resend(self) -> None:
        """Resend a message's body with a fresh header."""
        self.hand(self.liars.anew(self.any_message(), changed=False))

    def any_message(self) -> Envelope:
        return self.liars.any_of(self.liars.names)

    def hand(self, envelope: Envelope) -> None:
        if envelope.addressee != envelope.sender:
            self.world.deliver(envelope)

    # Invariants.

    def check_signed(self) -> int:
        """Assert that every signature matches an approved request, and return the number of signatures."""
        signed = 0
        for name in self.world.node_names:
            subjects = self.subjects_of(name)
            for entry in signed_by(self.world, name):
                signed += 1
                subject = subjects[entry.request_id]
                assert subject.spend_id == entry.spend_id
                assert self.is_approved(subject), (name, subject)
        return signed

    def subjects_of(self, name: str) -> dict[bytes, Subject]:
        """Return the requests on a node's disk, asserting that a client signed each."""
        clients = {self.world.seats[one].identity.public for one in CLIENTS}
        subjects = {}
        for record in self.world.seats[name].disk:
            if record.kind == "request":
                kept = read(record)
                assert isinstance(kept, RequestRecord)
                message = open_inner(kept.request, Kind.REQUEST)
                assert message.header.sender in clients
                subject = parse_request(self.wallet, message)
                subjects[subject.request_id] = subject
        return subjects

    def is_approved(self, subject: Subject) -> bool:
        """Return True if the policy allows the spend. A compromised approver can approve anything she is asked."""
        outside = {one.script_pubkey for one in subject.spend.outputs if one.path is None}
        by_eva = subject.spend_id in self.approved or "eva" in self.liars.names
        return subject.spend.fee_sats <= MAX_FEE_SATS and (outside <= {STRANGER} or by_eva)

    def ends_well(self) -> bool:
        """Stop the attack, end the freezes, and return True if an honest request is then signed."""
        self.world.hook = honest
        self.come_back()
        self.thaw()
        psbt = payment(self.wallet, label="last")
        view = self._request("client", psbt, self.core)
        return self.world.run(lambda: view.final is not None, ms=3_600_000)

    def _client(self, name: str) -> Client:
        machine = self.world.seats[name].machine
        assert isinstance(machine, Client)
        return machine
