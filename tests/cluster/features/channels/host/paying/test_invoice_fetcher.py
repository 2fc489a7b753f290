"""The host carries an invoice request to an offer's issuer, and only that issuer's reply back."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.nested import fresh, number, scalar
from worlds.offers import invoice_error, made_up_path
from worlds.onion_relays import Shop, announce_way
from worlds.paying_host import SMALL_MSAT, Payers

from cluster.features.channels.host import invoice_fetcher
from cluster.features.channels.host.invoice_fetcher import MAX_FETCHES, RETRY_MS, FetchTrouble
from cluster.features.channels.host.ports import Received
from cluster.features.channels.protocol.clients.payments import (
    FETCH_MS,
    FetchInvoice,
    PaymentRequest,
    PayTrouble,
)
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import NO_ID, Kind
from lightning.gossip.graph import Node
from lightning.gossip.loading import Loading
from lightning.invoice_requests import read_reply
from lightning.onion import messages as onion
from lightning.values import encode
from lightning.wire.messages import OnionMessage
from lightning.wire.session import MAX_UNSENT_BYTES


@pytest.fixture(scope="module")
def shared():
    return Payers()


@pytest.fixture
def world(shared):
    shared.peer.relays.ways.clear()
    shared.peer.heard.clear()
    yield shared
    fetcher = shared.hosted().fetcher
    assert not fetcher.fetches and not fetcher._awaited


def fetch(world, shop, **offer):
    """Return the verified invoice, or the tag of the refusal."""
    request = shop.issuer.request(shop.offer(SMALL_MSAT, **offer))
    news = world.ask_news(FetchInvoice(request))
    return news.refused.tag if news.refused else read_reply(request, news.offer_reply)


def begin(world, shop):
    asks = PaymentRequest(FetchInvoice(shop.issuer.request(shop.offer(SMALL_MSAT))))
    world.from_client(Kind.CHANNEL_PAYMENTS, ChannelPayload(encode(asks)), NO_ID)


def far_shop(world, ways=1):
    """Return an unannounced shop, the node before it, and the relay of each way from the peer to that node."""
    first, *relays = (world.network.node() for _ in range(1 + ways))
    for relay in relays:
        announce_way(world, world.first, relay, first)
    return Shop(world, world.network.link(first, world.network.node())), first, relays


def sent(world):
    return [message for message in world.peer.heard if isinstance(message, OnionMessage)]


def test_the_reply_retraces_the_way_and_its_invoice_is_paid(world):
    shop, first, [relay] = far_shop(world)
    invoice = fetch(world, shop)
    assert world.peer.relays.ways == [[world.first, relay, first, shop.node_id], [first, relay, world.first]]
    end = world.pay_invoice(invoice.text, max_fee_msat=9_000)
    assert end.preimage == shop.issuer.preimages[invoice.payment_hash]


def test_our_peer_may_be_the_issuer_or_start_the_path(world):
    assert fetch(world, Shop(world)).offer_id
    assert fetch(world, Shop(world, world.network.link(world.first, world.network.node()))).offer_id


def test_a_path_that_starts_at_us_is_followed_only_to_a_peer(world):
    shop, (far, first, _) = Shop(world), far_shop(world)
    assert fetch(world, shop, paths=[shop.path(world.node_id)]).offer_id
    useless = [far.path(world.node_id, first), made_up_path(first=world.node_id)]
    assert fetch(world, far, paths=useless) == FetchTrouble.NO_WAY


def test_an_issuer_without_a_path_is_found_in_the_graph(world):
    edges = announce_way(world, world.first, world.network.node(), world.network.node())
    assert fetch(world, Shop(world, *edges), paths=()).offer_id


def test_a_path_may_start_at_either_end_of_a_channel(world):
    _, edge = announce_way(world, world.first, world.network.node(), world.network.node())
    for side, first in enumerate(sorted((edge.source, edge.target))):
        shop = Shop(world, world.network.link(first, world.network.node()))
        path = shop.paths[0]._replace(first=bytes([side]) + edge.scid.to_bytes(8))
        assert fetch(world, shop, paths=[path]).offer_id
    assert fetch(world, shop, paths=[path._replace(first=bytes(9))]) == FetchTrouble.NO_WAY


def test_a_long_offer_and_its_invoice_take_large_packets(world):
    shop, _, _ = far_shop(world)
    assert fetch(world, shop, paths=shop.paths * 8).offer_id and fetch(world, Shop(world)).offer_id
    assert [len(message.packet) for message in sent(world)] == [32_834, 1_366]


def test_the_third_way_is_tried_and_then_serves_without_a_search(world, monkeypatch):
    shop, _, relays = far_shop(world, 3)
    world.peer.relays.down.update(relays[:2])
    assert fetch(world, shop).offer_id and len(sent(world)) == 3
    monkeypatch.setattr(invoice_fetcher, "ways_to", None)
    assert fetch(world, shop).offer_id and len(sent(world)) == 4


def test_another_path_comes_before_another_way(world):
    shop, first, _ = far_shop(world, 3)
    world.peer.relays.down.add(first)
    world.network.link(world.first, shop.node_id)
    assert fetch(world, shop, paths=[made_up_path(), *shop.paths, shop.path(world.first)]).offer_id
    assert len(sent(world)) == 2


def test_a_silent_payee_is_asked_three_times_however_often_the_client_repeats(world):
    shop, _, _ = far_shop(world)
    shop.reply = lambda request: []
    assert (fetch(world, shop), len(shop.requests)) == (FetchTrouble.NO_ANSWER, 3)


def test_no_way_is_told_apart_from_a_graph_that_is_loading(world, monkeypatch):
    shop, _, [relay] = far_shop(world)
    world.graph.nodes[relay] = Node(2, relays=False)
    assert fetch(world, shop) == FetchTrouble.NO_WAY
    monkeypatch.setattr(world.graph, "awaits_nodes", True)
    assert fetch(world, shop) == FetchTrouble.LOADING
    monkeypatch.setattr(world.graph, "loading", Loading(5, 7))
    assert fetch(world, shop) == FetchTrouble.LOADING and not sent(world)


def test_a_peer_without_the_feature_gets_no_message(world, monkeypatch):
    connection = world.hosted().parts.peers.connection(world.first)
    monkeypatch.setattr(connection, "features", connection.features - {39})
    assert fetch(world, Shop(world)) == FetchTrouble.NO_PEER and not sent(world)
    connection.features |= {67}
    assert fetch(world, Shop(world)).offer_id


@pytest.mark.parametrize(
    "records", [{68: invoice_error('"\x1b[2J\n' * 999)}, {68: b"\xff"}, {70: b"static"}, {}]
)
def test_a_reply_without_an_invoice_is_one_printable_line(world, records):
    shop = Shop(world)
    shop.reply = lambda request: [records]
    assert fetch(world, shop) == FetchTrouble.DECLINED and world.news[-1].refused.reason.isprintable()


@pytest.mark.parametrize("is_long", [False, True])
def test_a_request_that_cannot_be_sent_is_refused(world, is_long):
    shop = Shop(world)
    request = shop.issuer.request(shop.offer(SMALL_MSAT))
    size = 32_764 - len(request)
    request = request + b"\xf1\xfd" + size.to_bytes(2) + bytes(size) if is_long else b"\xff"
    assert world.ask_news(FetchInvoice(request)).refused.tag == PayTrouble.BAD_REQUEST


def test_only_the_first_of_two_invoices_is_passed_on(world):
    shop, before = Shop(world), len(world.news)
    shop.reply = lambda request: [{onion.INVOICE: shop.invoice(request)} for _ in range(2)]
    assert fetch(world, shop).payment_hash == next(iter(shop.issuer.preimages))
    world.run(ms=100)
    assert sum(bool(news.offer_reply) for news in world.news[before:]) == 1


def test_a_flood_is_neither_relayed_nor_decrypted_and_a_late_reply_counts(world, monkeypatch):
    held, read, carry, read_message = [], [], world.peer.relays.carry, onion.read_message
    monkeypatch.setattr(world.peer, "_on_OnionMessage", lambda message: held.extend(carry(message)))
    monkeypatch.setattr(onion, "read_message", lambda *args: read.append(args) or read_message(*args))
    begin(world, Shop(world, name="slow"))
    world.run(ms=3 * RETRY_MS)
    ways = [world.node_id], [world.node_id, world.first]
    paths = (onion.path_along(way, fresh(), scalar(number()))[0] for way in ways)
    flood = [onion.write_message(path, {onion.INVOICE: b"forged"}, scalar(number())) for path in paths]
    with monkeypatch.context() as patch:
        patch.setattr(world.hosted(), "run", None)
        for message in [*flood, replace(flood[0], path_key=held[1].path_key)] * 20:
            world.tell_host(Received(world.connection, message))
    world.run(ms=100)
    assert (len(read), len(sent(world)), len(world.hosted().fetcher.fetches)) == (1, 3, 1)
    world.news.clear()
    world.tell_host(Received(world.connection, held[0]))
    world.wait(lambda: any(news.offer_reply for news in world.news), ms=1_000)


def test_open_requests_are_bounded_and_hold_up_no_payment(world):
    shop = Shop(world)
    shop.reply = lambda request: []
    for _ in range(MAX_FETCHES):
        begin(world, shop)
    assert fetch(world, shop) == PayTrouble.BUSY
    assert world.pay_invoice(world.peer_invoice(SMALL_MSAT)[0]).preimage
    assert len(world.hosted().fetcher.fetches) == MAX_FETCHES
    world.run(ms=FETCH_MS + 1_000)


def test_large_replies_stay_within_the_rate_that_lnd_relays(world):
    shop, times_ms = far_shop(world)[0], []
    shop.reply = lambda request: times_ms.append(world.now.monotonic_ms) or [{onion.INVOICE: bytes(1_300)}]
    for _ in range(30):
        begin(world, shop)
    assert fetch(world, Shop(world)).offer_id and len(times_ms) < 10
    world.run(ms=FETCH_MS)
    assert len(times_ms) == 30
    for count, at_ms in enumerate(times_ms, 1):
        assert count * 32_900 <= 256 * 1024 + 512 // 8 * (at_ms - times_ms[0])


def test_a_request_that_never_had_its_turn_does_not_blame_the_payee(world):
    shop = Shop(world, name="popular")
    shop.reply = lambda request: [{onion.INVOICE: bytes(1_300)}]
    for _ in range(MAX_FETCHES - 1):
        begin(world, shop)
    assert fetch(world, shop) == PayTrouble.BUSY


def test_long_offers_cannot_fill_the_connection_to_a_peer(world):
    shop, _, _ = far_shop(world)
    shop.reply = lambda request: []
    for _ in range(40):
        shop.paths = [shop.path(shop.edges[0].source)] * 8
        begin(world, shop)
    world.run(ms=RETRY_MS)
    size = sum(len(message.packet) for message in sent(world))
    assert fetch(world, Shop(world)).offer_id
    world.run(ms=FETCH_MS)
    assert size < MAX_UNSENT_BYTES // 2


def test_small_replies_are_not_paced(world):
    shop = Shop(world, name="brief")
    for _ in range(30):
        begin(world, shop)
    world.run(ms=RETRY_MS)
    assert len(shop.requests) == 30


def test_a_host_that_has_just_started_waits_for_its_peer(world):
    world.restart(HOST)
    assert fetch(world, Shop(world)).offer_id
