# tier: all
"""An honest host adds no HTLC to a payment that was stopped, whatever verdicts it has."""

import pytest
from worlds.channel_members import HOST
from worlds.paying_host import SMALL_MSAT, Payers

from cluster.admin.node_handler import NodeHandler
from cluster.features.channels.admin.facts import channel_wallets
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.protocol.clients.payments import PayTrouble, Progress
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Freeze, Thaw


def freeze(world, *names):
    for name in names:
        world.answer(name, Freeze(world.wallet.wallet_id))


def approved_while_the_peer_is_away(world, **terms):
    world.is_peer_up = False
    world.cut()
    order = world.order(world.peer_invoice(SMALL_MSAT, **terms)[0])
    world.reach(order, Progress.SENDING)
    world.wait(lambda: world.state.paying(order[0]))
    assert world.state.paying(order[0]).is_approved
    return order


@pytest.mark.parametrize("stop", ["freeze", "rejection"])
def test_members_that_have_approved_stop_a_payment_that_waits_for_the_last(stop):
    world = Payers()
    node, wallet_id, at_ms = world.node("node2"), world.wallet.wallet_id, world.now.wall_ms
    text = node.policies.profiles.in_force(wallet_id).text.replace("then: approve", "then: ask")
    record = node.policies.profiles.entry_of(Texts(text), wallet_id, at_ms=at_ms, policy_ms=at_ms)
    world.perform(
        "node2", node.visited(lambda turn: turn.store(record, wallet_id), world.now, world.entropy())
    )
    order = world.ordered()
    world.reach(order, Progress.UNDECIDED)
    world.run(ms=1_000)
    if stop == "freeze":
        freeze(world, "node0", "node1")
    else:
        node = world.node("node0")
        request = {"do": "answer", "id": order[0].hex(), "yes": False}
        reply, step = NodeHandler(node, b"", node.judge).handle(request, world.now, world.entropy())
        world.perform("node0", step)
        assert reply.about.id == order[0].hex()
    assert world.failure(order).tag == ("policy-frozen" if stop == "freeze" else PayTrouble.REFUSED)
    assert world.channel.our_next_htlc_id == 0


@pytest.mark.parametrize("restarts", [False, True])
def test_an_approved_payment_gets_no_htlc_in_a_freeze_and_the_next_pays_right_after_the_thaw(restarts):
    world = Payers()
    order = approved_while_the_peer_is_away(world)
    if restarts:
        world.stop(HOST)
    freeze(world, "node0")
    world.is_peer_up = True
    if restarts:
        world.run(ms=200)
        world.restart(HOST)
    assert (world.failure(order).tag, world.channel.our_next_htlc_id) == ("policy-frozen", 0)
    world.answer("node0", Thaw(world.wallet.wallet_id))
    assert world.settle_orders(world.ordered())[0].preimage


def approved_sats(world, name):
    [wallet] = channel_wallets(world.node(name), world.node(name).judge, world.now)
    return wallet.approved_sats


def test_a_frozen_member_knows_what_a_host_that_ignores_the_freeze_can_send(monkeypatch):
    world = Payers()
    order = approved_while_the_peer_is_away(world)
    monkeypatch.setattr(Members, "frozen", lambda _: {})
    freeze(world, *world.node_names)
    assert {approved_sats(world, name) for name in world.node_names} == {4_006}  # with the most fees
    world.is_peer_up = True
    assert world.settle_orders(order)[0].sent_msat == SMALL_MSAT
    world.wait(lambda: approved_sats(world, "node0") == 0)


def test_a_forced_close_ends_the_approved_payments(monkeypatch):
    world = Payers()
    approved_while_the_peer_is_away(world)
    monkeypatch.setattr(Members, "frozen", lambda _: {})
    freeze(world, *world.node_names)
    world.close(force=True)
    world.finish()
    assert approved_sats(world, "node0") == 0 and not any(end.sent_msat for end in world.ends.values())


def test_a_coordinator_that_claims_many_restarts_gets_few_extra_heartbeats():
    world = Payers()
    freeze(world, "node0")
    node, sent = world.node("node0"), 0
    for boot in range(20):
        node.channel_duties.greeted(
            world.seats[HOST].identity.public, bytes([boot]) * 16, world.now.monotonic_ms
        )
        sent += node.channel_duties.is_heartbeat_due()
    assert 1 <= sent <= 2


def test_a_freeze_of_all_wallets_stops_an_approved_payment():
    world = Payers(3, 4)
    order = approved_while_the_peer_is_away(world)
    world.answer("node0", Freeze(NO_WALLET, everywhere_ms=3_600_000))
    world.is_peer_up = True
    assert (world.failure(order).tag, world.channel.our_next_htlc_id) == ("policy-frozen", 0)


def test_one_frozen_member_of_four_stops_nothing_and_two_do():
    world = Payers(3, 4)
    for name, is_paid in (("node0", True), ("node1", False)):
        order = approved_while_the_peer_is_away(world)
        freeze(world, name)
        world.is_peer_up = True
        assert bool(world.settle_orders(order)[0].preimage) == is_paid


def test_an_htlc_in_flight_is_settled_in_a_freeze():
    world = Payers()
    order, world.network.is_holding = world.ordered(), True
    world.send_orders(order)
    world.wait(lambda: world.network.held)
    freeze(world, *world.node_names)
    world.run(ms=1_000)
    world.peer.release()
    assert world.settle_orders(order)[0].preimage


def test_an_approved_payment_gets_no_htlc_once_its_invoice_has_expired():
    world = Payers()
    order = approved_while_the_peer_is_away(world, life_s=900)
    world.advance(900_000)
    world.is_peer_up = True
    assert (world.failure(order).tag, world.channel.our_next_htlc_id) == (PayTrouble.INVOICE, 0)
