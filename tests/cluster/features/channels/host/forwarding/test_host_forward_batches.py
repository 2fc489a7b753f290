# tier: all
"""Waiting for a full batch costs a forward neither its place nor its time, and every wait ends by itself."""

import pytest
from worlds.forwarding_host import Router

from cluster.features.channels.host.forwarding.forward_batches import OLD_MS, WAIT_MS
from cluster.features.channels.host.forwarding.forwarder import ENTER_MS
from lightning.log.state import MAX_FORWARDS
from lightning.onion.codes import Code


@pytest.fixture
def world():
    return Router()


def burst(world, count, **terms):
    return [world.offer(sign=i == count - 1, **terms) for i in range(count)]


def test_later_htlcs_do_not_take_the_places_of_a_waiting_batch(world):
    world.held()
    world.down.network.is_holding, world.up.network.is_holding = False, True
    sent = burst(world, MAX_FORWARDS)
    world.run(ms=WAIT_MS // 4)
    burst(world, MAX_FORWARDS - 1, back=True)
    world.wait(lambda: all(it.result for it in sent))
    assert [it.result for it in sent] == [it.preimage for it in sent]


def test_a_slow_payee_gets_the_whole_burst_although_a_batch_has_waited(world):
    world.held()
    sent = burst(world, MAX_FORWARDS + 1)
    world.wait(lambda: len(world.down.network.held) == MAX_FORWARDS)
    world.run(ms=ENTER_MS - WAIT_MS // 4)
    world.down.release()
    world.wait_quiet()
    assert [it.result for it in sent] == [it.preimage for it in sent]


def test_an_htlc_that_has_waited_for_a_batch_fails_if_no_place_comes(world):
    world.held()
    *_, last = burst(world, MAX_FORWARDS)
    assert world.run(lambda: last.result, ms=ENTER_MS + OLD_MS + 2 * WAIT_MS)
    assert last.failure[:2] == (0, Code.TEMPORARY_CHANNEL_FAILURE)


def test_settles_are_confirmed_although_the_payer_of_the_next_batch_has_gone(world):
    world.down.network.is_holding = True
    burst(world, MAX_FORWARDS + 1)
    world.wait(lambda: len(world.down.network.held) == MAX_FORWARDS)
    world.use(world.up)
    world.cut()
    world.use(world.down)
    world.down.release()
    assert world.run(lambda: world.down.is_quiet, ms=3 * WAIT_MS)
