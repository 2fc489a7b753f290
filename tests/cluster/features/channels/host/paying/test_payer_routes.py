"""The host finds routes, tries others, splits, and says why a payment failed."""

import pytest
from msgspec.structs import replace
from worlds.channels import Cluster
from worlds.paying_host import SMALL_MSAT, Payers

from cluster.features.channels.host.paying import judging, sending
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.payments import PayTrouble, Progress
from lightning.log.state import Part, Paying
from lightning.onion.codes import Code


@pytest.fixture(scope="module")
def shared():
    return Payers()


@pytest.fixture
def world(shared):
    yield shared
    shared.check_rest()


def behind(world, *fees_msat):
    """Return a new payee, and the last edge of one route to it for each fee."""
    payee, edges = world.network.node(), []
    for fee_msat in fees_msat:
        middle = world.network.node()
        world.network.link(world.first, middle, world.graph, base_msat=0, ppm=0)
        edges.append(world.network.link(middle, payee, world.graph, base_msat=fee_msat, ppm=0))
    return payee, edges


def test_a_payment_costs_what_its_quote_says(world):
    invoice, preimage = world.peer_invoice(SMALL_MSAT, behind(world, 1_234, 4_000)[0])
    quote, before = world.quote(invoice).quote, world.peer.balances.ours_msat
    end = world.pay_invoice(invoice)
    assert (quote.fee_msat, quote.parts, quote.blocks) == (1_234, 1, 80 + 3 + 2 * 40)
    assert (end.preimage, end.sent_msat) == (preimage, SMALL_MSAT + 1_234)
    assert world.peer.balances.ours_msat - before == end.sent_msat


def test_a_route_that_has_paid_is_preferred_to_a_slightly_cheaper_one(world):
    payee, (_, other) = behind(world, 1_000, 2_000)
    world.pay_invoice(world.peer_invoice(SMALL_MSAT, payee)[0])
    world.graph.set_edge(replace(other, base_msat=0))
    assert world.quote(world.peer_invoice(SMALL_MSAT, payee)[0]).quote.fee_msat == 1_000


def test_a_failed_edge_is_avoided(world):
    payee, (cheap, _) = behind(world, 10, 2_000)
    world.network.broken[cheap.scid] = Code.PERMANENT_CHANNEL_FAILURE
    assert world.pay_invoice(world.peer_invoice(SMALL_MSAT, payee)[0]).sent_msat == SMALL_MSAT + 2_000


def test_a_payment_too_large_for_any_route_is_split(world):
    payee, edges = behind(world, 10, 20)
    world.network.liquidity |= {edge.scid: 6_000_000 for edge in edges}
    end = world.pay_invoice(world.peer_invoice(10_000_000, payee)[0])
    assert end.sent_msat == 10_000_030 and world.network.received[end.payment.payment_hash] == 10_000_000


def test_only_the_failed_part_is_sent_again(world):
    payee, edges = behind(world, 10, 20)
    for edge in edges:
        world.graph.set_edge(replace(edge, max_msat=6_000_000))
    world.network.liquidity[edges[0].scid] = 5_000_000
    before = len(world.peer.received)
    end = world.pay_invoice(world.peer_invoice(10_000_000, payee)[0])
    sent = [add.msat for add in world.peer.received[before:]]
    assert [msat // 1_000 for msat in sent] == [6_000, 4_000, 6_000] and end.sent_msat == sum(sent[1:])


def test_a_retry_keeps_the_fee_cap(world):
    payee, (cheap, _) = behind(world, 10, 5_001)
    world.network.broken[cheap.scid] = Code.PERMANENT_CHANNEL_FAILURE
    trouble = world.failure(world.ordered(payee=payee))
    assert trouble.tag == PayTrouble.FEE_CAP and "permanent_channel_failure" in trouble.reason


def test_attempts_are_bounded(world, monkeypatch):
    monkeypatch.setattr(sending, "MAX_ROUNDS", 2)
    payee, edges = behind(world, 1, 2, 3)
    world.network.broken |= {edge.scid: Code.UNKNOWN_NEXT_PEER for edge in edges[:2]}
    assert world.failure(world.ordered(payee=payee)).tag == PayTrouble.NO_ROUTE


def test_an_unexpected_error_fails_one_payment_and_halts_no_other(world):
    payee, damaged = world.network.node(), b"\x05" * 33  # as from a flipped bit in the gossip file
    world.network.link(world.first, damaged, world.graph)
    world.network.link(damaged, payee, world.graph)
    bad, good = world.ordered(payee=payee), world.ordered()
    assert [bool(end.preimage) for end in world.settle_orders(bad, good)] == [False, True]
    assert world.payments[bad[0]].trouble.tag == Trouble.FAULT


def test_a_small_payment_avoids_a_channel_that_is_full_of_dust(world):
    full, other = (
        world.channel,
        replace(world.channel, proposal=replace(world.channel.proposal, channel=b"2" * 32)),
    )
    parts = (Part(full.id, 0, 2_500_000, 0),) * 20
    state = replace(world.state, channels=(full, other), payments=(Paying(None, parts=parts),))

    def choice(msat, *channels):
        return [hop.channel_id for hop in sending._Room(state, lambda: channels, True).hops_for(msat)]

    assert choice(1_000, full, other) == [other.id]
    assert (choice(3_000_000, full, other), choice(1_000, full)) == ([full.id, other.id], [full.id])


def test_costly_searches_are_spread_over_entries(world, monkeypatch):
    monkeypatch.setattr(sending, "MAX_ENTRY_WORK", 1)
    payee, added = behind(world, 1)[0], []
    world.on_message = lambda *_: added.append(len(world.channel.signed))
    ends = world.settle_orders(*(world.ordered(payee=payee) for _ in range(3)))
    world.on_message = lambda *_: None
    assert all(end.preimage for end in ends) and max(added) == 1


def test_the_reason_of_a_payment_without_a_route_is_named(world):
    assert world.failure(world.ordered(payee=world.network.node())).tag == PayTrouble.NO_ROUTE
    assert world.failure(world.ordered(payee=behind(world, 1)[0], blocks=100)).tag == PayTrouble.TOO_SLOW


def test_an_invoice_that_the_payee_rejects_is_tried_once(world):
    invoice, _ = world.peer_invoice(SMALL_MSAT)
    world.network.invoices.popitem()
    before = world.channel.our_next_htlc_id
    assert world.failure(world.order(invoice)).tag == PayTrouble.REJECTED
    assert world.channel.our_next_htlc_id == before + 1


def test_a_paid_invoice_is_refused_by_the_members(world):
    invoice, _ = world.peer_invoice(SMALL_MSAT)
    first, second = world.settle_orders(world.order(invoice), world.order(invoice))
    assert first.preimage and (second.sent_msat, second.preimage) == (0, None)
    assert "invoice" in world.failure(world.order(invoice)).tag


def test_a_quote_says_why_channels_cannot_pay(world):
    def tag(invoice, **terms):
        return world.quote(invoice, **terms).refused.tag

    height = world.state.height
    assert tag(world.peer_invoice(2_000_000_000)[0]) == PayTrouble.NO_CAPACITY
    assert tag(world.peer_invoice(SMALL_MSAT, world.network.node())[0]) == PayTrouble.NO_ROUTE
    assert tag(world.peer_invoice(SMALL_MSAT, behind(world, 9)[0])[0], max_fee_msat=8) == PayTrouble.FEE_CAP
    assert tag(world.peer_invoice(SMALL_MSAT, life_s=0)[0]) == tag("lnbcrt1\x1b[2J") == PayTrouble.INVOICE
    assert world.state.height <= height + 1  # an empty entry may have been due


def test_a_payment_behind_held_ones_waits_for_a_slot_or_times_out(world, monkeypatch):
    monkeypatch.setattr(judging, "TRY_FOR_MS", 2_000)
    monkeypatch.setattr(sending, "TRY_FOR_MS", 2_000)
    held, world.network.is_holding = [world.ordered(1_000) for _ in range(30)], True
    world.send_orders(*held)
    world.wait(lambda: len(world.network.held) == 30)
    late, patient = world.ordered(), world.ordered()
    assert world.settle_orders(late)[0].sent_msat == 0
    assert world.payments[late[0]].trouble.tag == PayTrouble.TIMEOUT
    world.send_orders(patient)
    world.run(ms=500)
    world.peer.release()
    assert all(end.preimage for end in world.settle_orders(*held, patient))


def test_a_wallet_without_a_channel_says_so():
    world = Cluster()
    order = world.order(world.peer_invoice(SMALL_MSAT)[0])
    assert world.settle_orders(order)[0].sent_msat == 0
    assert world.payments[order[0]].trouble.tag == PayTrouble.NO_CHANNEL


def test_a_payment_waits_for_its_peer_for_a_while(world, monkeypatch):
    monkeypatch.setattr(judging, "TRY_FOR_MS", 3_000)
    world.is_peer_up = False
    world.cut()
    assert world.quote(world.peer_invoice(SMALL_MSAT)[0]).refused.tag == PayTrouble.PEER_AWAY
    assert world.failure(world.ordered()).tag == PayTrouble.PEER_AWAY
    order = world.ordered()
    assert world.reach(order, Progress.SENDING).trouble.tag == PayTrouble.PEER_AWAY
    world.is_peer_up = True
    assert world.settle_orders(order)[0].preimage
