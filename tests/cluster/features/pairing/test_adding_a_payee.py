# tier: ci
"""In every ready set-up one proposal adds a payee, and needs at each node what a looser policy needs there."""

from __future__ import annotations

from dataclasses import replace

import pytest
from worlds.members import MemberWorld
from worlds.pairings import READY
from worlds.seated_phone import SeatedPhone
from worlds.spends import payment
from worlds.suppliers import ACME, HOUR_MS, Proposing

from assent_migrations.ready_policies import as_in_15
from cluster.features.pairing.protocol.set_ups import SET_UPS, node_policies
from cluster.features.pairing.protocol.tiers import Tiers, with_tiers
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.payees import with_payee
from cluster.protocol.board.payee_names import added_names
from cluster.signer.node.owner_commands import Answer
from policy.comparing.diff import Direction, compare
from taproot import Network, address_to_script

FIRST, SECOND, SPARE = "node0", "node1", "node2"
TREASURERS = dict.fromkeys(("ann", "ben", "cara"), ("treasurer",))
MINUTES_MS = 120_000
WAITS_MS = dict.fromkeys(SET_UPS, 48 * HOUR_MS) | {"tiers": 72 * HOUR_MS}
ONE_OWNER = ["solo", "shop", "tiers"]


class SetUp(Proposing, MemberWorld):
    def __init__(self, kind, seat_phone=lambda world: None):
        self.kind = kind
        super().__init__("", people=TREASURERS if kind == "company" else None)
        for name in self.node_names:
            self.adopt(name, "")
        self.phone = seat_phone(self)
        self.wallet = self.make_wallet()
        self.wait(1_000)

    def adopt(self, name, policy):
        ready = with_tiers(READY, Tiers(signer="role2") if self.kind == "tiers" else None)
        texts = node_policies(self.kind, self.roster, ready, last=SPARE)
        super().adopt(name, texts[self.node_names.index(name)])

    def names(self):
        return added_names(self.fetch("client").board, self.wallet.charter)


@pytest.mark.parametrize("kind", ONE_OWNER)
def test_each_device_of_one_owner_needs_her_approval_there_and_then_the_whole_wait(kind):
    world, wait_ms = SetUp(kind), WAITS_MS[kind]
    payee = world.propose_payee(FIRST)
    world.wait(wait_ms - MINUTES_MS)
    assert world.listing() == set()
    world.wait(2 * MINUTES_MS)
    assert world.listing() == {FIRST}
    assert (world.asked(SECOND), world.asked(SPARE), world.names()) == ([payee], [], {})
    world.reply(payee, SECOND)
    world.wait(wait_ms - MINUTES_MS)
    assert world.listing() == {FIRST}
    world.wait(2 * MINUTES_MS)
    assert (world.listing(), world.names()) == ({FIRST, SECOND}, {ACME: "acme"})


@pytest.mark.parametrize("kind", ONE_OWNER)
def test_any_device_of_one_owner_cancels_it(kind):
    world = SetUp(kind)
    payee = world.propose_payee(FIRST)
    world.reply(payee, SECOND)
    world.reply(payee, SPARE, yes=False)
    world.wait(WAITS_MS[kind] + MINUTES_MS)
    assert world.listing() == set()


@pytest.mark.parametrize(
    "kind", [kind for kind in SET_UPS if kind != "seller"]
)  # which has only `solo` nodes
def test_a_stolen_spare_or_last_node_adds_nothing(kind):
    world = SetUp(kind)
    world.propose_payee(SPARE)
    world.wait(2 * WAITS_MS[kind])
    assert world.listing() == set()


def test_a_phone_asks_before_the_wait_and_again_after_it(monkeypatch):
    world = SetUp("solo", lambda world: SeatedPhone(world, SECOND, monkeypatch))
    phone = world.phone
    phone.open()
    payee = world.propose_payee(FIRST)
    world.wait(WAITS_MS["solo"] + MINUTES_MS)
    for _ in range(2):
        phone.open()
        world.settle(70_000)
        assert ACME not in phone.asks("policy")["policies"][0]["text"]
        assert [shown["id"] for shown in phone.asks("pending")["pending"]] == [payee.hex()]
        phone.asks("answer", id=payee.hex(), yes=True, proven=True)
        world.settle(70_000)
        assert phone.asks("pending")["pending"] == []
        world.wait(WAITS_MS["solo"] + MINUTES_MS)
    phone.open()
    assert ACME in phone.asks("policy")["policies"][0]["text"]
    phone.close()


@pytest.mark.parametrize(
    ("kind", "proposer", "second", "nodes"),
    [("couple", FIRST, SECOND, {FIRST, SECOND}), ("company", "ann", "ben", {FIRST, SECOND, SPARE})],
)
def test_two_parties_must_both_consent_and_wait(kind, proposer, second, nodes):
    alone = SetUp(kind)
    alone.propose_payee(proposer)
    alone.wait(2 * WAITS_MS[kind])
    assert alone.listing() == set()
    world = SetUp(kind)
    world.reply(world.propose_payee(proposer), second)
    world.wait(WAITS_MS[kind] - MINUTES_MS)
    assert world.listing() == set()
    world.wait(2 * MINUTES_MS)
    assert (world.listing(), world.names()) == (nodes, {ACME: "acme"})


def test_a_partners_late_consent_leaves_her_the_whole_wait_to_cancel():
    world = SetUp("couple")
    payee = world.propose_payee(FIRST)
    world.wait(WAITS_MS["couple"] + MINUTES_MS)
    world.reply(payee, SECOND)
    world.wait(WAITS_MS["couple"] - MINUTES_MS)
    assert world.listing() == {FIRST}
    world.wait(2 * MINUTES_MS)
    assert world.listing() == {FIRST, SECOND}


@pytest.mark.parametrize("what", ["a payee", "a raise"])
def test_a_thief_gains_nothing_by_suspending_the_device_that_cancels(what):
    world = SetUp("solo")
    before = world.text()
    proposal = (
        world.propose_payee(FIRST) if what == "a payee" else world.propose_amounts({"fee.max": "0.1btc"})
    )
    world.suspend_alone(SECOND, FIRST)
    world.reply(proposal, SECOND, yes=False)
    world.wait(WAITS_MS["solo"] + MINUTES_MS)
    assert (world.text(), world.ends(proposal, FIRST)) == (before, {("cancelled", "none")})


def test_a_partner_and_the_spare_cannot_add_it_without_the_other_partner():
    world = SetUp("couple")
    world.reply(world.propose_payee(SPARE), FIRST)
    world.wait(2 * WAITS_MS["couple"])
    assert world.listing() == set()


@pytest.mark.parametrize("name", ["solo", "couple", "tiers"])
def test_a_looser_policy_needs_what_it_needed_in_release_15(name):
    old, new = (profile_of_text(texts[name]).change for texts in (as_in_15(READY), READY))
    assert replace(new, payees="", line=old.line) == old


def test_the_three_tiers_treat_a_listed_payee_like_anyone_else():
    before = READY["tiers"]
    after = with_payee(before, "friends", ACME, "acme")
    old, new = (profile_of_text(text) for text in (before, after))
    assert new.listed_scripts > old.listed_scripts
    assert compare(old, new).direction not in {Direction.LOOSER, Direction.BOTH}


def test_a_payee_that_a_tightening_ended_on_one_device_can_be_proposed_again():
    world = SetUp("solo")
    first = world.propose_payee(FIRST)
    world.reply(first, SECOND)
    world.propose_policy(FIRST, world.text().replace("cooldown: 48h", "cooldown: 49h"))
    world.settle()
    assert world.propose_payee(FIRST) != first
    world.wait(49 * HOUR_MS + MINUTES_MS)
    assert world.listing() == {FIRST, SECOND}


def test_a_thief_who_removes_a_payee_only_makes_its_payments_ask():
    world = SetUp("solo")
    world.reply(world.propose_payee(FIRST), SECOND)
    world.wait(WAITS_MS["solo"] + MINUTES_MS)
    assert world.listing() == {FIRST, SECOND}
    world.disallow(SPARE)
    assert world.listing() == set()
    script = address_to_script(ACME, Network.REGTEST)
    view = world.request(world.wallet, payment(world.wallet, script=script, amount_sats=300_000, coins=4))
    assert not world.run(lambda: view.final is not None, ms=3_000)
    for name in (FIRST, SECOND):
        world.answer(name, Answer(view.subject.request_id, True))
    assert world.run(lambda: view.final is not None, ms=8_000)
