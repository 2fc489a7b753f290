"""The host pays along the blinded paths of both kinds of invoice, within the order's caps."""

import pytest
from msgspec.structs import replace
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.offers import Issuer
from worlds.paying_host import SMALL_MSAT, Payers

from cluster.features.channels.host import ports
from cluster.features.channels.protocol.clients.payments import PayInvoices, PayTrouble
from lightning.gossip.graph import Edge
from lightning.onion.codes import Code
from lightning.wire.messages import ChannelUpdate, UpdateAddHtlc
from taproot.lightning import bolt11


@pytest.fixture(scope="module")
def shared():
    return Payers()


@pytest.fixture
def world(shared):
    yield shared
    shared.check_rest()


def of_lnd(world, *paths, msat=SMALL_MSAT):
    return world.peer.network.blinded_invoice(msat, world.now_s, paths)[0]


def of_offer(world, *paths, msat=SMALL_MSAT):
    issuer = Issuer()
    reply = world.peer.network.offer_invoice(
        issuer, issuer.request(issuer.offer(msat)), world.now_s, paths=paths
    )
    return "lni1" + bolt11.bytes_words(reply)


def hidden(world, *fees_msat):
    """Return a public edge from the peer, and for each fee an unannounced edge from its end to one payee."""
    network = world.peer.network
    public, payee = (
        network.link(world.peer.node_id, network.node(), world.graph, base_msat=7, ppm=0),
        network.node(),
    )
    return public, [network.link(public.target, payee, base_msat=fee, ppm=0) for fee in fees_msat]


def adds(world):
    return [heard for heard in world.peer.heard if isinstance(heard, UpdateAddHtlc)]


@pytest.mark.parametrize(("bill", "spare"), [(of_lnd, 0), (of_offer, 3)])
def test_a_payment_costs_what_its_quote_says(world, bill, spare):
    _, [edge] = hidden(world, 1_000)
    last = world.network.link(edge.target, world.network.node(), base_msat=11, ppm=250)
    invoice = bill(world, world.network.pay_path(edge, last))
    quote, end = world.quote(invoice).quote, world.pay_invoice(invoice)
    assert (quote.fee_msat, quote.parts, quote.blocks) == (2_018, 1, 83 + spare + 3 * 40)
    assert end.preimage and end.sent_msat == SMALL_MSAT + 2_018


def test_a_path_may_start_at_our_peer_at_the_payee_or_at_a_channel(world):
    public, [edge] = hidden(world, 100)
    path, end = world.network.pay_path, bytes([public.target > public.source]) + public.scid.to_bytes(8)
    for way, fee_msat in (
        (path(), 0),
        (path(public), 7),
        (path(first=public.target), 7),
        (path(edge, first=end), 107),
    ):
        assert world.pay_invoice(of_offer(world, way)).sent_msat == SMALL_MSAT + fee_msat


@pytest.mark.parametrize("by_channel", [False, True])
def test_a_path_that_starts_at_us_costs_no_fee_for_our_hop(world, by_channel):
    us, (public, _) = world.hosted().parts.context.node_id, hidden(world)
    scid = world.shown().view.funding_height << 40 | world.channel.terms.vout
    update = ChannelUpdate(bytes(64), bytes(32), scid, 5, 1, 0, 80, 1, 1_000, 1, 10**9)
    world.tell_host(ports.Received(world.connection, update))
    ours = Edge(us, world.first, scid, 900, 500, 144)
    first = bytes([us > world.first]) + scid.to_bytes(8) if by_channel else us
    invoice = of_offer(world, world.network.pay_path(ours, public, first=first))
    assert world.quote(invoice).quote.blocks == 86 + 40
    assert world.pay_invoice(invoice).sent_msat == SMALL_MSAT + 8  # the path's sum is rounded up


def test_paths_that_lead_nowhere_hide_no_other(world):
    path, us = world.network.pay_path, world.hosted().parts.context.node_id
    public, _ = hidden(world)
    useless = (
        path(first=us),
        path(public, first=us),
        path(replace(public, source=us)),
        path(public, first=bytes(9)),
    )
    assert world.quote(of_offer(world, *useless)).refused.tag == PayTrouble.NO_ROUTE
    assert world.pay_invoice(of_offer(world, *useless, path(public))).preimage


def test_a_dead_path_is_tried_once_and_only_for_that_payment(world):
    public, edges = hidden(world, 10, 2_000)
    paths, before = [world.network.pay_path(edge) for edge in edges], len(adds(world))
    world.network.broken[edges[0].scid] = Code.UNKNOWN_NEXT_PEER
    assert world.pay_invoice(of_offer(world, *paths)).sent_msat == SMALL_MSAT + 2_007
    assert world.failure(world.order(of_lnd(world, paths[0]))).tag == PayTrouble.NO_ROUTE
    assert len(adds(world)) == before + 3
    assert not world.graph.doubts and public.scid in world.graph.successes and min(world.graph.successes) > 0
    assert world.quote(of_offer(world, *paths)).quote.fee_msat == 17


def test_the_part_on_a_dead_path_takes_another(world):
    _, edges = hidden(world, 10, 20, 300)
    world.network.broken[edges[0].scid] = Code.UNKNOWN_NEXT_PEER
    paths = [world.network.pay_path(edge, max_msat=6_000_000) for edge in edges]
    end = world.pay_invoice(of_lnd(world, *paths, msat=10_000_000))
    assert end.preimage and world.network.received[end.payment.payment_hash] == 10_000_000


def test_a_payee_that_is_its_paths_first_node_can_refuse_for_good(world):
    order = world.order(of_offer(world))
    world.network.invoices.clear()
    assert world.failure(order).tag == PayTrouble.REJECTED


@pytest.mark.parametrize(
    ("terms", "tag", "figure"),
    [
        ({"base_msat": 5_001}, PayTrouble.FEE_CAP, "6 sat"),
        ({"ppm": 1_000_000}, PayTrouble.FEE_CAP, "4,001 sat"),
        ({"delta": 65_535}, PayTrouble.TOO_SLOW, "65,538 blocks"),
        ({"min_msat": 5_000_000}, PayTrouble.NO_ROUTE, "5,000 sat"),
    ],
)
def test_a_path_beyond_the_caps_gets_no_htlc(world, terms, tag, figure):
    invoice, before = of_offer(world, world.network.pay_path(**terms)), len(adds(world))
    for refused in world.quote(invoice).refused, world.failure(world.order(invoice)):
        assert refused.tag == tag and figure in refused.reason
    assert len(adds(world)) == before


def test_a_path_is_tried_again_after_new_blocks(world):
    network = world.network
    order, network.is_holding = world.order(of_lnd(world, network.pay_path(hidden(world)[0]))), True
    world.send_orders(order)
    world.wait(lambda: network.held)
    world.mine(4)
    world.wait(lambda: world.hosted().parts.members.tip() == world.blocks.tip)
    world.peer.release(fail=True)
    assert world.settle_orders(order)[0].preimage
    assert adds(world)[-1].expiry == adds(world)[-2].expiry + 4


def held_in_parts(world):
    network = world.peer.network
    last = network.link(world.peer.node_id, network.node(), base_msat=10, ppm=0)
    order, network.is_holding = world.order(of_offer(world, network.pay_path(last, max_msat=3_000_000))), True
    world.ask_news(PayInvoices((order[1],)))
    world.wait(lambda: sum(map(len, network.held.values())) == 2)
    return order


@pytest.mark.parametrize("fail", [False, True])
def test_a_restarted_host_pays_once(world, fail):
    order = held_in_parts(world)
    world.restart(HOST)
    world.wait(lambda: world.hosted().parts.channels[world.channel.id].takes_htlcs)
    world.peer.release(fail=fail)
    assert world.settle_orders(order)[0].sent_msat == SMALL_MSAT + 20


@pytest.mark.parametrize("fail", [False, True])
def test_a_new_host_pays_once(fail):
    world = Hosts().accept()
    order = held_in_parts(world)
    world.stop(HOST)
    world.hand_to(OTHER)
    world.upload(0)
    world.connect(OTHER)
    world.wait(lambda: world.hosted().parts.channels[world.channel.id].takes_htlcs)
    world.ask_news(PayInvoices((order[1],)))
    world.peer.release(fail=fail)
    assert world.settle_orders(order)[0].sent_msat == SMALL_MSAT + 20
