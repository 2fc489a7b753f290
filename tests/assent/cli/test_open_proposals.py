# tier: all
"""The terminal keeps a proposal in view while any node's part is open, and names those nodes."""

import json

import pytest
from worlds.homely import AT_NODE, PASS, Home
from worlds.pairings import READY
from worlds.suppliers import ACME, COOLDOWN_MS

from assent.cli.commands import run
from assent.node import Node
from assent_migrations.ready_policies import as_in_15

ALLOW = ("policy", "allow", ACME, "--name", "acme", "--yes", "--timeout", "1s", *PASS)


@pytest.fixture
def make(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("assent._device.policies.propose_payee._RECEIPTS_S", 0)
    monkeypatch.setattr("assent._device.policies.allow_payee.POLL_S", 0.05)

    def home_with(policy=READY["solo"]):
        home = Home.make(tmp_path, policy)
        home.world.run(ms=10_000)
        return home

    return home_with


@pytest.fixture
def says(capsys):
    def command(*words, exits=0):
        capsys.readouterr()
        assert run([*words, *AT_NODE]) == exits
        return "".join(capsys.readouterr())

    return command


def test_a_payee_that_this_node_has_added_stays_in_view_for_the_others(make, says):
    home = make()
    home.world.stop("node2")
    with home.running():
        says(*ALLOW, exits=5)
    home.world.run(ms=6_000)
    home.world.advance(COOLDOWN_MS)
    home.world.run(ms=11_000)
    lacking = "still waits at node1; not confirmed by node2"
    with home.running():
        [proposal] = json.loads(says("status", "--json"))["proposals"]
        assert (proposal["state"], proposal["open_at"]) == ("in-force", ["node1", "node2"])
        assert f"(acme): {lacking}" in says("status")
        assert proposal["id"] in says("pending")


def test_a_lower_amount_stays_in_view_for_its_proposer(make, says):
    home = make()
    with home.running():
        says("policy", "amounts", "pocket-money=50000sat", "--yes", *PASS, exits=5)
    home.world.run(ms=6_000)
    with home.running():
        assert "still waits at node1, node2" in says("status")
        assert "lowered from" in says("pending")


def test_a_wallet_that_shares_its_policy_gets_the_payee_by_a_change_of_its_own(make, says):
    home = make()
    home.world.make_wallet(1, "other")
    with home.running():
        says(*ALLOW, "--wallet", "other", exits=5)
        node = Node(home.datadir)
        assert (node.payees(), [change.wallet for change in node.changes()]) == ([], ["other"])


def test_the_policy_of_release_15_adds_a_payee_as_it_did_and_names_its_upgrade(make, says):
    home = make(as_in_15(READY)["solo"])
    with home.running():
        assert "assent policy upgrade" in says(*ALLOW, exits=5)
        assert [change.own for change in Node(home.datadir).changes()] == [True]


def test_the_commands_for_changes_list_and_cancel_a_proposed_payee(make, says):
    home = make()
    with home.running():
        says(*ALLOW, exits=5)
        [proposal] = Node(home.datadir).payees()
        assert proposal.id in says("policy", "changes")
        says("policy", "cancel", proposal.id[:16])
        assert [it.state for it in Node(home.datadir).find(proposal.id)] == ["cancelled"]
