"""A world with air-gapped signers, which run only during a round trip and receive only bundles."""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec.structs import replace
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment

from cluster.features.airgap.device.attend import RunOptions, process_bundle
from cluster.features.airgap.device.envelope import AnswerEnvelope, BundleEnvelope, unwrap, wrap
from cluster.features.airgap.device.errors import bundle_error
from cluster.features.airgap.device.held_nonces import HeldNonces
from cluster.features.airgap.device.judge import OfflineJudge
from cluster.features.airgap.device.members import follow_links
from cluster.features.airgap.device.round_trip import OfflineRun, RunContext, VerifiedBundle
from cluster.io.settings.files import profile_of_texts
from cluster.main.node_features import NODE_FEATURES
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import encode, seal_message, stored_message
from cluster.protocol.messages.spending.offline import ROUND_TRIP_MS, BundleAsk, Outcome
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.subject import request_number
from cluster.protocol.roster.roster import digest
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import Answer, BackupShown
from cluster.signer.node.vault import Vault
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

DAY_MS = 86_400_000


class PowerCut(Exception):
    """The device lost power."""


@dataclass
class Keeper:
    """The scripted owner of an air-gapped signer, and the memory of its running command."""

    yes: bool = True
    accepts: bool = False
    ends: bool = False
    screen: list = field(default_factory=list)
    asked: int = 0
    writes_left: int = -1
    """The number of disk writes before the power fails; negative for never."""
    visit: OfflineRun | None = None
    held: HeldNonces | None = None
    asleep_ms: int = 0
    jumped_ms: int = 0
    copies: list = field(default_factory=list)
    """The kernel's unread reports that this machine was copied."""

    def hold_nonces(self, world):
        def clock():
            return Now(world.now.wall_ms + self.jumped_ms, world.now.monotonic_ms, self.asleep_ms)

        self.held = self.held or HeldNonces(clock, lambda: bool(self.copies and self.copies.pop()))
        return self.held

    def tell(self, text):
        self.screen.append(text)

    def accepts_loss(self, why):
        return self.accepts

    def shown(self, ticket, others):
        self.tell(f"approved by {', '.join(others)}")

    def ends_rejection(self, person, until_ms):
        self.tell(f"end that of {person}?")
        return self.ends

    def confirms(self, ticket):
        self.asked += 1
        return Answer(ticket.request_id, self.yes, request_number(ticket.request_id))

    def wants_wallet(self, plan, question):
        return self.yes

    def keeps_copy(self, plan):
        return self.visit.node.keygen.wallets[plan.charter.wallet_id].acknowledgement

    def consents(self, question):
        return self.yes

    def votes(self, change, now):
        self.asked += 1
        return self.yes

    def power(self):
        self.writes_left -= 1
        if self.writes_left == -1:
            raise PowerCut


class SafeWorld(PolicedWorld):
    """A world whose last `away` nodes are air-gapped and use the policy `safe`."""

    def __init__(self, t=2, n=3, *, away=1, policy=FRIENDS, safe=FRIENDS, scheme="frost", leaves=(), **more):
        self.scheme, self.leaves = scheme, leaves
        super().__init__("", t, n, **more)
        self.online, self.offline = self.node_names[: n - away], self.node_names[n - away :]
        self.keepers = {name: Keeper() for name in self.offline}
        self.visits = 0
        for name in self.node_names:
            self.adopt(name, safe if name in self.offline else policy)
        for name in self.offline:
            self.stop(name)
        self._wire.clear()
        self.run(ms=6_000)

    def key(self, name):
        return self.seats[name].identity.public

    def errand(self, ask, at="client"):
        machine = self.seats[at].machine
        self.perform(at, machine.carry(ask, self.now, self.entropy()))
        assert self.run(lambda: machine.courier.is_done)
        return machine.courier.told

    def export(self, view=None, *names, drill=None, at="client"):
        request = "" if view is None else view.subject.request_id.hex()[:16]
        told = self.errand(BundleAsk(tuple(map(self.key, names)), request, drill), at)
        if told.bundle is None:
            raise bundle_error(told, self.roster, is_import=False)
        return wrap(BundleEnvelope(told.bundle))

    def hand_in(self, answer, at="client"):
        return self.errand(BundleAsk(answer=unwrap(answer).answer), at)

    def visit(self, bundle, name="", **wishes):
        """Boot an air-gapped signer, process one bundle, and return the answer bundle, if any."""
        name = name or self.offline[-1]
        keeper = self.keepers[name]
        roster_store = self.roster_store_on_disk(name)

        def store(entry):
            keeper.power()
            self.seats[name].disk.append(note(entry))
            roster_store.apply(entry)

        keeper.screen += follow_links(unwrap(bundle).bundle, roster_store, store)
        brought = VerifiedBundle.read(
            unwrap(bundle).bundle, self.roster_store_on_disk(name).roster, self.key(name)
        )
        keeper.visit = OfflineRun(self.premises(name, brought.header.sender), brought)
        self.visits += 1
        answer = process_bundle(
            keeper.visit, keeper, RunOptions(**{"held": keeper.hold_nonces(self), **wishes})
        )
        return answer and wrap(AnswerEnvelope(answer))

    def premises(self, name, *rescuers):
        seat, keeper = self.seats[name], self.keepers[name]
        chain, roster = MemoryLog(seat.disk), self.roster_store_on_disk(name).roster
        vault = Vault(lambda index: self._secrets(name, index), tagged_hash("test/seal", name.encode()))
        judge = OfflineJudge(roster, self.key(name), profile_of_texts, chain)
        node = Node(
            roster=roster, roster_digest=self.roster_digest, identity=seat.identity, boot_id=self.entropy()[:16],
            vault=vault, judge=judge, records=chain, rescuers=rescuers, anchored=seat.anchor,
            features=NODE_FEATURES,
        )  # fmt: skip

        def commit(records):
            keeper.power()
            seat.disk.extend(records)
            for kept in (read(one) for one in records if one.kind == "signed"):
                for nonce in kept.pubnonces:
                    met = self.watch.sessions_of_nonce.setdefault((name, nonce), kept.session_id)
                    assert met == kept.session_id, "a nonce met two sessions"

        return RunContext(
            node, vault, judge, chain, commit, self.entropy, lambda: self.premises(name, *rescuers)
        )

    def round_trip(self, view=None, *names, **wishes):
        answer = self.visit(self.export(view, *names), *names[:1], **wishes)
        return answer and self.hand_in(answer)

    def visit_in_turn(self, view, *names):
        """Make round trips in the coordinator's order until a request is signed, and return the signers visited."""
        visited = []
        for _ in range(2 * len(names)):
            visited.append(names[0])
            told = self.round_trip(view, *names)
            if told.outcome is not Outcome.NEXT_SIGNER:
                break
            names = [self.roster.name_of(node) for node in told.nodes]
        assert told.outcome is Outcome.FINAL and self.is_paid(view)
        return visited

    def online_owners(self, charter):
        """Make the owners of the online nodes agree to the wallet and confirm their backups."""
        self.run(ms=2_500)
        for name in self.online:
            plan = self.node(name).plan(digest(encode(charter)))
            if plan.stage == "proposed":
                self.answer(name, Answer(plan.digest, True))
            if plan.stage == "made":
                wallet = self.node(name).keygen.wallets[charter.wallet_id]
                self.answer(name, BackupShown(charter.wallet_id, wallet.acknowledgement))
        self.run(ms=100)

    def with_wallet(self):
        """Create a wallet, which takes three round trips for each air-gapped signer."""
        view = self.propose(self.charter())
        for _ in range(3):
            self.online_owners(view.charter)
            for name in self.offline:
                self.round_trip(None, name)
        assert self.run(lambda: view.wallet is not None)
        self.wallet, self.visits = view.wallet, 0
        return self

    def asks(self, psbt=None, *, leaf="", **terms):
        """Request a payment to a friend that stays open for a week, and let the online nodes judge it."""
        view = self.request(
            self.wallet,
            psbt or payment(self.wallet, script=STRANGER, **terms),
            life_ms=ROUND_TRIP_MS,
            leaf=leaf,
        )
        self.run(ms=1_500)
        return view

    def switch_off(self, *names):
        for name in names:
            self.stop(name)
        self.later(20_000)

    def later(self, ms):
        self.advance(ms)
        self.run(ms=6_000)

    def is_paid(self, view):
        """Return True if the client obtains a verified, fully signed transaction."""
        return self.run(lambda: view.final is not None, ms=30_000)

    def signed(self, name) -> list[SignedRecord]:
        return [read(one) for one in self.seats[name].disk if one.kind == "signed"]


def needing(role, policy=FRIENDS):
    """Return `policy`, changed to sign only in a quorum that includes the node with this role."""
    return policy + f"    quorum: {{roles: [{role}]}}\n"


def forged(world, signed, /, header=None, by="", **body):
    """Return a message with changed fields, validly signed by its sender or by the party `by`."""
    message = stored_message(signed)
    identity = world.seats[by or world.roster.name_of(message.header.sender)].identity
    return seal_message(
        replace(message.header, sender=identity.public, **header or {}),
        replace(message.body, **body),
        identity,
    )


def body(signed):
    return stored_message(signed).body


def locked(world, height, sequence=0xFFFFFFFD):
    coin = Coin(OutPoint(world.entropy(), 0), 41_000, WalletPath(0, 0))
    paid = [Payment(STRANGER, 40_000)]
    return build_psbt(
        world.wallet.public, coins=[coin], payments=paid, fee_sats=1_000, locktime=height, sequence=sequence
    )
