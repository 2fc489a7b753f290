# tier: all
"""The terminal keeps a proposal in view while any node's part is open, and names those nodes."""

import json

import pytest
from msgspec.structs import replace
from worlds.homely import AT_NODE, PASS, Home
from worlds.pairings import READY
from worlds.spends import STRANGER, payment
from worlds.suppliers import ACME, COOLDOWN_MS

from assent._device.policies.propose_payee import proposal_waits
from assent.cli.commands import run
from assent.node import Node
from assent_migrations.ready_policies import as_in_15
from cluster.signer.node.owner_commands import Answer
from policy.profile.named_wallets import NamedWallet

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


def test_another_wallet_is_proposed_by_its_name_and_listed_with_its_id(make, says):
    home = make()
    hot = home.world.make_wallet(1, "hot")
    with home.running():
        says("policy", "allow", "wallet:hot", "--yes", "--timeout", "1s", *PASS, exits=5)
        assert "wallet:hot" not in says("policy", "show")
    home.world.run(ms=6_000)
    home.world.advance(COOLDOWN_MS)
    home.world.run(ms=11_000)
    with home.running():
        assert f"- {NamedWallet(hot.wallet_id, 'hot')}" in says("policy", "show")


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


def test_a_cancelled_payee_is_called_cancelled_and_names_the_node_that_is_off(make, says):
    home = make()
    home.world.stop("node2")
    with home.running():
        says(*ALLOW, exits=5)
    home.world.run(ms=6_000)
    with home.running():
        [proposal] = Node(home.datadir).payees()
        says("refuse", proposal.id[:16])
    home.world.run(ms=6_000)
    with home.running():
        assert "cancelled at node0, node1; not confirmed by node2" in says("status")
        assert "at node2: not confirmed; it gets the cancellation" in says("pending")


def test_a_lowering_has_no_deadline_and_names_the_silent_nodes(make, says):
    home = make()
    home.world.stop("node1")
    home.world.stop("node2")
    with home.running():
        shown = says("policy", "amounts", "pocket-money=50000sat", "--yes", *PASS, exits=5)
        [proposal] = Node(home.datadir).payees()
    assert "it is not confirmed by node1, node2" in shown
    assert " before " not in str(proposal_waits(replace(proposal, missing=["ann"])))


def test_the_refusal_that_ends_a_payment_does_not_advise_cancelling_it(make, says):
    home = make()
    view = home.world.request(
        home.wallet, payment(home.wallet, script=STRANGER, amount_sats=500_000, coins=6)
    )
    home.world.run(ms=2_000)
    home.world.answer("node1", Answer(view.subject.request_id, False))
    home.world.run(ms=1_000)
    with home.running():
        shown = says("refuse", view.subject.request_id.hex())
    assert "too few nodes are left" in shown and "assent cancel" not in shown


@pytest.mark.parametrize("words", [("policy", "amounts", "pocket-money=50000sat", "--yes", *PASS), ALLOW])
def test_a_proposal_that_was_made_does_not_end_like_an_error(make, says, words):
    with make().running():
        said = says(*words, exits=5)
    assert said.splitlines()[-1].startswith("Proposed: ") and "assent: " not in said
