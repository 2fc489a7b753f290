"""A client makes no request that a restarted host or its members could not end."""

import pytest
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.channel_members import HOST
from worlds.offers import blinded_invoice

from assent._client.channels.news_line import news_line
from cluster.features.channels.protocol.clients.payments import AskInvoices


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    return Purse(lay_down(tmp_path, monkeypatch, Hosted), tmp_path, monkeypatch, capsys)


def test_the_news_of_a_restarted_host_counts_only_once_it_has_greeted(purse, monkeypatch):
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        line.ask(AskInvoices(()))
        assert line.fresh is not None
        monkeypatch.setattr(line.connection.client, "has_greeted", lambda host: False)
        assert line.fresh is None


def test_no_swap_is_advised(purse):
    error = purse("pay", blinded_invoice(5_000, now_s=purse.cluster.now_s), "--yes", fails=7)["error"]
    assert error["code"] == "no-route" and "swap" not in error["text"]


def test_no_request_is_made_before_a_restarted_host_knows_its_members(purse):
    cluster = purse.cluster
    deliver = cluster.deliver
    cluster.deliver = lambda envelope: envelope.sender == "node0" or deliver(envelope)
    cluster.restart(HOST)
    cluster.wait(lambda: cluster.hosted().parts.members.tip())
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        assert not line.ask(AskInvoices(())).tip  # which every request needs
        cluster.deliver = deliver
        cluster.wait(lambda: len(cluster.hosted().parts.members.reports()) == 3)
        news = line.ask(AskInvoices(()))
        assert news.tip
