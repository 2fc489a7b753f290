# tier: all
"""Slow links cause no needless entries or repeats, and no backlog delays a duty. All times are simulated."""

from collections import Counter

import pytest
from worlds.distant_channels import MSAT, PEER, Distant
from worlds.forwarding import send_terms
from worlds.forwarding_host import Router

from cluster.features.channels.host import peers
from cluster.features.channels.host.log import outbox as order_window
from cluster.features.channels.host.log.log_leader import ANSWER_WAIT_MS, EMPTY_ENTRY_AFTER_MS
from cluster.features.channels.host.log.outbox import KEEP_MS, WINDOW_BYTES, OrderWindow, Outbox
from cluster.features.channels.host.log.rounds import RESEND_MS, STEADY_ORDERS
from cluster.features.channels.host.money import REFILL_MS
from cluster.features.channels.host.preimages import ENTER_AFTER_MS
from cluster.features.channels.host.receiving.preimage_relay import PreimageRelay
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.members.orders import (
    MAX_ALIKE,
    NOT_READY,
    AskLog,
    CatchUp,
    Certified,
    Log,
    Orders,
    Propose,
    Refused,
)
from cluster.features.channels.protocol.members.payment_orders import AskPayment, ShowPreimage
from cluster.features.channels.protocol.members.signing_orders import AskNonces, SignCommitment
from lightning.values import decode, encode
from lightning.views import Ending

NEVER_MS = 3_600_000


@pytest.fixture
def sent(monkeypatch):
    """The orders that go to member 0."""
    noted, send = [], Outbox._send

    def note(outbox, member, orders, session_id):
        noted.extend(() if member else decode(encode({"orders": orders}), Orders).orders)
        send(outbox, member, orders, session_id)

    monkeypatch.setattr(Outbox, "_send", note)
    return noted


def kinds(orders):
    return Counter(map(type, orders))


@pytest.mark.parametrize("round_trip_ms", [2_000, 2_400])
def test_a_channel_opens_pays_and_closes_over_slow_links(round_trip_ms, sent):
    everyone = "node0", "node1", "node2", "node3", PEER
    world = Distant(round_trips_ms=dict.fromkeys(everyone, round_trip_ms)).open()
    send_terms(world)
    assert world.pay_invoice(world.peer_invoice(8 * MSAT)[0]).preimage
    sent.clear()
    assert world.timed_payment("out") <= 9 * round_trip_ms and world.timed_payment("in") <= 9 * round_trip_ms
    proposed = [order for order in sent if isinstance(order, Propose)]
    assert len(set(proposed)) == len(proposed) and kinds(sent)[AskNonces] == kinds(sent)[SignCommitment] > 0
    assert not any(news.may_fail for news in world.news)
    world.close()
    assert world.finish().view.ending is Ending.MUTUAL


@pytest.mark.parametrize("way", ["out", "in"])
def test_a_payment_with_a_distant_peer_takes_three_entries(way, sent, monkeypatch):
    monkeypatch.setattr(peers, "QUIET_MS", NEVER_MS)  # a payment enters alone while a ping is under way
    world = Distant(2, 3, {PEER: 2_200}).accept()
    sent.clear()
    world.timed_payment(way)
    assert kinds(sent)[Propose] == 3


@pytest.mark.parametrize("is_connected", [True, False])
def test_a_peer_that_owes_an_answer_delays_a_revocation_only_briefly(is_connected):
    world = Distant(2, 3).accept()
    world.peer.add(MSAT)
    world.wait(lambda: len(world.channel.ours) == 2)
    began_ms = world.now.monotonic_ms
    world.round_trips_ms[PEER] = NEVER_MS
    if not is_connected:
        world.is_peer_up = False
        world.cut()
    world.wait(lambda: len(world.channel.ours) == 1)
    assert 0 <= world.now.monotonic_ms - began_ms - EMPTY_ENTRY_AFTER_MS - is_connected * ANSWER_WAIT_MS < 100


@pytest.mark.parametrize("is_connected", [True, False])
def test_a_peer_that_owes_an_answer_delays_a_preimage_only_briefly(is_connected):
    world = Distant(2, 3).accept()
    parts = world.hosted().parts
    world.peer.pay(world.invoice(MSAT).invoice, world.blocks.tip + 147)
    world.wait(lambda: parts.preimages.unlogged)
    began_ms = world.now.monotonic_ms
    world.round_trips_ms[PEER] = NEVER_MS
    if not is_connected:
        world.is_peer_up = False
        world.cut()
    world.wait(lambda: parts.records.state.accepted[0].preimage)
    assert (
        0
        <= world.now.monotonic_ms - began_ms - ENTER_AFTER_MS - is_connected * ANSWER_WAIT_MS
        < 2 * REFILL_MS
    )


def test_the_preimage_of_a_forward_waits_for_no_answer():
    world = Router()
    parts = world.hosted().parts
    world.offer()
    world.wait(lambda: parts.preimages.unlogged)
    parts.context.now_ms += ENTER_AFTER_MS
    assert parts.preimages.is_overdue(expects_answer=lambda channel_id: True)


def test_the_preimage_of_a_forward_is_relayed_only_once_its_entry_is_overdue(monkeypatch):
    world, told = Router(), []
    parts, forward = world.hosted().parts, world.offer()
    world.wait(lambda: parts.preimages.unlogged)
    monkeypatch.setattr(parts.rounds, "tell", lambda members, order: told.append((members, order)))
    PreimageRelay(parts).worker.run(parts.context.now_ms)
    assert not told
    parts.context.now_ms += ENTER_AFTER_MS
    PreimageRelay(parts).worker.run(parts.context.now_ms)
    assert told == [([0, 1, 2], ShowPreimage(forward.preimage))]


def test_a_silent_member_gets_one_certificate_ahead_of_all_repeated_orders(sent):
    parts = Distant(2, 3).accept().hosted().parts
    jobs = [parts.rounds.ask(AskLog(), Log, need=1, members=[0]) for _ in range(MAX_ALIKE)]
    for ahead in ([], [Certified], [Certified]):
        sent.clear()
        for job in jobs:
            next(job)
        parts.rounds.flush()
        assert list(map(type, sent)) == ahead + [AskLog] * MAX_ALIKE
        parts.context.now_ms += RESEND_MS + parts.members.round_trip_ms


def test_other_orders_pass_a_backlog_of_payments(sent, monkeypatch):
    monkeypatch.setattr(order_window, "WINDOW_BYTES", 1)
    world = Distant(2, 3, dict.fromkeys(("node0", "node1", "node2"), 400)).accept()
    orders = [world.order(world.peer_invoice(MSAT)[0]) for _ in range(8)]
    world.ask_news(PayInvoices(tuple(request for _, request in orders)))
    world.peer.add(MSAT)
    world.wait(lambda: len(world.channel.ours) == 2)
    assert kinds(sent)[AskPayment] <= 4
    assert all(end.preimage for end in world.settle_orders(*orders)) and kinds(sent)[AskPayment] == 8


@pytest.mark.parametrize(("count", "times"), [(1, 6), (STEADY_ORDERS + 1, 3)])
def test_a_member_that_is_not_ready_is_asked_about_a_backlog_ever_less_often(count, times, sent):
    world = Distant(2, 3).accept()
    world.tamper = lambda member, order, reply: (
        Refused(NOT_READY, "") if isinstance(order, AskPayment) else reply
    )
    orders = [world.order(world.peer_invoice(MSAT)[0]) for _ in range(count)]
    world.ask_news(PayInvoices(tuple(request for _, request in orders)))
    world.run(ms=12_000)
    counts = Counter(order for order in sent if isinstance(order, AskPayment))
    assert list(counts.values()) == [times] * count
    world.tamper = None
    assert all(end.preimage for end in world.settle_orders(*orders))


def test_a_state_that_may_be_under_way_is_repeated_ever_less_often(sent):
    world = Distant(2, 3).accept()
    world.tamper = lambda member, order, reply: None if member == 0 and order else reply

    def states_in(seconds):
        sent.clear()
        for _ in range(seconds):
            world.run(ms=1_000)
            world.status()
            world.hosted().parts.rounds.catch_up(0)
        world.status()
        return kinds(sent)[CatchUp]

    assert states_in(12) <= 5
    world.tamper = None
    world.exchange()
    assert states_in(6) >= 3


def offer(window, orders, number, now_ms):
    for order in orders:
        window.put(order, None, now_ms)
    taken = [order for order, _ in window.take(now_ms)]
    for order in taken:
        window.note_sent(order, number, now_ms)
    return taken


def test_the_pause_for_a_silent_member_doubles_up_to_a_cap_and_ends_with_any_answer():
    window = OrderWindow()
    assert [s for s in range(100) if offer(window, [b"order"], s, 1_000 * s)] == [0, 4, 12, 28, 58, 88]
    window.note_answered(99, 100_000)
    assert [s for s in range(100, 110) if offer(window, [b"order"], s, 1_000 * s)] == [100, 104]


def test_unanswered_orders_take_turns_with_the_others_and_old_ones_are_dropped():
    window, orders = OrderWindow(), [bytes([i]) * (WINDOW_BYTES // 2) for i in range(4)]
    assert offer(window, orders, 2, 0) == orders[:2]
    window.note_answered(1, 0)
    assert offer(window, orders, 3, 2_000) == []
    assert offer(window, orders, 3, 4_000) == orders[2:]
    assert offer(window, [], 4, 4_001 + KEEP_MS) == [] and not window.has_waiting
