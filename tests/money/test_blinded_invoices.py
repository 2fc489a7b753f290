"""A client makes no request for a blinded invoice that the host or the members could never end."""

from functools import partial

import pytest
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.channel_members import HOST
from worlds.offers import blinded_invoice
from worlds.older_release import run_older

from assent._client.channels.news_line import news_line
from cluster.features.channels.protocol.payments import AskInvoices

pytestmark = pytest.mark.slow


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    return Purse(lay_down(tmp_path, monkeypatch, partial(Hosted, rules=3)), tmp_path, monkeypatch, capsys)


@pytest.mark.parametrize("older", [HOST, "node0"])
def test_a_queued_payment_stops_and_names_the_older_machine(purse, older):
    cluster = purse.cluster
    run_older(cluster, older, revision=8)
    cluster.restart(HOST)
    blinded, _ = cluster.peer.network.blinded_invoice(5_000, cluster.now_s)
    purse.queue({"blinded": blinded, "plain": cluster.peer_invoice(5_000)[0]})
    purse.serve(lambda wallet: cluster.ends)
    assert len(cluster.payments) == len(cluster.peer.network.received) == 1
    text = purse("pay", blinded, "--yes", "--key", "blinded", fails=4)["error"]["text"]
    assert older in text and "0.14" in text


def test_a_restarted_host_is_not_taken_for_an_older_one(purse):
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        line.ask(AskInvoices(()))
        purse.cluster.restart(HOST)
        line.send(AskInvoices(()))
        seen = set()
        line.connection.wait(lambda: seen.add((line.has_release_14, line.fresh is not None)), 2)
    assert seen == {(True, True), (False, False)}


def test_no_swap_is_advised(purse):
    error = purse("pay", blinded_invoice(5_000, now_s=purse.cluster.now_s), "--yes", fails=7)["error"]
    assert error["code"] == "no-route" and "swap" not in error["text"]


def test_no_request_is_made_before_a_restarted_host_knows_its_members(purse):
    cluster = purse.cluster
    run_older(cluster, "node0", revision=8)
    deliver = cluster.deliver
    cluster.deliver = lambda envelope: envelope.sender == "node0" or deliver(envelope)
    cluster.restart(HOST)
    cluster.wait(lambda: cluster.hosted().parts.members.tip())
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        assert not line.ask(AskInvoices(())).tip  # which every request needs
        cluster.deliver = deliver
        cluster.wait(lambda: len(cluster.hosted().parts.members.reports()) == 3)
        news = line.ask(AskInvoices(()))
        assert news.tip and "node0" in news.refuses_blinded.reason
