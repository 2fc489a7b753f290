# tier: all
"""Every payment reaches a proven end: under load, too late, after a restart, and from a hostile client."""

import os
from itertools import count

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.nested import fresh
from worlds.paying_host import SMALL_MSAT, Payers

from cluster.features.channels.host.paying import arrivals
from cluster.features.channels.host.paying.judging import counting
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.payments import PayInvoices, PayTrouble, Progress
from cluster.features.channels.protocol.members.payment_orders import AskPayment, PaymentJudged
from cluster.features.channels.protocol.subjects import payment_of
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import Kind, Request
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.requests.subject import parse_request
from lightning.log.steps import PaymentVerdict
from lightning.onion.codes import Code

IS_THOROUGH = bool(os.environ.get("ASSENT_PAYER_RESTARTS"))


@pytest.fixture(scope="module")
def shared():
    return Payers(3, 4)


@pytest.fixture
def world(shared):
    yield shared
    shared.check_rest()


def check_lapsed(world, order):
    world.check_lapsed(order, payment_of(parse_request(world.wallet, stored_message(order[1]))))


def test_more_payments_than_slots_and_places_are_all_paid_in_few_entries(world, monkeypatch):
    monkeypatch.setattr(arrivals, "MAX_ACTIVE", 40)
    orders = [world.ordered(100_000 + i) for i in range(70)]
    height, before = world.state.height, world.peer.balances.ours_msat
    world.send_orders(*orders)
    world.wait(lambda: all(payment_id in world.ends for payment_id, _ in orders))
    assert [world.ends[payment_id].sent_msat for payment_id, _ in orders] == list(range(100_000, 100_070))
    world.wait(lambda: world.peer.is_quiet)
    assert world.peer.balances.ours_msat - before == sum(range(100_000, 100_070))
    assert world.state.height - height <= 24


@pytest.mark.parametrize("entries", [-1, 0, 1, 2])
def test_a_request_at_its_last_height_is_paid_or_lapses(world, entries):
    world.run(ms=3_500)
    order = world.ordered(entries=entries)
    world.reach(order, Progress.ENDED if entries > 0 else Progress.LAPSED)
    if entries > 0:
        assert world.ends[order[0]].preimage
    else:
        check_lapsed(world, order)


def test_a_payment_that_waits_too_long_for_a_place_lapses(world, monkeypatch):
    monkeypatch.setattr(arrivals, "MAX_ACTIVE", 1)
    orders = [world.ordered(1_000, entries=10) for _ in range(5)]
    world.send_orders(*orders)
    world.wait(lambda: {world.payments[i].progress for i, _ in orders} == {Progress.ENDED, Progress.LAPSED})
    check_lapsed(world, orders[-1])


def test_a_payment_with_slow_verdicts_keeps_its_place(world):
    world.tamper = lambda member, order, reply: None if isinstance(order, AskPayment) and member else reply
    order = world.ordered(entries=10)
    last_height = world.state.height + 10
    world.send_orders(order)
    while world.state.height <= last_height:
        world.exchange()
    world.tamper = None
    assert world.settle_orders(order)[0].preimage


def test_a_forged_verdict_does_not_count(world):
    def forge(member, order, reply):
        is_forged = isinstance(reply, PaymentJudged) and member == 0
        return PaymentJudged(replace(reply.verdict, signature=bytes(64))) if is_forged else reply

    world.tamper = forge
    [end] = world.settle_orders(world.ordered())
    world.tamper = None
    assert end.preimage


def test_a_verdict_counts_only_beside_those_that_it_demands():
    def members(*besides):
        replies = {i: PaymentJudged(PaymentVerdict(i, bytes(64), beside)) for i, beside in enumerate(besides)}
        return [verdict.member for verdict in counting(replies, 2)]

    assert members((), (0,), (3,)) == [0, 1]
    assert members((), (2,), (3,)) == []


def test_a_member_that_missed_the_end_is_shown_the_archived_proof(world):
    order, sleeper, world.network.is_holding = world.ordered(), world.node_names[3], True
    world.send_orders(order)
    world.wait(lambda: world.network.held)
    world.stop(sleeper)
    world.send_orders(order, are_withdrawn=True)
    world.peer.release(fail=True)
    assert world.failure(order).tag == PayTrouble.WITHDRAWN
    world.exchange()
    world.snapshot(HOST)
    world.restart(HOST)
    world.restart(sleeper)
    assert len(world.booked()) == 2
    world.check_rest()
    assert not any(record.kind == "host-payment" for record, _ in world.seats[HOST].chain.standing())
    del world.ends[order[0]]
    assert world.failure(order).tag == PayTrouble.WITHDRAWN


def test_a_request_past_its_expiry_still_gets_a_proof(world):
    order = world.ordered(life_ms=1)
    world.run(ms=100)
    assert world.failure(order).tag == "request-expired"


def test_bad_requests_are_refused_one_by_one_and_not_stored(world):
    (good_id, good), (forged_id, forged) = world.ordered(), world.ordered()
    body, ids = stored_message(good).body, {"wallet_id": world.wallet.wallet_id}
    bad = [
        replace(forged, signature=bytes(64)),
        world.signed("client", Kind.REQUEST, HOST, body, request_id=fresh(), **ids),
        world.signed("client", Kind.REQUEST, HOST, body, request_id=fresh(), wallet_id=fresh()),
        world.signed(
            "client", Kind.REQUEST, HOST, Request(b"psbt\xff", "", fresh()), request_id=fresh(), **ids
        ),
        world.signed(
            "client", Kind.REQUEST, HOST, Request(bytes(40_000), "", fresh()), request_id=fresh(), **ids
        ),
        world.signed(world.node_names[0], Kind.REQUEST, HOST, body, request_id=good_id, **ids),
    ]
    stored = len(world.seats[HOST].disk)
    news = world.ask_news(PayInvoices(tuple(bad)))
    assert [each.trouble.tag for each in news.payments] == [PayTrouble.BAD_REQUEST] * len(bad)
    assert (
        world.ask_news(PayInvoices((SignedMessage(b"x", bytes(64)),))).refused.tag == PayTrouble.BAD_REQUEST
    )
    assert not any(record.kind == "host-payment" for record in world.seats[HOST].disk[stored:])
    assert all(end.preimage for end in world.settle_orders((good_id, good), (forged_id, forged)))


def test_a_client_can_queue_and_fail_only_so_much(monkeypatch):
    monkeypatch.setattr(arrivals, "MAX_QUEUED", 2)
    monkeypatch.setattr(arrivals, "MAX_FAILURES", 1)
    monkeypatch.setattr(arrivals, "QUEUED_MS", 1_000)
    world = Payers()
    world.failure(world.ordered(life_ms=-1))
    news = world.send_orders(world.ordered(), world.ordered(), world.ordered())
    assert [each.trouble.tag for each in news.payments] == [PayTrouble.BUSY] * 3
    assert [
        "failed in an hour" in news.payments[0].trouble.reason,
        "must follow" in news.payments[2].trouble.reason,
    ] == [True] * 2
    world.run(ms=1_500)
    world.check_rest()


def test_no_member_hears_of_a_payment_while_too_few_are_awake():
    world = Payers()
    world.stop(world.node_names[2])
    world.run(ms=16_000)
    order = world.ordered()
    assert world.send_orders(order).payments[0].trouble.tag == Trouble.MEMBERS_ASLEEP
    world.run(ms=1_000)
    assert world.booked() == {0}
    world.restart(world.node_names[2])
    assert world.settle_orders(order)[0].preimage


def test_a_host_without_records_ends_what_it_finds_in_the_log():
    world = Payers()
    disk, order, world.network.is_holding = list(world.seats[HOST].disk), world.ordered(), True
    world.send_orders(order)
    world.wait(lambda: world.network.held)
    world.run(ms=2_000)
    world.stop(HOST)
    world.seats[HOST].disk = disk
    world.restart(HOST)
    world.wait(lambda: world.peer.is_ready and world.state.payments and world.connection)
    world.peer.release()
    world.wait(lambda: not world.state.payments)
    assert world.settle_orders(order)[0].sent_msat == SMALL_MSAT
    world.check_rest()


def test_a_retried_payment_survives_a_restart_at_any_message():
    """The client asks only once before the end, so the host must go on by its records."""
    world, step = Payers(), 1 if IS_THOROUGH else 71
    for at in count(1, step):
        if world.channel.next_signers.exit_lock.number > 200:
            world = Payers()
        payee, seen = world.network.node(), count(1)
        cheap, _ = (
            world.network.link(world.first, payee, world.graph, base_msat=fee, ppm=0) for fee in (1, 2)
        )
        world.network.broken[cheap.scid] = Code.UNKNOWN_NEXT_PEER
        order = world.ordered(1_000_000, payee)
        world.send_orders(order)
        world.on_message = lambda *_, at=at, seen=seen, w=world: next(seen) == at and w.restart(HOST)
        world.wait(
            lambda w=world, i=order[0]: w.seats[HOST].machine.desk.records.ending(w.wallet.wallet_id, i)
        )
        world.on_message, is_last = lambda *_: None, next(seen) <= at
        assert world.settle_orders(order)[0].sent_msat == 1_000_002, at
        world.check_rest()
        if is_last:
            break
