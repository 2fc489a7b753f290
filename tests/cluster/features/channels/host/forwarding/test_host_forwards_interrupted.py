# tier: all
"""A forward ends rightly across restarts, reconnections, a new host, new members and a forced close."""

from itertools import count

import pytest
from worlds.channel_changes import Changing
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.forwarding_host import FEE_MSAT, MSAT, Forwarding, Router
from worlds.nested import fresh

from cluster.features.channels.host.forwarding import probes
from cluster.features.channels.protocol.members.forwards import AskForward
from lightning.onion.codes import Code
from policy.judging.lightning.channel_tags import NO_ROUTING


class WithSpare(Forwarding, Hosts):
    pass


class WithNewMembers(Forwarding, Changing):
    pass


@pytest.mark.parametrize("is_paid", [True, False])
@pytest.mark.parametrize("interrupt", [Router.restart_host, Router.reconnect])
def test_an_interruption_at_each_stage_changes_no_result(interrupt, is_paid, monkeypatch):
    monkeypatch.setattr(probes, "BURST_SHARE", 1)
    world = Router()

    def stage():
        """Count the entries that are stored, and again when they are certified."""
        return 2 * world.state.height + bool(world.hosted().parts.records.pending)

    for steps in count(1):
        last, sent = stage() + steps, world.offer() if is_paid else world.offer(secret=fresh())
        world.wait(lambda last=last: stage() >= last or world.up.is_quiet)
        was_over = world.up.is_quiet
        interrupt(world)
        world.wait_quiet()
        assert sent.result == (sent.preimage if is_paid else Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS), steps
        if was_over:
            break
    assert steps >= 12 and world.gains_msat() == (
        is_paid * steps * (MSAT + FEE_MSAT),
        -is_paid * steps * MSAT,
    )


@pytest.mark.parametrize("is_paid", [True, False])
def test_a_new_host_ends_an_added_forward_and_fails_a_waiting_one(is_paid):
    world = WithSpare(books=2).with_one_peer()
    added = world.held()
    world.tamper = lambda member, order, reply: None if isinstance(order, AskForward) else reply
    waiting = world.offer()
    world.wait(lambda: len(world.state.forwards) == 2)
    world.stop(HOST)
    world.tamper = None
    world.shelves[OTHER] |= world.books
    world.hand_to(OTHER)
    world.connect()
    world.down.release(fail=not is_paid)
    world.wait_quiet()
    assert waiting.result == Code.INVALID_ONION_KEY
    assert added.result == (added.preimage if is_paid else Code.INVALID_ONION_KEY)
    assert (sent := world.forward()).result == sent.preimage
    assert sum(world.gains_msat()) == (1 + is_paid) * FEE_MSAT


def test_a_change_of_members_stops_new_forwards_and_waits_for_the_open_one():
    world = WithNewMembers(3, 4, books=2).with_one_peer()
    added = world.held()
    world.deal("node3")
    world.run(ms=6_000)
    late = world.offer()
    world.wait(lambda: late.result)
    assert late.result == Code.TEMPORARY_CHANNEL_FAILURE and world.forwarder.refusals == {NO_ROUTING: 1}
    world.down.release()
    world.resume()
    world.wait_quiet()
    assert added.result == added.preimage and world.gains_msat() == (MSAT + FEE_MSAT, -MSAT)


@pytest.mark.parametrize("is_claimed", [True, False])
def test_the_end_on_chain_downstream_is_passed_upstream_off_chain(is_claimed):
    world = Router()
    sent, world.is_peer_up = world.held(120_000_000), False
    world.cut()
    if is_claimed:
        world.blocks.offer(world.down.commitment_tx())
        world.blocks.offer(world.down.success_tx(sent.preimage))
    world.mine(1 if is_claimed else 82)
    for _ in range(8):
        if world.run(lambda: world.up.is_quiet, ms=6_000):
            break
        world.mine(6)
    assert sent.result == (sent.preimage if is_claimed else Code.PERMANENT_CHANNEL_FAILURE)
    assert world.hosted().parts.channels[world.ids[world.up]].takes_htlcs


def test_members_get_the_peers_preimage_although_too_few_run_for_an_entry():
    world = Router()
    sent = world.held()
    world.stop(world.node_names[2])
    world.down.release()
    reports = world.hosted().parts.members.reports
    world.wait(lambda: all(sent.preimage in reports()[member].preimages for member in (0, 1)))
