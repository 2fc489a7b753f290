"""Stock lnd answers our queries for its graph, and members pay for its commitment when btcd refuses ours."""

import socket
import time
from contextlib import suppress
from functools import partial

import pytest
from worlds.channel_cluster import DEPTH, channel_cluster
from worlds.graphs import CHAIN, node, secret
from worlds.lnd import Lnd, confirm, until

from cluster.errors import Waiting
from curve import Point
from lightning.gossip.graph import Graph
from lightning.gossip.intake import BATCH, Intake
from lightning.wire.gossip import (
    Gossip,
    GossipTimestampFilter,
    NodeAnnouncement,
    QueryChannelRange,
    QueryShortChannelIds,
    ReplyChannelRange,
)
from lightning.wire.session import Session

pytestmark = [pytest.mark.ordered, pytest.mark.lnd]

SATS = 500_000


@pytest.fixture(scope="module")
def hub(btcd, shop, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("hub"), btcd) as lnd:
        lnd.fund(5 * SATS)
        lnd.connect(shop)
        for count in (1, 2):
            confirm(btcd, until("it opens", partial(lnd.begin_channel, shop.key, SATS, private=False)), DEPTH)
            until("it is announced", lambda count=count: len(lnd("GET", "/v1/graph")["edges"]) == count)
        yield lnd


def pull(lnd, graph, name, unknown=()):
    """Run one pull as the node `name`, and return the size of each batch. It also asks for the `unknown` ids."""
    intake, sent = Intake(graph, "regtest", node(name)), []
    session = Session(
        "regtest", secret(name), secret(f"{name} once"), Point.from_bytes(bytes.fromhex(lnd.key)), 0
    )
    more = ReplyChannelRange(CHAIN, 0, 1, 0, b"\x00" + b"".join(scid.to_bytes(8) for scid in unknown))

    def is_done():
        now_s = int(time.time())
        with suppress(TimeoutError):
            for message in session.receive(line.recv(65_536), 0):
                if isinstance(message, Gossip | NodeAnnouncement):
                    intake.take(0, message, now_s)
        intake.set_sources({} if session.features is None else {0: (session.peer, session.features)})
        intake.verify(100, now_s)
        intake.tick(now_s)
        while intake.outgoing:
            sent.append(intake.outgoing.pop(0)[1])
            session.send(sent[-1])
            if isinstance(sent[-1], QueryChannelRange):
                intake.take(0, more, now_s)
        line.sendall(session.outgoing)
        session.outgoing.clear()
        return any(isinstance(message, GossipTimestampFilter) for message in sent)

    with socket.create_connection(("127.0.0.1", lnd.port)) as line:
        line.settimeout(0.05)
        until("the pull has ended", is_done)
    return [len(query.scids) // 8 for query in sent if isinstance(query, QueryShortChannelIds)]


def test_a_graph_without_nodes_learns_from_lnd_which_of_them_relay(hub, shop):
    graph, far = Graph(), bytes.fromhex(shop.key)
    until("the hub knows the shop", lambda: hub("GET", f"/v1/graph/node/{shop.key}")["node"]["features"])
    pull(hub, graph, "new")
    assert graph.nodes.pop(far).relays
    assert pull(hub, graph, "restarted") and graph.nodes[far].relays


def test_lnd_answers_full_batches_and_its_list_shows_a_closed_channel(btcd, hub):
    graph, channels = Graph(), hub.channels()
    assert pull(hub, graph, "first", range(1, 2 * BATCH)) == [BATCH, BATCH, 1]
    assert graph.out_of[bytes.fromhex(hub.key)].keys() == {int(each["chan_id"]) for each in channels}
    assert (graph.loading, graph.unlisted) == (None, frozenset())
    hub.close_channel(channels[0]["channel_point"])
    confirm(btcd, until("the close is published", lambda: btcd("getrawmempool"))[0], DEPTH)
    until("lnd has forgotten it", lambda: len(hub("GET", "/v1/graph")["edges"]) == 1)
    pull(hub, graph, "second")
    assert graph.unlisted == {int(channels[0]["chan_id"])}


def test_members_pay_for_the_commitment_of_lnd_that_keeps_ours_out(btcd, hub, shop, tmp_path):
    with channel_cluster(tmp_path, btcd) as world:
        world.deal(1)
        channel = world.open_to(hub, SATS)
        shop.catch_up()
        world.until("gossip has come", lambda: world.pay(shop.invoice(100), "--dry-run").code == 0, 1)
        world.until("the graph is loaded", lambda: world.listing()["graph_loading"] is None)
        world.pay(shop.invoice(100)).need()  # so little that lnd gets no anchor of its own
        world.until("lnd has no HTLC", lambda: not hub.channel(channel["funding_txid"])["pending_htlcs"])
        txid, _, vout = hub.channel(channel["funding_txid"])["channel_point"].partition(":")
        world.raise_fees()
        hub.close_channel(txid, force=True)
        theirs = world.spender(txid, int(vout))
        assert world.run("close", channel["id"], "--force", "--yes", "--wait", "0s").code in (
            0,
            Waiting.exit_code,
        )
        child = world.spender(theirs, world.amounts_sats(theirs).index(330))
        vbytes = sum(world.transaction(each)["vsize"] for each in (theirs, child))
        assert 25 < world.fees_sats(theirs, child) / vbytes < 45
        btcd.mine(1)
        confirm(btcd, world.spender(theirs, 1), DEPTH)
        world.reaches(channel, ending="their-commitment")
