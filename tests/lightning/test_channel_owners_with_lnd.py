"""Owners who answer late or refuse, and who close by force on their nodes, with stock lnd and real processes."""

import pytest
from worlds.channel_cluster import DEPTH, WALLET, channel_cluster
from worlds.lnd import Lnd, confirm

from assent.demo.local_cluster import CLIENT
from cluster.errors import Waiting

pytestmark = [pytest.mark.ordered, pytest.mark.lnd]

ASKS_OWNERS_SATS = 3_000_000


@pytest.fixture(scope="module")
def lnd(btcd, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("lnd"), btcd) as node:
        node.fund(1_000_000)
        yield node


@pytest.fixture(scope="module")
def world(btcd, tmp_path_factory):
    with channel_cluster(tmp_path_factory.mktemp("owners"), btcd) as running:
        running.deal(2)
        service = running.cluster.begin(CLIENT, "service", "run")
        running.cluster.running["service"] = service
        yield running


def asked(world, lnd):
    """Ask for a channel that needs the owners, and return the command's words, the channel and the request's id."""
    lnd.catch_up()
    words = (
        "open",
        f"{lnd.key}@127.0.0.1:{lnd.port}",
        f"{ASKS_OWNERS_SATS}sat",
        "--fee",
        "2sat/vB",
        "--again",
        "--wait",
        "0s",
    )
    done = world.run(*words)
    assert done.code == Waiting.exit_code, done
    [request] = world.until("the owner is asked", lambda: world.cluster.pending("home"))
    return words, world.listing()["channels"][-1], request["id"]


def test_a_late_approval_funds_the_channel_and_two_owners_close_it_by_force(world, lnd):
    words, channel, request_id = asked(world, lnd)
    for name in world.cluster.nodes:
        world.until("the owner is asked", lambda name=name: world.cluster.pending(name))
        world.cluster.approve(name, request_id)
    confirm(world.btcd, channel["funding_txid"], DEPTH)
    world.reaches(channel, phase="open")
    assert world.run(*(word for word in words if word != "--again")).need()["id"] == channel["id"]
    for name in ("home", "cloud"):
        closing = ("channel", "close", channel["id"][:8], "--force")
        assert world.cluster.run(name, *closing, passphrase=True).need()["exit"]
    world.spender(channel["funding_txid"], channel["funding_vout"])
    world.reaches(channel, phase="force-closing")


def test_a_refusal_after_the_command_has_ended_cancels_the_channel(world, lnd):
    # This comes last, since lnd counts a cancelled channel as pending, and allows one for each peer.
    _, channel, request_id = asked(world, lnd)
    for name in world.cluster.nodes:
        world.until("the owner is asked", lambda name=name: world.cluster.pending(name))
    for name in ("home", "office"):
        world.cluster.run(name, "refuse", request_id, passphrase=True)
    world.reaches(channel, phase="failed")
    balance = world.cluster.run(CLIENT, "balance", "--wallet", WALLET).need()
    assert balance["reserved_sats"] == balance["channel_reserve_sats"]
