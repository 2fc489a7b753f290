# tier: all
"""Peers that are busy or silent hold up neither other peers' payments nor a change of members."""

import pytest
from msgspec.structs import replace
from worlds.bolt_peer import BoltPeer
from worlds.channel_changes import Changing, dealt
from worlds.many_peers import Many

from cluster.features.channels.host.log import next_entry
from cluster.features.channels.host.paying import arrivals, sending
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.members.handover import AskHandover
from cluster.features.channels.protocol.members.orders import NOT_READY, Refused
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from lightning.log.steps import Accept, Handover, Sign, Take
from lightning.values import Refusal


def refuse(world, *kinds):
    world.tamper = lambda i, order, reply: Refused(NOT_READY, "no") if isinstance(order, kinds) else reply


def before_the_handover(world):
    refuse(world, AskHandover)
    world.wait(lambda: world.hosted().parts.channels and world.connection is not None)
    world.settle(3_000)
    return world


def agree(world):
    world.hosted().handover._is_agreed = True
    world.hosted().parts.log.wake()


def pay(world, invoice):
    return world.peer.pay(invoice.invoice, world.blocks.tip + 147)[0]


def test_payments_that_a_peer_holds_leave_room_for_those_of_another(monkeypatch):
    monkeypatch.setattr(arrivals, "MAX_ACTIVE", 3)
    world = Many(2, 3)
    honest = world.add_peer()
    world.add_peer().network.is_holding = True
    world.ask_news(PayInvoices(tuple(world.order(world.peer_invoice(1_000)[0])[1] for _ in range(3))))
    world.wait(lambda: sum(bool(held.parts) for held in world.hosted().parts.records.state.payments) == 3)
    world.use(honest)
    payment_id, request = world.order(world.peer_invoice(1_000)[0])
    world.ask_news(PayInvoices((request,)))
    world.run(lambda: payment_id in world.ends, ms=5_000)
    assert world.ends[payment_id].sent_msat > 0


def jammed(count):
    """Return a wallet whose other channel is full, with that one's peer and so many payments for it."""
    world = Many(2, 3)
    honest, jamming = world.add_peer(), world.add_peer()
    jamming.network.is_holding = True
    orders = dict(world.order(world.peer_invoice(1_000)[0]) for _ in range(count))
    world.ask_news(PayInvoices(tuple(orders.values())))
    world.wait(lambda: len(jamming.network.held) == 30)
    world.run(ms=15_000)
    jamming.network.is_holding = False
    world.use(honest)
    return world, jamming, orders


def is_paid_soon(world):
    payment_id, request = world.order(world.peer_invoice(1_000)[0])
    world.ask_news(PayInvoices((request,)))
    return world.run(lambda: payment_id in world.ends, ms=2_000) and world.ends[payment_id].sent_msat


def test_payments_that_wait_for_a_jammed_channel_leave_their_places_to_others(monkeypatch):
    monkeypatch.setattr(arrivals, "MAX_ACTIVE", 20)
    world, jamming, orders = jammed(80)
    assert is_paid_soon(world)
    assert [it.is_held for it in world.ask_news(PayInvoices(tuple(orders.values()))).payments] == [True] * 80
    world.use(jamming)
    jamming.release()
    world.wait(lambda: orders.keys() <= world.ends.keys())
    assert all(world.ends[payment_id].sent_msat for payment_id in orders)


def test_a_client_that_ignores_a_jam_loses_its_oldest_waiting_payments_and_holds_up_no_other(monkeypatch):
    monkeypatch.setattr(arrivals, "MAX_ACTIVE", 5)
    world, _, orders = jammed(40)
    monkeypatch.setattr(sending, "MAX_ASIDE", 2)
    world.run(ms=1_000)
    assert is_paid_soon(world)
    assert len(orders.keys() & world.ends.keys()) == 8


def test_a_change_of_members_goes_before_a_waiting_commitment(monkeypatch):
    world = before_the_handover(dealt())
    log, heights = world.hosted().parts.log, []
    commit = log.commit

    def commit_and_agree(*steps):
        if not heights and isinstance(steps[-1], Take):
            heights.append(world.state.height)
            agree(world)
        return commit(*steps)

    monkeypatch.setattr(log, "commit", commit_and_agree)
    htlc_id = pay(world, world.invoice(5_000_000))
    assert world.resume().state.handed_at == heights[0] + 1
    world.wait(lambda: isinstance(world.peer.results.get(htlc_id), bytes))


@pytest.mark.parametrize("is_stuck", [False, True])
def test_new_receipts_wait_briefly_while_a_change_of_members_lacks_a_preimage(is_stuck):
    world = Many(2, 3)
    first, _ = world.add_peer(), world.add_peer()
    records = world.hosted().parts.records
    refuse(world, AskPreimage)
    pay(world, world.invoice(100_000))
    world.wait(lambda: records.state.accepted)
    world.hosted().handover._successor = replace(world.group, epoch=b"e" * 32)
    agree(world)
    world.use(first)
    pay(world, world.invoice(100_000))
    world.run(ms=15_000 if is_stuck else 3_000)
    assert len(records.state.accepted) == 1 + is_stuck
    refuse(world)
    world.wait(lambda: records.pending and Handover(b"e" * 32) in records.pending.steps)


def test_a_peer_that_falls_silent_while_it_opens_does_not_delay_a_change_of_members():
    world = before_the_handover(Changing(3, 4, books=2).accept().deal("node3"))
    world.peer, world.connection, world.to_peer = BoltPeer(world.network), None, []
    world.peer._on_AcceptChannel = lambda accepted: None
    world.connect()
    world.peer.open(1_000_000)
    assert world.run(lambda: len(world.state.channels) == 2, ms=5_000), world.peer.heard
    agree(world)
    assert world.run(lambda: world.state.epoch and world.state.retiring is None, ms=30_000)
    assert [channel.must_close for channel in world.state.channels] == [False]


@pytest.mark.parametrize("kind", [Sign, Accept])
def test_a_full_entry_takes_first_what_has_waited_longest(kind, monkeypatch):
    world, room = Many(2, 3), 0
    first, last = world.add_peer(), world.add_peer()
    world.use(first)
    world.exchange()
    state_after = next_entry.NextEntry.state_after

    def with_room(entry, *steps):
        if sum(isinstance(step, kind) for step in (*entry.steps, *steps)) > room:
            raise Refusal(next_entry.Trouble.ENTRY_FULL, "full")
        return state_after(entry, *steps)

    monkeypatch.setattr(next_entry.NextEntry, "state_after", with_room)
    for peer in (last, first):
        world.use(peer)
        pay(world, world.invoice(100_000))
        world.run(ms=2_000)
    parts, room = world.hosted().parts, 1
    parts.log.wake()
    world.wait(lambda: parts.records.pending)
    [step] = (step for step in parts.records.pending.steps if isinstance(step, kind))
    assert (step.channel if kind is Sign else step.htlcs[0][0]) == parts.records.state.channels[1].id
