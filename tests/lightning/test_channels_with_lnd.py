# tier: ci
"""Channels between stock lnd and a cluster of real processes, until the coins are back in the wallet."""

import pytest
from worlds.channel_cluster import DEPTH, channel_cluster
from worlds.lnd import Lnd
from worlds.socks import proxy

from assent.demo.local_cluster import COORDINATOR

pytestmark = [pytest.mark.ordered, pytest.mark.lnd]

SATS, PUSH_SATS, ANCHOR_SATS = 1_000_000, 300_000, 330
ONION = "b" * 56 + ".onion"


@pytest.fixture(scope="module")
def lnd(btcd, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("lnd"), btcd) as node:
        node.fund(10 * SATS)
        yield node


@pytest.fixture(scope="module")
def tor(lnd):
    with proxy({ONION: lnd.port}) as running:
        yield running


@pytest.fixture(scope="module")
def world(btcd, tor, tmp_path_factory):
    with channel_cluster(tmp_path_factory.mktemp("two-of-three"), btcd, socks=tor.where) as running:
        running.deal(5)
        yield running


def published_close(world, channel):
    return world.spender(channel["funding_txid"], channel["funding_vout"])


def settled(world, channel, **fields):
    """Confirm what is in the mempool, wait until the channel is closed, and return the wallet's balance."""
    world.btcd.mine(DEPTH)
    world.reaches(channel, phase="closed", **fields)
    return world.balance_sats()


def swept(world, channel, commitment):
    """Mine our commitment and its delay, and return the txid of the sweep, which is not yet mined."""
    amounts = world.amounts_sats(commitment)
    world.btcd.mine(1)
    world.reaches(channel, phase="force-closing", waiting_sats=max(amounts), closing_confirmations=1)
    world.btcd.mine(channel["exit_delay_blocks"] - 1)
    return world.spender(commitment, amounts.index(max(amounts)))


def test_we_open_through_a_proxy_and_close_together(world, lnd, tor):
    before_sats = world.balance_sats()
    channel = world.open_to(lnd, SATS, f"{ONION}:9735")
    theirs = lnd.channel(channel["funding_txid"])
    assert (theirs["capacity"], theirs["remote_pubkey"]) == (str(SATS), world.listing()["node_id"])
    assert (channel["ours_sats"], channel["has_exit"], set(tor.asked)) == (SATS, True, {f"{ONION}:9735"})
    world.close(channel, "--fee", "3sat/vB")
    close = published_close(world, channel)
    after_sats = settled(world, channel, ending="mutual", closing_txid=close)
    assert after_sats == before_sats - world.fees_sats(channel["funding_txid"], close)


def test_lnd_opens_and_its_htlcs_fail_also_after_a_crash_and_it_closes_together(world, lnd):
    before_sats = world.balance_sats()
    channel = world.accept_from(lnd, SATS, PUSH_SATS)
    txid = channel["funding_txid"]
    assert lnd.send_htlc(txid, 20_000)["failure"]["code"] == "INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS"
    world.cluster.stop(COORDINATOR, *world.cluster.nodes, kill=True)
    world.cluster.start(COORDINATOR, *world.cluster.nodes)
    world.called_by(lnd)
    world.until("the channel is active again", lambda: lnd.channel(txid))
    assert lnd.send_htlc(txid, 10)["failure"]["code"] == "INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS"
    world.reaches(channel, phase="open", ours_sats=PUSH_SATS, theirs_sats=SATS - PUSH_SATS)
    lnd.close_channel(txid)
    close = published_close(world, channel)
    assert settled(world, channel, ending="mutual", closing_txid=close) == before_sats + PUSH_SATS


def test_our_forced_close_is_paid_for_by_its_anchor_and_swept(world, lnd):
    before_sats = world.balance_sats()
    channel = world.open_to(lnd, SATS)
    world.raise_fees()
    world.close(channel, "--force")
    commitment = published_close(world, channel)
    child = world.spender(commitment, world.amounts_sats(commitment).index(ANCHOR_SATS))
    txids = commitment, child, swept(world, channel, commitment)
    after_sats = settled(world, channel, ending="our-commitment")
    assert after_sats == before_sats - world.fees_sats(channel["funding_txid"], *txids)


def test_our_output_of_the_forced_close_of_lnd_is_swept(world, lnd):
    before_sats = world.balance_sats()
    channel = world.accept_from(lnd, SATS, PUSH_SATS)
    lnd.close_channel(channel["funding_txid"], force=True)
    commitment = published_close(world, channel)
    world.btcd.mine(1)
    sweep = world.spender(commitment, world.amounts_sats(commitment).index(PUSH_SATS))
    after_sats = settled(world, channel, ending="their-commitment")
    assert after_sats == before_sats + PUSH_SATS - world.fees_sats(sweep)


def test_lnd_without_taproot_channels_gets_one_line_and_costs_no_book(world, btcd, tmp_path):
    books = world.listing()["books"]
    with Lnd(tmp_path, btcd, flags=()) as plain:
        done = world.run("open", f"{plain.key}@127.0.0.1:{plain.port}", f"{SATS}sat", "--fee", "2sat/vB")
    error = done.facts["error"]
    assert error["code"] == "channel-peer-failed"
    assert "--protocol.simple-taproot-chans" in error["text"] and "\n" not in error["text"]
    assert world.listing()["books"] == books != []


def test_three_of_four_opens_without_one_member_and_exits_without_another(btcd, lnd, tmp_path):
    with channel_cluster(tmp_path, btcd, threshold=3, members=4) as world:
        world.deal(1)
        before_sats = world.balance_sats()
        world.cluster.stop("cellar")
        channel = world.open_to(lnd, SATS)
        world.cluster.start("cellar")
        world.cluster.stop("home", kill=True)
        world.close(channel, "--force")
        commitment = published_close(world, channel)
        txids = commitment, swept(world, channel, commitment)
        after_sats = settled(world, channel, ending="our-commitment")
        # The commitment paid enough by itself, so its anchor is left.
        assert after_sats == before_sats - world.fees_sats(channel["funding_txid"], *txids) - ANCHOR_SATS
