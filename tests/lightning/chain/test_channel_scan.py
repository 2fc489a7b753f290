"""The scan for channels reads each block once, and trusts its file only as far as the backend confirms it."""

import pytest
from worlds.channel_chain import Parties, Watchers

from chain.source import NotTaken
from cluster.features.channels.process import watch as channel_watch
from cluster.features.channels.process.scan import BATCH_BLOCKS, ChannelScan
from lightning.log.state import Stage
from lightning.views import ClaimKind


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    world = Watchers(parties, tmp_path)
    world.fund()
    return world


def blocks_read_after_restart(world, folder):
    before, world.chain.scanned, world.scan = world.sight, 0, ChannelScan(folder / "scan")
    world.look()
    assert world.sight == before
    return world.chain.scanned


def test_a_restart_reads_one_block_again_unless_the_file_or_the_server_changed(world, tmp_path):
    world.mine(world.parties.commitment(world.channel, is_ours=False), empty=500)
    assert blocks_read_after_restart(world, tmp_path) == 1
    data = (tmp_path / "scan").read_bytes()
    (tmp_path / "scan").write_bytes(data[:-1] + bytes([data[-1] ^ 1]))
    assert blocks_read_after_restart(world, tmp_path) > 500
    world.chain.scanner = "another"
    assert blocks_read_after_restart(world, tmp_path) > 500


@pytest.mark.parametrize("depth", [1, 2, 7, 150, 2_100])
def test_a_reorganisation_of_any_depth_is_noticed_even_across_a_restart(world, tmp_path, depth):
    world.mine(world.parties.close(world.channel), empty=depth - 1)
    world.chain.undo(depth)
    world.scan = ChannelScan(tmp_path / "scan")
    world.mine(world.parties.commitment(world.channel, is_ours=False), empty=depth)
    assert [claim.kind for claim in world.report().claims] == [ClaimKind.TO_REMOTE]


def test_a_claim_in_the_block_of_its_commitment_is_found(world):
    revoked = world.parties.commitment(world.channel, is_ours=False, number=0)
    world.mine(revoked)
    world.lead(1)
    justice = world.broadcast()[1]
    world.chain.undo(1)
    world.mine(revoked, justice)
    assert world.report().views[0].returned_sats == justice.outputs[0].sats


def test_a_long_scan_for_one_channel_does_not_delay_another(world):
    world.mine(empty=3 * BATCH_BLOCKS)
    world.add(world.parties.channel(b"f" * 32, 0, index=1))
    world.chain.mine(empty=1)
    assert world.scan.step(world.chain, world.chain.height, world.members[0].claiming.chain_work().watches)
    assert list(world.scan.traces(world.chain.height)) == [world.channel.id]


def test_a_transaction_that_the_server_lists_late_is_found(world, monkeypatch):
    theirs = world.parties.commitment(world.channel, is_ours=False)
    with monkeypatch.context() as patch:
        patch.setattr(world.chain, "blocks", lambda *arguments: ())
        world.mine(theirs, empty=3)
    assert world.report().claims == ()
    world.chain.indexed = lambda: [(world.chain.height - 3, theirs.txid())]
    world.look()
    assert len(world.report().claims) == 1


def test_blocks_that_are_pruned_abandon_nothing_and_the_owner_hears_of_it(parties, tmp_path):
    world = Watchers(parties, tmp_path)
    world.add(parties.channel(b"f" * 32, world.chain.height, we_fund=False, stage=Stage.FUNDING))
    world.chain.stored_from = 100
    world.mine(empty=2_100)
    assert (world.facts(), len(world.report().warnings)) == ([], 1)


def test_a_held_transaction_is_offered_at_each_block_and_sooner_if_it_was_refused(world, monkeypatch):
    ours, offered = world.parties.commitment(world.channel, is_ours=True), []
    world.publish(ours)
    followed, world.chain.offer = channel_watch._Followed(world.scan, None), offered.append

    def count_after_two_polls():
        for _ in range(2):
            work = world.members[0].claiming.chain_work()
            channel_watch._broadcast(world.chain, world.chain.follow(), followed, work)
        return len(offered)

    def refuse(raw):
        offered.append(raw)
        raise NotTaken("no")

    monkeypatch.setattr("cluster.features.channels.process.broadcast_attempts.FIRST_RETRY_S", 0)
    assert (count_after_two_polls(), offered) == (1, [ours.to_bytes()])
    world.mine(empty=1)
    assert count_after_two_polls() == 2
    world.chain.offer = refuse
    world.mine(empty=1)
    assert count_after_two_polls() == 4
    world.mine(ours)
    assert count_after_two_polls() == 4
