"""`assent wallet move` sends no coins where a thief has a key, or from where they could never be spent."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from worlds.controlled import call, shown
from worlds.moving import MovingWorld
from worlds.nodes import OPEN

from assent._device.checks import losses, successors
from cluster.admin.control.requests import GetBackup, GetStatus, ListPolicies
from cluster.errors import StateError
from cluster.protocol.members.nodes import Exit
from cluster.signer.judge.profiles import Texts

MOVE = ("wallet", "move", "--fee", "2sat/vB")
NEEDS_PHONE = OPEN.replace("approve}", "approve, quorum: {roles: [phone]}}").replace(
    "{cooldown", "{nodes: [phone], cooldown"
)


@pytest.fixture
def at_home(solo: MovingWorld, monkeypatch: pytest.MonkeyPatch) -> MovingWorld:
    """The solo set-up with a coin, whose client is on the device of the node home."""
    node = SimpleNamespace(
        datadir=None,
        status=lambda: call(solo, "home", GetStatus()),
        backup=lambda name: call(solo, "home", GetBackup(name)),
    )
    monkeypatch.setattr(successors, "node_beside", lambda client: "home")
    monkeypatch.setattr(successors, "known_members", lambda name: shown(solo, name))
    monkeypatch.setattr(successors, "known_roster_store", solo.roster_store)
    monkeypatch.setattr(successors, "Node", lambda name: node)
    monkeypatch.setattr(
        losses,
        "active_texts",
        lambda datadir, name: Texts(call(solo, "home", ListPolicies()).policies[0].text),
    )
    solo.earn(5_000_000)
    return solo


def report_theft(world: MovingWorld, reporter: str) -> None:
    world.propose_members(
        reporter, world.node_edits(reporter, world.new_node("new", replaces="phone"), phone=Exit.STOLEN)
    )
    world.settle()


def has_paid(world: MovingWorld) -> bool:
    return bool(world("payments", "--wallet", "savings")["payments"])


def test_a_stolen_node_whose_replacement_is_still_open_gets_no_key(at_home):
    at_home.create(name="vault")
    report_theft(at_home, "home")
    for options in (("--wallet", "savings"), ("--to", "vault")):
        error = at_home(*MOVE, *options, fails=2)["error"]
        assert error["code"] == "invalid-successor" and "--exclude phone" in error["text"]
    assert not has_paid(at_home) and list(at_home.wallets) == ["savings", "vault"]
    assert at_home(*MOVE, "--wallet", "savings", "--exclude", "phone")["done"]
    assert "warning" not in at_home.said


def test_another_nodes_report_of_a_theft_is_shown_and_stops_nothing(at_home):
    report_theft(at_home, "spare")
    assert at_home(*MOVE)["done"] and "spare has reported phone as STOLEN" in at_home.said


def test_a_node_warns_its_owner_of_a_new_wallet_with_a_suspended_holder(solo):
    report_theft(solo, "spare")
    solo.agreeing = set()
    solo(*MOVE, "--timeout", "5s", fails=5)
    [at_home], [at_spare] = (solo.node(name).keygen.questions(solo.now.wall_ms) for name in ("home", "spare"))
    assert "phone is suspended here" in at_spare.lines[-1] and at_home.lines == at_spare.lines[:-1]


def test_no_coins_go_to_a_successor_that_lacks_a_node_which_its_policies_need(at_home):
    at_home.approving = set()
    for name in at_home.node_names:
        at_home.adopt(name, NEEDS_PHONE)
    at_home.settle(11_000)
    assert at_home(*MOVE, "--exclude", "phone", fails=4)["error"]["code"] == "no-way-to-pay"
    assert not has_paid(at_home)
    assert at_home(*MOVE, "--accept-policies")["done"] and "no way to pay" in at_home.said


def test_a_client_without_a_node_says_that_it_cannot_check_the_policies(solo):
    solo(*MOVE, "--exclude", "phone")
    assert "cannot check that its policies still let it pay" in solo.said


def test_a_broken_node_beside_the_client_is_named_and_stops_nothing(at_home, monkeypatch):
    def broken(name):
        raise StateError("damaged")

    monkeypatch.setattr(successors, "known_members", broken)
    monkeypatch.setattr(successors, "Node", broken)
    assert at_home(*MOVE, "--exclude", "phone")["done"]
    assert "cannot ask this device's node" in at_home.said and "cannot check" in at_home.said


def test_an_open_payment_to_a_successor_that_was_given_up_must_be_cancelled(solo):
    solo.earn(50_000_000)
    solo.approving = set()
    [part] = solo(*MOVE, "--wait", "0s", fails=5)["move"]["parts"]
    error = solo(*MOVE, "--wait", "0s", "--exclude", "phone", "--start-over", fails=5)["error"]
    assert f"`assent cancel {part['id'][:12]} --wallet savings`" in error["text"]
    solo("cancel", part["id"][:12], "--wallet", "savings")
    solo.approving = {"home", "spare"}
    result = solo(*MOVE)
    assert (result["done"], result["successor"], len(result["parts"])) == (True, "savings-3", 1)


def test_coins_in_a_successor_that_was_given_up_are_named_until_they_have_moved(solo):
    solo.earn(5_000_000)
    solo(*MOVE)
    solo(*MOVE, "--exclude", "phone", "--start-over")
    assert "`assent wallet move --wallet savings-2 --to savings-3`" in solo.said
    assert solo(*MOVE, "--wallet", "savings-2", "--to", "savings-3")["moved_sats"] > 4_990_000
    solo(*MOVE, "--wallet", "savings")
    assert "earlier successor" not in solo.said
