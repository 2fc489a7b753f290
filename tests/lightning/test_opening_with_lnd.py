"""From an empty channel wallet to being paid by stock lnd, while the wallet service runs."""

import pytest
from worlds.channel_cluster import WALLET, channel_cluster
from worlds.lnd import TAPROOT, Lnd, confirm
from worlds.ports import free_port

from assent.demo.local_cluster import CLIENT
from cluster.admin.control.pending import RequestShown

pytestmark = [pytest.mark.ordered, pytest.mark.lnd]

SATS, RESERVE_SATS = 1_000_000, 170_218


@pytest.fixture(scope="module")
def lnd(btcd, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("lnd"), btcd, (TAPROOT, "--minchansize=500000")) as node:
        node.fund(SATS)
        yield node


@pytest.fixture(scope="module")
def world(btcd, tmp_path_factory):
    with channel_cluster(tmp_path_factory.mktemp("opening"), btcd, coins=0) as running:
        cluster = running.cluster
        cluster.make_wallet("savings", 2)
        deposit(running, "savings", 5 * SATS)
        cluster.running[CLIENT] = cluster.begin(CLIENT, "service", "run")
        cluster._await_ready(CLIENT)
        yield running


def deposit(world, wallet, sats):
    address = world.cluster.run(CLIENT, "receive", "--wallet", wallet).need()["address"]
    confirm(world.btcd, world.btcd.give(address, sats), 1)


def opening(lnd, sats, *options, port=0):
    lnd.catch_up()
    peer = f"{lnd.key}@127.0.0.1:{port or lnd.port}"
    return "open", peer, f"{sats}sat", "--fee", "2sat/vB", "--bits", "9", *options


def moves(world):
    return world.cluster.run(CLIENT, "payments", "--wallet", "savings").need()["payments"]


def test_a_peer_that_has_moved_or_refuses_costs_no_coins_and_no_book(world, lnd):
    moved = world.run(*opening(lnd, SATS, "--from", "savings", port=free_port()))
    assert moved.code == 7 and "cannot reach the peer" in moved.talk, moved
    refused = world.run(*opening(lnd, 400_000, "--from", "savings"))
    assert refused.code == 7 and "min chan size" in refused.talk, refused
    assert not moves(world) and not world.listing()["channels"]


def test_a_round_reserve_gets_a_warning_and_the_exact_shortfall(world, lnd):
    def invoice():
        return world.cluster.run(CLIENT, "invoice", "create", "5000sat", passphrase=True)

    deposit(world, WALLET, SATS + 170_000)
    opened = world.run(*opening(lnd, SATS, "--wait", "0s"))
    world._confirmed(lnd, opened.need()["funding_txid"])
    assert "another coin of 526sat" in opened.talk
    world.pay(lnd.invoice(40_000)).need()
    assert "526sat more" in invoice().talk
    deposit(world, WALLET, 526)
    world.until("the members see the coin", lambda: invoice().code == 0, 1)
    assert lnd.pay(invoice().need()["invoice"])


def test_one_command_moves_savings_deals_and_opens(world, lnd):
    cluster = world.cluster
    process = cluster.begin(CLIENT, "channel", *opening(lnd, 600_000, "--from", "savings"))

    def approve_and_mine():
        for name in cluster.nodes:
            for asked in cluster.node(name).pending():
                if isinstance(asked, RequestShown):
                    cluster.run(name, "approve", asked.id, passphrase=True)
        if world.btcd("getrawmempool"):
            world.btcd.mine(6 if len(world.listing()["channels"]) == 2 else 1)
        return process.poll() is not None

    try:
        world.until("the channel is open", approve_and_mine, 1)
        done = cluster.finish(process)
        assert done.need()["phase"] == "open"
    finally:
        process.kill()
    assert (len(moves(world)), world.coins_sats()) == (1, 2 * RESERVE_SATS)
