# tier: ci
"""The analysis of single losses agrees with a running cluster, for the ready policies of today and of release 0.2."""

import pytest
from worlds.pairings import READY
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from assent._device.checks.losses import recognise
from assent_migrations.earlier_policies import EARLIER_POLICIES, EARLIER_SET_UPS
from cluster.features.pairing.protocol.set_ups import SET_UPS, ready_policy
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.requests.subject import request_number
from cluster.protocol.wallets.parties import membership_of
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.requests.tickets import MAX_REQUEST_LIFE_MS
from policy.linting.losses import Can, abilities, single_losses
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

BTC, HOUR_MS = 100_000_000, 3_600_000
RESCUE = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"
RELEASES = {"today": (SET_UPS, READY), "earlier": (EARLIER_SET_UPS, EARLIER_POLICIES)}
LOOSEST = EARLIER_POLICIES["solo"].replace("then: {ask: {match: true}}", "then: approve")


class Cluster:
    """A ready set-up whose nodes have their policies, and the membership that describes it."""

    def __init__(self, release, set_up, treasurers=0, rescue=""):
        (default, last), policies = RELEASES[release][0][set_up], RELEASES[release][1]
        t, n = (3, 5) if set_up == "company" else (2, 3)
        people = dict.fromkeys(("ann", "ben", "cara")[:treasurers], ("treasurer",))
        self.world = world = PolicedWorld("", t, n, people=people)
        kinds = dict(zip(world.node_names, [*[default] * (n - 1), last], strict=True))
        self.texts = {
            name: ready_policy(policies[kind], name, world.roster, rescue) for name, kind in kinds.items()
        }
        self.profiles = {name: profile_of_texts(text, "") for name, text in self.texts.items()}
        self.membership = membership_of(world.roster, world.charter(), self.profiles)

    def lose(self, lost):
        for name, text in self.texts.items():
            self.world.adopt(name, text)
        self.wallet = self.world.make_wallet()
        self.world.stop(lost)
        self.nodes = [name for name in self.world.node_names if name != lost]
        self.people = [name for name in self.world.people if name != lost]

    def pays(self, within_ms):
        """Return True if a large payment to a stranger is signed in time, with everybody who is left approving."""
        world = self.world
        coins = [Coin(OutPoint(world.entropy()[:32], 0), 30 * BTC, WalletPath(0, 0))]
        paid = [Payment(STRANGER, 20 * BTC)]
        psbt = build_psbt(
            self.wallet.public, coins=coins, payments=paid, fee_sats=500, change=WalletPath(1, 0)
        )
        view = world.request(self.wallet, psbt, life_ms=MAX_REQUEST_LIFE_MS)
        request_id = view.subject.request_id
        for waited_ms in dict.fromkeys((0, within_ms)):
            world.advance(waited_ms)
            world.run(lambda: view.final is not None, ms=10_000)
            for person in self.people if view.final is None and not waited_ms else ():
                world.says(person, request_id, True)
            for name in self.nodes:
                if any(question.subject == request_id for question in world.node(name).questions(world.now)):
                    world.answer(name, Answer(request_id, True, request_number(request_id)))
            if world.run(lambda: view.final is not None, ms=20_000):
                return True
        return False

    def loosen(self):
        """Propose a policy that approves everything at each node, have all consent, and outwait every cooldown."""
        world = self.world
        for name in self.nodes:
            world.propose_policy(name, ready_policy(LOOSEST, name, world.roster))
            world.run(ms=100)
            [change] = world.node(name).policies.own.pending.values()
            for person in self.people:
                world.answer_change(person, change.terms.id, True)
            for other in self.nodes if self.profiles[name].change.nodes else ():
                if other != name:
                    world.answer(other, Answer(change.terms.id, True))
            world.run(ms=100)
        world.advance(100 * HOUR_MS)
        world.run(ms=10_000)


@pytest.mark.parametrize(
    ("release", "set_up", "treasurers", "locking"),
    [
        ("earlier", "solo", 0, []),
        ("earlier", "couple", 0, []),
        ("earlier", "shop", 0, ["node0", "node1"]),
        ("earlier", "company", 2, ["ann", "ben"]),
        ("today", "company", 2, ["ann", "ben"]),
        *(("today", set_up, 3 * (set_up == "company"), []) for set_up in SET_UPS),
    ],
)
def test_the_losses_that_lock_a_ready_set_up(release, set_up, treasurers, locking):
    cluster = Cluster(release, set_up, treasurers)
    assert [
        lock.name for lock in single_losses(cluster.membership, now_ms=cluster.world.now.wall_ms)
    ] == locking


@pytest.mark.parametrize(
    ("release", "set_up", "treasurers", "lost"),
    [
        ("earlier", "couple", 0, "node0"),
        ("earlier", "shop", 0, "node1"),
        ("earlier", "shop", 0, "node2"),
        ("earlier", "company", 2, "ann"),
        ("today", "solo", 0, "node0"),
        ("today", "couple", 0, "node0"),
        ("today", "company", 3, "ann"),
    ],
)
def test_the_cluster_does_what_the_analysis_says(release, set_up, treasurers, lost):
    cluster = Cluster(release, set_up, treasurers)
    said = abilities(cluster.membership, [lost], now_ms=cluster.world.now.wall_ms)
    cluster.lose(lost)
    if said.pay.delay_ms:
        assert not cluster.pays(said.pay.delay_ms - HOUR_MS)
    assert cluster.pays(said.pay.delay_ms) == (said.pay.can is Can.YES)
    if said.pay.can is not Can.YES:
        cluster.loosen()
        assert cluster.pays(0) == (said.change.can is Can.YES)


@pytest.mark.parametrize(
    ("release", "set_up", "rescue"), [("today", "couple", RESCUE), ("earlier", "shop", "")]
)
def test_a_node_recognises_the_ready_policies_of_its_peers(release, set_up, rescue):
    cluster = Cluster(release, set_up, rescue=rescue)
    roster, own = cluster.world.roster, cluster.profiles["node0"]
    for peer in roster.nodes[1:]:
        real = cluster.profiles[peer.name]
        assert recognise(real.digest.hex(), peer, roster, own).digest == real.digest
    edited = profile_of_texts(cluster.texts["node1"].replace("48h", "49h"), "")
    assert recognise(edited.digest.hex(), roster.nodes[1], roster, own) is None
