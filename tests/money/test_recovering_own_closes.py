# tier: all
"""After a total loss, `assent channel recover` sweeps our own commitment with its book, or says what is left."""

import pytest
from worlds import channel_client
from worlds.channel_client import Purse, lay_down
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.channel_returns import longer
from worlds.homely import PASS

from assent._client.channels.opening.book_copies import BookCopies
from assent._client.channels.status.health import health_of
from cluster.errors import Refused, StateError
from cluster.features.channels.admin.health import member_health
from cluster.features.channels.host import recovering
from cluster.features.channels.protocol.clients.host_requests import RecoverChannels
from cluster.features.channels.signer.chain.claim_view import ClaimView


def close_and_lose_all(cluster):
    """Mine our commitment, lose every disk, and return its txid and our delayed amount."""
    cluster.run(ms=6_000)
    backup = cluster.backup()
    cluster.close(force=True)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    view = cluster.member("node0").claiming.view(cluster.channel_id)
    for name in (*cluster.node_names, HOST, OTHER):
        cluster.stop(name)
    for name in (*cluster.node_names, HOST):
        cluster.recover(name, backup)
    cluster.wait(lambda: cluster.running_host(HOST))
    cluster.run(ms=6_000)
    return view


def swept_sats(cluster, view):
    before_sats = cluster.balance_sats()
    cluster.mine(view.sweep_height - cluster.blocks.tip)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    cluster.run(ms=1_000)
    return cluster.balance_sats() - before_sats


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(channel_client._Link, "connected", lambda link: True)
    return Purse(lay_down(tmp_path, monkeypatch, Hosts), tmp_path, monkeypatch, capsys)


def test_the_command_fails_without_the_book_and_sweeps_with_the_clients_copy(purse):
    cluster, words = purse.cluster, ("channel", "recover", "--yes", "--wait", "0s", *PASS)
    for _ in range(5):  # beyond the points of one message
        cluster.exchange()
    view = close_and_lose_all(cluster)
    error = purse(*words, fails=StateError.exit_code)["error"]
    assert error["code"] == "channel-coins-left"
    assert f"300_000sat of ours is in transaction {view.closing_txid[::-1].hex()}" in error["text"]

    data, book = cluster.book_file(0)
    copies = BookCopies(purse.datadir, cluster.wallet.wallet_id)
    copies.made_directory()
    copies.path(book.header.id).write_bytes(data)
    [lost] = purse(*words)["channels"]
    assert (lost["stage"], lost["sweep_height"]) == ("closed", view.sweep_height)
    for name in cluster.node_names:
        cluster.restart(name)
    gained_sats = swept_sats(cluster, view)
    [lost] = purse(*words)["channels"]
    assert lost["stage"] == "done" and 298_000 < lost["returned_sats"] == gained_sats

    refused = purse("channel", "deal", "--bits", "9", *PASS, fails=Refused.exit_code)["error"]
    assert "opens no more channels" in refused["text"]
    judge = cluster.watch.judges["node0"].inner
    for health in (
        member_health(cluster.node("node0"), judge, cluster.member("node0"), cluster.now),
        health_of(cluster.wallet, cluster.roster, cluster.status(), None),
    ):
        advice = " ".join(finding.do for finding in health.findings)
        assert "make a new channel wallet" in advice and "repair" not in advice


@longer
def test_a_commitment_without_an_output_of_the_peer_is_found_among_other_books():
    cluster = Hosts().open()
    view = close_and_lose_all(cluster)
    cluster.upload(1)
    cluster.wait(lambda: cluster.about_host().channels[0].trouble)
    [noted] = cluster.about_host().channels
    assert (noted.trouble.tag, noted.view.waiting_sats) == ("channel-no-book", view.waiting_sats)
    cluster.upload(0)
    assert swept_sats(cluster, view) > view.waiting_sats - 2_000


@longer
def test_a_search_whose_point_reached_no_member_begins_again_on_a_later_request(monkeypatch):
    cluster = Hosts().open()
    view = close_and_lose_all(cluster)
    with monkeypatch.context() as patch:
        patch.setattr(ClaimView, "_learn_point", lambda view, claim: None)
        cluster.upload(0)
        cluster.wait(lambda: cluster.about_host().channels[0].trouble)
    assert cluster.about_host(RecoverChannels()).channels[0].trouble.tag == "channel-no-book"
    monkeypatch.setattr(recovering, "AGAIN_MS", 1_000)
    cluster.run(ms=2_000)
    assert cluster.about_host(RecoverChannels()).channels[0].trouble is None
    assert swept_sats(cluster, view) > view.waiting_sats - 2_000
