"""Each statement that was open in a company of release 15 still has its effect (statements/README.md).

The tests use only commands, because the records behind these statements may change.
"""

from collections import Counter

import pytest
from stored.stored_cluster import records_of
from stored.stored_statements import private_chain, running
from worlds.http_api import ApiClient
from worlds.ports import free_port
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.errors import Refused
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.board.board import Board
from cluster.protocol.messages.changes.board import StatementKind

pytestmark = pytest.mark.ordered

NODES = ("home", "office", "shop")


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with running("company-15", tmp_path_factory.mktemp("c"), NODES) as cluster:
        cluster.await_clocks()
        yield cluster


def approve(company, treasurer, payment):
    """Let a treasurer approve a stored request. The command fails if the request has ended."""
    return company.run(treasurer, "approve", company.facts["requests"][payment], "--yes", passphrase=True)


def logged(company, node, payment):
    entries = company.told(node, "node", "log")["entries"]
    [entry] = (each for each in entries if each.get("id") == company.facts["requests"][payment])
    return entry


def states_of_changes(company, node):
    """Return the states of the changes to a node's own policy."""
    changes = company.told(node, "policy", "changes")["changes"]
    return [change["state"] for change in changes if change["node"] == node]


def refusal_of(done):
    assert done.code == Refused.exit_code, done
    return done.facts["error"]["text"] + done.talk


def test_a_suspended_client_is_not_obeyed(company):
    company.told("till", "wallet", "take", "savings", "--yes", passphrase=True)
    assert "request-suspended" in refusal_of(company.sign("to-vetoed", client="till"))


def test_a_stored_approval_counts_and_that_of_a_suspended_treasurer_does_not(company):
    approve(company, "dave", "half-approved")
    approve(company, "ben", "half-approved").need()
    assert company.sign("half-approved").need()["request_id"] == company.facts["requests"]["half-approved"]
    entries = (logged(company, node, "half-approved") for node in NODES)
    assert {reply["name"] for entry in entries for reply in entry["approved_by"]} == {"ann", "ben"}


def test_a_rejected_payment_is_not_signed(company):
    for treasurer in ("ben", "cara"):
        approve(company, treasurer, "rejected")
    assert company.sign("rejected").code == Refused.exit_code
    assert "policy-person-no" in refusal_of(company.sign("rejected", "--note", "a new request"))


def test_a_rejection_is_still_listed(company):
    for node in NODES:
        assert [reply["name"] for reply in logged(company, node, "rejected")["rejected_by"]] == ["ann"]


def test_a_withdrawn_payment_is_not_signed(company):
    assert approve(company, "ben", "withdrawn").code
    with private_chain(company, CLIENT, company.facts["chain_port"]):
        payment = company.told(CLIENT, "payments", "withdrawn", "--wallet", "savings")["payment"]
    assert (payment["status"], payment["attempts"][0]["signed"]) == ("withdrawn", False)
    assert {logged(company, node, "withdrawn")["outcome"] for node in NODES} == {"withdrawn"}


def test_the_client_signs_its_earlier_withdrawal_and_the_nodes_confirm_it(company):
    def receipts():
        company.sign("rejected")  # any command that connects will do
        with opened(DataDir(company.datadir(CLIENT), "regtest"), "client") as party:
            board = Board.of(party.standing, party.part.identity, party.need_roster)
        [withdrawal] = board.of_kind(StatementKind.WITHDRAWAL)
        assert withdrawal.subject.hex() == company.facts["requests"]["withdrawn"]
        return board.receipts(withdrawal.id)

    eventually(lambda: len(receipts()) == len(NODES))


def test_a_revoked_grant_pays_nothing(company):
    assert "policy-grant" in refusal_of(company.sign("revoked"))
    assert company.sign("granted").need()["transaction"]


def test_a_revoked_token_is_refused(company):
    port = free_port()
    company.told(CLIENT, "service", "configure", "--http", str(port))
    company.told(CLIENT, "service", "run", "--background", passphrase=True)
    try:
        statuses = {
            name: ApiClient(port, token, "savings").get("payments").status
            for name, token in company.facts["tokens"].items()
        }
        # The service signs the revocation, so that it also outlasts a restore.
        eventually(
            lambda: company.told(CLIENT, "token", "revoke", "revoked")["nodes"]["confirmed"] == [*NODES]
        )
    finally:
        company.told(CLIENT, "stop")
    assert statuses == {"valid": 200, "revoked": 401}


@pytest.mark.parametrize("payment", ["frozen-here", "frozen-everywhere"])
def test_a_frozen_wallet_pays_nothing(company, payment):
    assert "frozen" in refusal_of(company.sign(payment))


def test_changes_wait_for_the_rest_of_their_cooldown(company):
    company.let_pass(hours=40)
    assert "pending" not in states_of_changes(company, "shop")
    for node in NODES:
        assert company.policy_of(node) == (company.root / f"{node}.policy.yaml").read_text()


def test_vetoed_changes_never_take_effect(company):
    company.let_pass(hours=9)
    payees = company.facts["payees"]
    assert "pending" not in states_of_changes(company, "office")
    assert "sent: 0.2btc" in company.policy_of("office")
    assert not any(payees["vetoed"] in company.policy_of(node) for node in NODES)


def test_a_pending_policy_has_ended_and_its_owner_is_told(company):
    [ended] = company.told("shop", "policy", "changes")["upgraded"]
    assert ended["state"] == "upgraded" and ended["lines"][1].startswith("looser: `limits.amount.sent`")
    assert "sent: 0.2btc" in company.policy_of("shop")
    assert "upgraded" not in company.told("office", "policy", "changes")
    states = {
        change["node"]: change["state"] for change in company.told("home", "policy", "changes")["changes"]
    }
    assert states == {"office": "cancelled", "shop": "upgraded"}


def test_a_waiting_payee_and_waiting_amounts_have_ended_as_upgraded(company):
    changes = company.facts["changes"]
    for node in NODES:
        policy = company.policy_of(node)
        assert company.facts["payees"]["acme"] not in policy and "3_000_000sat" not in policy
        entries = company.told(node, "node", "log")["entries"]
        ends = {entry.get("id"): entry["summary"] for entry in entries if "summary" in entry}
        assert ends[changes["vetoed-payee"]].endswith("cancelled by cara")
        assert all(ends[changes[name]].endswith("ended by the upgrade") for name in ("payee", "amounts"))


def test_status_and_pending_show_what_must_be_proposed_again(company):
    changes, [policy] = company.facts["changes"], company.told("shop", "policy", "changes")["upgraded"]
    for command in ("status", "pending"):
        listed = {entry["id"]: entry for entry in company.told("shop", command)["upgraded"]}
        assert set(listed) == {changes["payee"], changes["amounts"], policy["id"]}
    assert all("ended by the upgrade" in line for line in listed[changes["payee"]]["at_nodes"])
    assert not company.told("shop", "status")["proposals"]


def test_only_the_freeze_of_another_node_ends_by_itself(company):
    assert company.sign("frozen-everywhere").need()["transaction"]
    assert "frozen" in refusal_of(company.sign("frozen-here"))
    company.told("home", "thaw", "--wallet", "cold", "--yes", passphrase=True)
    assert company.sign("frozen-here").need()["transaction"]


def test_each_freeze_suspension_and_revoked_grant_has_become_a_hold(company):
    company.close()
    with opened(DataDir(company.datadir(COORDINATOR), "regtest"), "coordinator") as party:
        board = Board.of(records_of(company.root, COORDINATOR), party.part.identity, party.need_roster)
    kinds = Counter(hold.body.kind for hold in board.of_kind(StatementKind.HOLD))
    assert (kinds["freeze"], kinds["suspension"], kinds["revoked-grant"]) == (1, 2 * 3, 3)
