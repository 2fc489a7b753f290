"""A cluster that an earlier release created resumes under the current program."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from stored.archives import releases
from stored.differences import differences
from stored.ended_changes import FIRST_WITH_BOARD, as_ended, assert_owner_is_told
from stored.stored_cluster import StoredCluster, opened
from worlds.spends import payment
from worlds.waiting import PATIENCE_S, eventually

from assent.demo.local_cluster import CLIENT
from cluster.admin.control.news_requests import GetNews
from cluster.devices.asked import ClientRequest


@pytest.mark.parametrize("archive", releases("release-{}.tar.gz"))
def test_what_was_stored_opens(archive, tmp_path):
    with opened(archive, tmp_path) as cluster:
        with ThreadPoolExecutor(2) as pool:
            checks = [pool.submit(check, cluster) for check in (nodes_know_the_same, client_knows_the_same)]
        for check in checks:
            check.result()
        the_news_of_old_logs_are_read(cluster)
        the_old_proof_is_given_again(cluster)
        the_old_request_is_signed(cluster)
        new_requests_are_signed(cluster)
        if is_before_the_board(cluster):
            the_ended_change_is_proposed_again(cluster)


def is_before_the_board(cluster: StoredCluster) -> bool:
    return int(cluster.root.name.removeprefix("release-")) < FIRST_WITH_BOARD


def expected_status(cluster: StoredCluster, node: str) -> dict[str, Any]:
    """Return a node's stored status, with the end of a change that waited before the board."""
    status = cluster.facts["status"][node]
    if not is_before_the_board(cluster):
        return status
    [change] = status["policy_changes"]
    asked_to_consent = "consent" in change["can"]
    return status | {
        "policy_changes": [] if change["own"] else [as_ended(change)],
        "pending": status["pending"] - asked_to_consent,
    }


def nodes_know_the_same(cluster: StoredCluster) -> None:
    """Compare wallets, policies, pending changes, freezes, requests, budgets, members and grants."""
    for node in cluster.nodes:
        ends = time.monotonic() + PATIENCE_S
        while changed := differences(expected_status(cluster, node), cluster.told(node, "status")):
            assert time.monotonic() < ends, (node, changed)
        budgets = cluster.told(node, "policy", "show", "--budgets")
        assert differences(cluster.facts["budgets"][node], budgets) == []
    for node, members in cluster.facts.get("members", {}).items():
        assert differences(members, cluster.told(node, "member", "list")) == []
    granted = cluster.facts["grant"]["facts"]
    grants = [one for node in cluster.nodes for one in cluster.told(node, "grant", "list")["grants"]]
    assert [differences(granted, one) for one in grants] == [[]]


def client_knows_the_same(cluster: StoredCluster) -> None:
    """Compare descriptors, addresses and signed transactions, byte for byte."""
    for name, wallet in cluster.facts["wallets"].items():
        about = ("--wallet", name)
        assert cluster.told(CLIENT, "descriptor", *about)["descriptor"] == wallet["descriptor"]
        for index, address in enumerate(wallet["addresses"]):
            assert cluster.told(CLIENT, "address", *about, "--index", str(index))["address"] == address
    stored = [one["transaction"] for one in cluster.facts["requests"].values() if "transaction" in one]
    signed = [asked for asked in cluster.asked if asked.signed is not None]
    assert sorted(ask_again(cluster, asked)["transaction"] for asked in signed) == sorted(stored)


def the_news_of_old_logs_are_read(cluster: StoredCluster) -> None:
    """One record that cannot be read would end all later notifications."""
    for node in cluster.nodes:
        assert cluster.ask(node, GetNews(0, "").to_json())["first"]


def the_old_proof_is_given_again(cluster: StoredCluster) -> None:
    """A new request would wait for the owners, and get another signature."""
    if proof := cluster.facts.get("proof"):
        again = cluster.told(
            CLIENT, "prove", proof["address"], "--message", proof["message"], passphrase=True
        )
        assert again["signature"] == proof["signature"]


def the_old_request_is_signed(cluster: StoredCluster) -> None:
    """Approve the request that was left open, and check that the original command now gets it signed."""
    [asked] = [one for one in cluster.asked if one.signed is None and not one.closed]
    request_id = asked.subject.request_id.hex()
    for person in cluster.people:
        requests = cluster.told(person, "requests", passphrase=True)["requests"]
        assert [one["id"] for one in requests] == [request_id]
    waits_at = [node for node in cluster.nodes if request_id in {one["id"] for one in cluster.pending(node)}]
    for node in waits_at[: asked.subject.wallet.charter.t]:
        cluster.approve(node, request_id)
    assert ask_again(cluster, asked)["request_id"] == request_id


def new_requests_are_signed(cluster: StoredCluster) -> None:
    """Check that each old wallet can pay a known payee."""
    payee = bytes.fromhex(cluster.facts["grant"]["facts"]["script"])
    for name, known in cluster.book.wallets.items():
        cluster.sign(payment(known.wallet, script=payee), name, "new")


def the_ended_change_is_proposed_again(cluster: StoredCluster) -> None:
    """The same file makes a new change, for which the other owner is asked again."""
    [ended] = cluster.facts["status"]["home"]["policy_changes"]
    assert_owner_is_told(cluster, ended)
    looser = str(cluster.root / "home.looser.yaml")
    again = cluster.run("home", "policy", "set", looser, passphrase=True).facts["change"]
    assert (again["state"], again["digest"], again["base_digest"]) == (
        "pending",
        ended["digest"],
        ended["base_digest"],
    )
    assert again["id"] != ended["id"] and "upgraded" not in cluster.told("home", "policy", "changes")
    eventually(lambda: again["id"] in {matter["id"] for matter in cluster.pending("phone")})


def ask_again(cluster: StoredCluster, asked: ClientRequest) -> dict[str, Any]:
    """Repeat the command that the earlier release ran."""
    about = asked.subject
    return cluster.sign(about.psbt, about.wallet.charter.name, about.note)
