# tier: all
"""A member without a chain backend does all that a member does, by attested blocks from whoever serves them."""

import os

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.oracle_members import ORACLES, SMALL, OracleCluster

from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.protocol.messages.blocks import BlockQuery, ProofsAnswer, ProofsQuery
from lightning.views import Ending

only_with_all_stories = pytest.mark.skipif(
    os.environ.get("ASSENT_STORIES") != "all", reason="set ASSENT_STORIES=all"
)


@pytest.fixture
def world(tmp_path):
    world = OracleCluster(tmp_path)
    yield world
    world.end()


def trace(world):
    return world.sight().traces[world.channel_id]


def whole_blocks(world):
    return {query.height for _, query in world.served if isinstance(query, BlockQuery)}


def test_it_is_needed_for_an_opening_a_payment_in_and_justice_without_the_host(world):
    world.open()  # all three members of a 2-of-3 must agree
    assert whole_blocks(world) == {trace(world).funding.height}
    assert world.sight().checks_witnesses
    assert world.pay_invoice(world.peer_invoice(20_000_000)[0]).preimage
    assert world.pay_invoice(world.peer_invoice(30_000_000)[0]).preimage
    revoked, invoice = world.peer.commitment_tx(), world.invoice(5_000_000)
    world.be_paid(invoice)
    assert world.peer.balances.ours_msat == 45_000_000

    world.stop(HOST)
    world.blocks.offer(revoked)
    world.mine()
    world.sync()
    assert world.small.claiming.view(world.channel_id).ending is Ending.REVOKED
    world.stop("node1")
    before_sats = world.balance_sats()
    world.wait(lambda: len(world.blocks.mempool) == 2)
    world.mine()
    assert world.balance_sats() - before_sats > 985_000


def test_it_states_that_a_failed_htlc_is_gone(world):
    world.open()
    world.peer.network.is_holding = True
    order = world.order(world.peer_invoice(20_000_000)[0])
    world.ask_news(PayInvoices((order[1],)))
    world.wait(lambda: world.peer.network.held)
    world.ask_news(PayInvoices((order[1],), are_withdrawn=True))
    world.peer.release(fail=True)
    assert not world.settle_orders(order)[0].sent_msat


def test_it_follows_a_reorganisation_and_reads_nothing_twice_after_a_restart(world):
    world.accept()
    world.blocks.offer(world.peer.commitment_tx())
    world.mine()
    world.sync()
    assert trace(world).closing.height == world.blocks.tip
    world.blocks.undo(1)
    world.blocks.mempool.clear()
    world.mine(2)
    world.sync()
    assert trace(world).closing is None and trace(world).funding

    world.run(ms=11_000)
    world.silent.update(ORACLES)
    world.served.clear()
    world.restart(SMALL)
    world.wait(lambda: world.small.claiming.view(world.channel_id))
    assert world.small.claiming.view(world.channel_id).funding_height and world.sight() is None
    world.silent.clear()
    world.sync()
    assert not any(isinstance(query, ProofsQuery | BlockQuery) for _, query in world.served)


@only_with_all_stories
def test_after_a_long_sleep_it_reads_every_filter_although_the_host_hides_the_close(world):
    world.accept()
    world.run(ms=11_000)
    world.stop(SMALL)
    world.mine(150)
    world.blocks.offer(world.peer.commitment_tx())
    world.mine(160)
    empty = world.blocks.real.filter_at(world.blocks.tip)

    def hide(source, query, answer):
        if source == HOST and isinstance(answer, ProofsAnswer) and query.addresses == (0, 0):
            return ProofsAnswer(tuple(replace(proof, spend_filter=empty) for proof in answer.proofs))
        return answer

    world.serve = hide
    world.served.clear()
    world.restart(SMALL)
    world.sync()
    assert whole_blocks(world) == {trace(world).closing.height} == {world.blocks.tip - 159}
    assert {source for source, _ in world.served} > {HOST}


@only_with_all_stories
def test_it_reads_a_channel_that_it_learns_of_late_from_its_birth(tmp_path):
    world = OracleCluster(tmp_path, 3, 4)
    world.run(ms=11_000)
    world.stop(SMALL)
    world.accept()
    world.mine(20)
    world.restart(SMALL)
    world.wait(lambda: world.small.claiming.chain_work().watches)
    world.sync()
    assert trace(world) == world.member("node0").claiming.look().sight.traces[world.channel_id]
    world.end()


def test_without_fresh_attestations_it_states_no_fact_and_gives_no_verdict(world):
    world.accept()
    world.blocks.offer(world.peer.commitment_tx())
    world.stop(HOST)
    world.mine(6)
    world.sync()
    assert world.small.claiming.report(world.now).facts and world.small.judging.gate.on_chain
    world.silent.add("node1")
    world.advance(10 * 60_000)
    world.run(ms=2_000)
    report = world.small.claiming.report(world.now)
    assert (report.tip, report.facts, world.small.judging.gate.on_chain) == (0, (), None)
    assert report.views


@only_with_all_stories
def test_a_host_that_serves_one_filter_at_a_time_does_not_keep_it_from_its_fellows(world):
    world.accept()

    def drip(source, query, answer):
        is_for_channels = isinstance(answer, ProofsAnswer) and query.addresses == (0, 0)
        return ProofsAnswer(answer.proofs[:1]) if source == HOST and is_for_channels else answer

    world.serve = drip
    world.served.clear()
    world.mine(100)
    world.sync()
    assert sum(isinstance(query, ProofsQuery) for _, query in world.served) < 10
