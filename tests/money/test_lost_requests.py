"""A client learns from the coordinators and from its node which of its own requests its log lacks."""

from __future__ import annotations

import pytest
from worlds.btcd import MINER
from worlds.two_offices import Offices

from assent._client.lost_requests import LostRequests, NodeAnswer, find_lost_requests
from cluster.admin.node_queries import NodeQueries
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.heads import QuarantineRecord


@pytest.fixture
def alone(tmp_path, monkeypatch, capsys) -> Offices:
    return Offices(tmp_path, monkeypatch, capsys, clients=("client",))


def lost(offices: Offices) -> LostRequests:
    with offices.opened() as (client, wallet):
        return find_lost_requests(client, wallet)


def test_each_source_lists_a_mined_request_that_a_sole_client_lacks(alone, monkeypatch):
    monkeypatch.setattr("cluster.admin.recent_verbs.REPLY_BYTES", 1)
    alone.pocket("pay", MINER, "5000sat", "--fee", "2sat/vB", "--wait", "0s")
    assert lost(alone) == LostRequests((), ("coord", "relay"), (), NodeAnswer.SILENT)
    sent = [alone.signed(coin, 30_000, by="client") for coin in (0, 1)]
    alone.chain.confirm(sent[0])
    assert [request.transaction for request in lost(alone).requests] == [tx.raw for tx in sent]
    alone.silence("coord", "relay")
    assert lost(alone) == LostRequests((), (), ("coord", "relay"), NodeAnswer.SILENT)
    alone.world.restart("node0")
    with alone.home.running():
        assert [request.transaction for request in lost(alone).requests] == [tx.raw for tx in sent]


def test_another_clients_request_is_not_lost_even_if_a_coordinator_says_so(tmp_path, monkeypatch, capsys):
    offices = Offices(tmp_path, monkeypatch, capsys)
    offices.signed(0, 30_000)
    handler = offices.world.seats["coord"].machine._activity
    page, laptop = handler._own_page, offices.world.seats["laptop"].identity.public
    handler._own_page = lambda wallet_id, _, after: page(wallet_id, laptop, after)
    with offices.home.running():
        assert lost(offices) == LostRequests((), ("coord", "relay"), (), NodeAnswer.LISTED)


@pytest.mark.parametrize("is_older", [False, True])
def test_the_node_reports_its_quarantine_even_if_it_cannot_list(alone, monkeypatch, is_older):
    if is_older:
        verbs = NodeQueries.verbs
        monkeypatch.setattr(
            NodeQueries, "verbs", lambda it: [v for v in verbs(it) if v.request != "list-recent"]
        )
    alone.world.node("node0").heads.apply(QuarantineRecord(1_234, 0, 1, 0, 2, NO_ID, None))
    with alone.home.running():
        result = lost(alone)
    assert (result.node, result.quarantined_ms) == (NodeAnswer.QUARANTINED, 1_234)
