# tier: all
"""Commitments that pay nothing use a book slowly, and hold up no payment."""

import pytest
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.many_peers import Many

from assent._client.settings.public_config import TINY_SATS
from cluster.features.channels.host.forwarding import probes
from cluster.features.channels.host.forwarding.probes import MAX_PASSES, PACE_MS
from cluster.features.channels.host.receiving import receiving
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.members.signing_orders import SignClose
from lightning.book import DEFAULT_BITS
from lightning.log.closing_duty import locks_left
from policy.judging.lightning.channel_tags import FROZEN

MSAT, SOON_MS = 5_000_000, 4_000


def use_burst(world):
    for _ in range(probes.burst_of(world.channel) // 2):
        world.exchange(1)
    return world


def waiting(world=None):
    """Return a world in which the commitment with a probe waits."""
    world = use_burst(world or Cluster().accept())
    world.peer.add(1)
    assert not goes_on(world, 500)
    return world


def goes_on(world, ms=SOON_MS):
    before = world.peer.remote.number
    return world.run(lambda: world.peer.remote.number > before, ms=ms)


def test_htlcs_that_pay_nothing_use_a_book_slowly():
    """After a burst of a 64th of the book, they get one lock in 20 seconds."""
    world = Cluster().accept()
    world.invoice(5_000_000)
    before, began_ms = locks_left(world.channel), world.now.monotonic_ms
    for _ in range(12):
        world.exchange(1)
    allowed = (
        (1 << world.channel.proposal.book.bits) // 64 + 1 + (world.now.monotonic_ms - began_ms) // 20_000
    )
    assert before - locks_left(world.channel) <= allowed


def test_a_wait_is_no_trouble_and_ends_within_the_pace_and_the_burst_comes_back():
    world = waiting()
    assert world.shown().trouble is None
    assert goes_on(world, PACE_MS) and goes_on(world, PACE_MS + 500)
    world.run(ms=2 * PACE_MS)
    world.peer.add(1)
    assert world.run(lambda: world.peer.is_quiet, ms=SOON_MS)


def test_payments_take_nothing_from_the_burst():
    world = Cluster().accept()
    assert all(world.be_paid(world.invoice(MSAT)) for _ in range(MAX_PASSES + 1))
    assert world.pay_invoice(world.peer_invoice(MSAT)[0]).preimage
    assert not world.hosted().parts.shelves["bursts"].open


@pytest.mark.parametrize("parts_msat", [(MSAT,), (MSAT // 2, MSAT // 2)])
def test_unsigned_htlcs_that_pay_an_invoice_end_the_wait_although_probes_keep_coming(parts_msat):
    world = waiting()
    ids = world.peer.pay(world.invoice(MSAT).invoice, world.blocks.tip + 147, *parts_msat)
    while ids[0] not in world.peer.results:
        world.peer.add(1)
        assert goes_on(world)
    assert isinstance(world.peer.results[ids[0]], bytes)


def test_parts_in_two_waiting_channels_end_both_waits():
    world = Many(2, 3)
    peers = [world.add_peer(), world.add_peer()]
    for peer in peers:
        world.use(peer)
        waiting(world)
    invoice = world.invoice(MSAT)
    sent = [(peer, peer.pay(invoice.invoice, world.blocks.tip + 147, MSAT // 2)[0]) for peer in peers]
    assert world.run(lambda: all(isinstance(peer.results.get(key), bytes) for peer, key in sent), ms=SOON_MS)


@pytest.mark.parametrize("may_sign", [True, False])
def test_our_payment_ends_the_wait(may_sign):
    """We may not sign while the peer's revocation is behind the commitment that waits."""
    world = Cluster().accept()
    assert world.pay_invoice(world.peer_invoice(MSAT)[0]).preimage  # members judge nothing just after a start
    world.wait(lambda: len(world.channel.theirs) == 1)
    waiting(world)
    if not may_sign:
        world.peer.add(1)
        assert goes_on(world, PACE_MS) and not goes_on(world, 500) and len(world.channel.theirs) == 2
    order = world.order(world.peer_invoice(MSAT)[0])
    world.ask_news(PayInvoices((order[1],)))
    assert world.run(lambda: order[0] in world.ends, ms=SOON_MS) and world.ends[order[0]].preimage


@pytest.mark.parametrize("fail", [False, True])
def test_the_unsigned_end_of_our_htlc_ends_the_wait(fail):
    world = use_burst(Cluster().accept())
    world.peer.network.is_holding, order = True, world.order(world.peer_invoice(MSAT)[0])
    world.ask_news(PayInvoices((order[1],)))
    world.wait(lambda: world.peer.network.held)
    world.peer.add(1)
    assert not goes_on(world, 500)
    world.peer.release(fail=fail)
    assert world.run(lambda: order[0] in world.ends, ms=SOON_MS)


def test_the_peers_secret_enters_the_log_while_its_commitment_waits():
    world = waiting()
    assert goes_on(world, PACE_MS) and not goes_on(world)
    assert world.channel.acked and len(world.channel.theirs) == 1


def test_a_close_ends_the_wait():
    world = waiting()
    world.close()
    assert world.run(lambda: world.peer.closes, ms=SOON_MS)


def probed_for_ever(world, *, heeds_shutdown=True):
    """Make the peer answer each failure with another probe."""
    peer = waiting(world).peer
    take_failure = peer._on_UpdateFailMalformedHtlc

    def probe_again(failure):
        take_failure(failure)
        if not (heeds_shutdown and peer.is_shut_down):
            peer.add(1)

    peer._on_UpdateFailMalformedHtlc = probe_again
    return world


@pytest.mark.parametrize("parts", [1, 21])
def test_using_up_a_book_with_the_smallest_tips_costs_more_than_a_renewal(parts):
    """The stranger splits each tip, signs each part by itself, and probes all the while."""
    world, tips = probed_for_ever(Cluster().accept()), 3
    before, began_ms = locks_left(world.channel), world.now.monotonic_ms
    for _ in range(tips):
        invoice = world.invoice(1000 * TINY_SATS).invoice
        for _ in range(parts):
            [last] = world.peer.pay(invoice, world.blocks.tip + 147, 1000 * TINY_SATS // parts)
            world.run(ms=200)
        assert world.run(lambda last=last: isinstance(world.peer.results.get(last), bytes), ms=2 * PACE_MS)
    world.run(ms=SOON_MS)
    free = 1 + (world.now.monotonic_ms - began_ms) // PACE_MS
    locks_for_each = (before - locks_left(world.channel) - free) / tips
    renewal_sats = 350 * 200  # a close and a funding, at 200 sat/vB
    assert TINY_SATS * 2**DEFAULT_BITS / locks_for_each > renewal_sats


def test_endless_probes_do_not_hold_up_a_close():
    world = probed_for_ever(Cluster().accept())
    world.close()
    assert world.run(lambda: world.peer.closes, ms=SOON_MS)


def test_the_peers_offer_is_signed_although_our_shutdown_came_before_the_last_commitment():
    world = probed_for_ever(Cluster().accept(push_msat=0))
    world.close()
    assert world.run(lambda: world.peer.is_shut_down and world.peer.is_quiet, ms=SOON_MS)
    assert world.run(lambda: world.peer.closes, ms=PACE_MS)


def test_the_peers_offer_is_signed_although_members_refuse_ours():
    def refuse_ours(member, order, reply):
        return Refused(FROZEN, "frozen") if isinstance(order, SignClose) and not order.peer_psig else reply

    world = probed_for_ever(Cluster().accept())
    world.tamper = refuse_ours
    world.close()
    assert world.run(lambda: world.peer.is_shut_down and world.peer.is_quiet, ms=SOON_MS)
    assert world.run(lambda: world.peer.closes, ms=3 * PACE_MS)


def test_a_peer_that_probes_despite_shutdown_stays_paced_and_is_named():
    world = probed_for_ever(Cluster().accept(), heeds_shutdown=False)
    before = locks_left(world.channel)
    world.close()
    world.run(ms=PACE_MS)
    assert world.shown().trouble.tag == "close-waits"
    world.run(ms=5 * PACE_MS)
    assert "keeps sending payments" in world.shown().trouble.reason
    assert before - locks_left(world.channel) <= 2 * MAX_PASSES + 7


def test_a_clock_that_was_set_back_makes_no_wait_longer():
    world = waiting()
    world.hosted().parts.shelves["bursts"].open[world.channel_id] += 86_400_000
    assert goes_on(world, PACE_MS + 2_000)


def test_a_whole_payment_that_we_would_refuse_for_its_dust_does_not_end_the_wait():
    world = waiting()
    world.peer.pay(world.invoice(52_000_000).invoice, world.blocks.tip + 147, *[2_000_000] * 26)
    assert not goes_on(world)


def any_invoice(receiver, state, part):
    return (issued := receiver._invoices.find(part.htlc.payment_hash)) and issued.asked.lock


FALSE_PAYMENTS = {
    "too little money": ((147, MSAT - 1), {}, (receiving, "_is_whole", lambda parts: True)),
    "too low a total": (
        (147, MSAT - 1),
        {"total_msat": MSAT - 1},
        (receiving.Receiver, "_payable", any_invoice),
    ),
    "a wrong secret": ((147, MSAT), {"secret": b"s" * 32}, (receiving.Receiver, "_payable", any_invoice)),
    "a bad expiry": ((20, MSAT), {}, (receiving, "blocks_needed", lambda group: 0)),
}


@pytest.mark.parametrize("has_rule", [True, False])
@pytest.mark.parametrize("name", FALSE_PAYMENTS)
def test_an_invoices_hash_alone_does_not_end_the_wait(monkeypatch, name, has_rule):
    (blocks, msat), changes, removal = FALSE_PAYMENTS[name]
    world = waiting()
    if not has_rule:
        monkeypatch.setattr(*removal)
    world.peer.pay(world.invoice(MSAT).invoice, world.blocks.tip + blocks, msat, **changes)
    assert goes_on(world) != has_rule


@pytest.mark.parametrize("has_rule", [True, False])
@pytest.mark.parametrize("restarts", [False, True])
def test_neither_a_reconnection_nor_a_restart_refills_the_burst(restarts, has_rule):
    world = waiting()
    if restarts:
        world.snapshot(HOST)
        world.restart(HOST)
    world.cut()
    if not has_rule:
        world.hosted().parts.shelves["bursts"].open.clear()
    assert goes_on(world, 10_000) != has_rule and world.peer.is_live


@pytest.mark.parametrize("has_rule", [True, False])
def test_payments_that_the_peer_never_completes_let_only_a_few_commitments_through(monkeypatch, has_rule):
    if not has_rule:
        monkeypatch.setattr(probes, "MAX_PASSES", 1_000)
    world = use_burst(Cluster().accept())
    world.peer._on_CommitmentSigned = lambda signed: None
    for invoice in [world.invoice(MSAT) for _ in range(3)]:
        world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    for _ in range(MAX_PASSES):
        assert goes_on(world)
        world.peer.add(1)
    assert goes_on(world) != has_rule
