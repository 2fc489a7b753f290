"""A batch of HTLCs takes few commitments and entries, and never holds up another payment for long."""

import pytest
from worlds.paying_host import SMALL_MSAT, Payers

from cluster.features.channels.host.peers import BATCH, WAIT_MS, Pacing
from cluster.features.channels.protocol.clients.payments import Progress
from lightning.wire.messages import CommitmentSigned


@pytest.fixture(scope="module")
def shared():
    return Payers()


@pytest.fixture
def world(shared):
    shared.run(ms=WAIT_MS)
    shared.peer.heard.clear()
    return shared


def commitments(world):
    return sum(isinstance(message, CommitmentSigned) for message in world.peer.heard)


def test_a_batch_that_the_payee_holds_delays_the_next_payment_only_for_a_moment(world):
    world.network.is_holding = True
    batch, late = [world.ordered(100_000) for _ in range(BATCH)], world.ordered(100_000)
    world.send_orders(*batch)
    world.wait(lambda: len(world.network.held) == BATCH)
    world.send_orders(late)
    world.run(ms=WAIT_MS // 2)
    assert len(world.network.held) == BATCH and world.state.paying(late[0]) is None
    world.wait(lambda: len(world.network.held) > BATCH, ms=2 * WAIT_MS)
    assert world.send_orders(late).payments[0].progress is Progress.SENDING
    world.peer.release()
    assert all(end.preimage for end in world.settle_orders(*batch, late))
    world.check_rest()


def test_a_peer_that_is_answering_a_batch_gets_twice_the_time_and_no_more():
    pacing, ids = Pacing(), range(BATCH)
    pacing.note_added(ids, 0)
    assert not pacing.waits(ids, WAIT_MS) and pacing.waits(ids, WAIT_MS, is_answering=True)
    assert not pacing.waits(ids, 2 * WAIT_MS, is_answering=True)


def add_behind_a_commitment(world):
    """Let the peer sign one HTLC, and send a batch that it cannot sign until the host has revoked."""
    invoices = [world.invoice(SMALL_MSAT).invoice for _ in range(1 + BATCH)]
    return [world.peer.pay(invoice, world.blocks.tip + 147)[0] for invoice in invoices]


def test_two_commitments_of_the_peer_for_one_batch_get_one_answer(world):
    ids = add_behind_a_commitment(world)
    world.wait(lambda: world.peer.is_quiet)
    assert all(isinstance(world.peer.results[each], bytes) for each in ids)
    assert commitments(world) == 2  # one with the HTLCs, and one without them


def test_updates_that_the_peer_never_signs_do_not_stop_our_commitment(world, monkeypatch):
    add_behind_a_commitment(world)
    with monkeypatch.context() as patch:
        patch.setattr(world.peer, "_sign", lambda: None)
        world.run(ms=WAIT_MS // 2)
        assert not commitments(world)
        world.wait(lambda: commitments(world), ms=2 * WAIT_MS)
    world.peer.release()
    world.wait(lambda: world.peer.is_quiet)
