"""Each policy in configs/ pays, as it is shipped, through nodes that all run in this process."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from profiles.shipped import ENTERPRISE, NAMES, file_of, shipped, texts
from worlds.paying_members import Payers
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER
from worlds.swaps import invoice, locking, swap_for

from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.requests.intents import sign_intent
from cluster.protocol.requests.subject import request_number
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.judge.grants import GrantBody, sign_grant
from cluster.signer.node.owner_commands import Answer, GrantGiven
from policy.judging.lightning.forwards import Exposure, forward_violations, joint_rule
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

HOUR_MS, DAY_MS = 3_600_000, 86_400_000
COIN = OutPoint(b"\x07" * 32, 0)
ELSEWHERE = {"phone", "offline", "enterprise/base", *map(file_of, ENTERPRISE)}
"""The files under which test_personal_configs.py or the company's page pays."""


class Shipped(PolicedWorld):
    """Nodes that are named for their roles, each with a file of configs/."""

    clients = ("client", "phone-app")

    def __init__(self, t=2, *, people=None, leaves=(), scheme="", **files):
        self._files, self.leaves, self.scheme = files, leaves, scheme or self.scheme
        super().__init__("", t, len(files), people=people)
        for role, name in files.items():
            self.adopt(role, texts(name).text)
        self.wallet = self.make_wallet()
        self.run(ms=10_000)

    @classmethod
    def alike(cls, name, **more):
        return cls(home=name, phone=name, offline=name, **more)

    def name_nodes(self):
        return tuple(self._files)

    def _roster(self):
        roster = super()._roster()
        return replace(roster, nodes=tuple(replace(node, role=node.name) for node in roster.nodes))

    def psbt(self, sats, script=STRANGER, **more):
        coin = Coin(
            OutPoint(self.entropy(), 0) if more.pop("anew", True) else COIN, sats + 50_000, WalletPath(0, 0)
        )
        payments = [Payment(script, sats)]
        return build_psbt(
            self.wallet.public, coins=[coin], payments=payments, fee_sats=500, change=WalletPath(1, 0), **more
        )

    def pays(self, psbt, *owners, **more):
        """Request a payment, which must wait for these owners if there are any. Return True if it is signed."""
        view = self.view = self.request(self.wallet, psbt, **more)
        assert not (self.is_signed() and owners)
        for name in owners:
            request_id = view.subject.request_id
            self.answer(name, Answer(request_id, True, request_number(request_id)))
        return self.is_signed()

    def is_signed(self):
        return self.run(lambda: self.view.final is not None, ms=10_000)


def listed(name, payees):
    return min(shipped(name).lists[payees].scripts)


def solo():
    world = Shipped(home="solo", phone="solo", offline="drawer")
    assert world.pays(world.psbt(100_000))
    assert world.pays(world.psbt(500_000), "home", "phone")
    assert world.pays(world.psbt(5_000))


def tiers():
    """Parts of a large payment soon need the signer too, while small payments go on."""
    world = Shipped(home="tiers", phone="tiers", offline="drawer")
    assert world.pays(world.psbt(10_000_000), "home", "phone")
    assert world.pays(world.psbt(9_000_000), "home", "phone")
    assert not world.pays(world.psbt(9_000_000), "home", "phone")
    assert world.pays(world.psbt(3_000_000_000), "home", "offline")
    assert world.pays(world.psbt(200_000))
    world.advance(DAY_MS + HOUR_MS)
    world.run(ms=10_000)
    assert world.pays(world.psbt(10_000_000), "home", "phone")


def drawer():
    world = Shipped(home="solo", phone="solo", offline="drawer")
    world.stop("phone")
    assert world.pays(world.psbt(200_000_000), "home", "offline")


def couple():
    world = Shipped(ann="couple", bob="couple", spare="couple-spare")
    assert world.pays(world.psbt(50_000_000), "ann", "bob")
    assert world.pays(world.psbt(5_000))


def couple_spare():
    world = Shipped(ann="couple", bob="couple", spare="couple-spare")
    world.stop("bob")
    assert world.pays(world.psbt(5_000), "spare")


def company():
    """The treasurers' approvals last from Friday to Tuesday."""
    nodes = dict.fromkeys(("home", "office", "shop", "audit", "offline"), "company")
    world = Shipped(3, people=dict.fromkeys(("ann", "ben", "cara"), ("treasurer",)), **nodes)
    assert not world.pays(world.psbt(900_000_000), life_ms=5 * DAY_MS)
    world.says("ann", world.view.subject.request_id, True)
    assert not world.is_signed()
    world.advance(4 * DAY_MS)
    world.run(ms=10_000)
    world.says("ben", world.view.subject.request_id, True)
    assert world.is_signed()
    assert world.pays(world.psbt(5_000, world.wallet.public.script(WalletPath(0, 1))))


def home():
    world = Shipped.alike("home")
    assert world.pays(world.psbt(100_000, listed("home", "friends")))
    assert world.pays(world.psbt(100_000), "home", "phone")


def inheritance():
    leaves = (LeafPlan("alone", "pk", (2,), 1, older=52_560),)
    world = Shipped.alike("inheritance", leaves=leaves, scheme="musig2")
    assert world.pays(world.psbt(100_000), "home", "offline")
    world.advance(DAY_MS)  # with a leaf of one key, a node's part is one spend a day
    world.stop("home")
    world.stop("phone")
    assert world.pays(
        world.psbt(100_000, listed("inheritance", "new-vault"), sequence=52_560), "offline", leaf="alone"
    )


def intents():
    world = Shipped.alike("intents")
    signer = MessageSigner(world.seats["phone-app"].identity, world.roster.cluster_id, bytes(16))
    now_ms, meant = world.now.wall_ms, (world.wallet.wallet_id, COIN, ((STRANGER, 100_000),))
    intent = sign_intent(
        signer,
        *meant,
        max_fee_sats=500,
        made_at_ms=now_ms,
        expires_at_ms=now_ms + HOUR_MS,
        nonce=world.entropy(),
    )
    assert world.pays(world.psbt(100_000, anew=False), intent=intent)


def invoices():
    world = Shipped.alike("invoices")
    assert world.pays(locking(world.wallet.public, swap_for(invoice(world.now.wall_ms // 1000))))


def subscription():
    world, payee = Shipped.alike("subscription"), listed("subscription", "subscriptions")
    now_ms = world.now.wall_ms
    grant = GrantBody(
        world.wallet.wallet_id, payee, 1_000_000, now_ms + 30 * DAY_MS, 12, "", now_ms, bytes(32)
    )
    for name in world.node_names:
        world.answer(name, GrantGiven(*sign_grant(grant, world.seats[name].identity.sign)))
    assert world.pays(world.psbt(100_000, payee))
    assert world.pays(world.psbt(100_000, listed("subscription", "friends")), "home", "phone")


def channels():
    world = Payers(2, 3, texts("channels").text)
    world.commit(world.pay(order := world.order(1_000)))
    assert [held.payment for held in world.state.payments] == [order.payment]


def routing():
    forward = Exposure(b"\xaa" * 32, b"\xbb" * 32, 10**8, 101_000, 10**9, 10**9, 10**8)
    assert list(forward_violations(joint_rule(shipped("routing")), forward)) == []


CASES = {
    case.__name__.replace("_", "-"): case
    for case in (
        solo,
        tiers,
        drawer,
        couple,
        couple_spare,
        company,
        home,
        inheritance,
        intents,
        invoices,
        subscription,
        channels,
        routing,
    )
}


def test_every_policy_that_may_spend_has_a_case():
    assert {name for name in NAMES if not shipped(name).receive_only.value} - ELSEWHERE == set(CASES)


@pytest.mark.parametrize("name", CASES)
def test_the_policy_pays(name):
    CASES[name]()


def test_the_largest_payments_leave_the_budget_of_larger_ones_and_those_cannot_be_split():
    world = Shipped(home="tiers", phone="tiers", offline="drawer")
    world.pays(world.psbt(3_000_000_000), "home", "phone")
    assert not world.is_signed()
    request_id = world.view.subject.request_id
    world.answer("offline", Answer(request_id, True, request_number(request_id)))
    assert world.is_signed()
    assert [world.pays(world.psbt(9_000_000), "home", "phone") for _ in range(3)] == [True, True, False]
