"""A channel that release 10 opened with stock lnd stays in use while its machines are upgraded one at a time."""

import os

import pytest
from worlds.channel_cluster import DEPTH, WALLET, _configure, channel_cluster
from worlds.lnd import Lnd
from worlds.mixed_channels import mixed
from worlds.waiting import PATIENCE_S

from assent.demo.local_cluster import CLIENT, COORDINATOR

RELEASE_10 = os.environ.get("ASSENT_RELEASE_10", "")

pytestmark = [
    pytest.mark.slow,
    pytest.mark.lnd,
    pytest.mark.patient,
    pytest.mark.skipif(
        not RELEASE_10, reason="runs with ASSENT_RELEASE_10=PATH, the `assent` of release 0.10"
    ),
]

DESK = "desk"
"""A second client, which runs this release from the start and so can ask for a payment at every stage."""

SATS, PUSH_SATS, SENT_SATS, RECEIVED_SATS = 1_000_000, 300_000, 2_000, 7_000


def pay(world, name, invoice, wait_s):
    words = ("pay", invoice, "--wallet", WALLET, "--via", "channel", "--yes", "--wait", f"{wait_s}s")
    return world.cluster.types(name, *words)


def check_as_before(world, lnd, channel):
    """Check that the channel is active, fails lnd's HTLC as release 10 did, and is listed by both releases."""
    world.returns_to(lnd, channel)
    world.fail_htlc(lnd, channel)
    for name in (CLIENT, DESK):
        [shown] = world.cluster.types(name, "channel", "list").need()["channels"]
        assert (shown["id"], shown["phase"], shown["ours_sats"]) == (channel["id"], "open", PUSH_SATS)


def check_refused(world, done, code, *older):
    error = done.facts["error"]
    named = {name for name in world.cluster.nodes if name in error["text"]}
    assert (error["code"], named) == (code, set(older) - {COORDINATOR})
    assert "upgrade" in error["text"] and all(name in error["text"] for name in older)


def paid_with_approval(world, name, lnd):
    """Pay under the policy of release 10, which asks the owners about every payment."""
    cluster, bill = world.cluster, lnd.invoice(SENT_SATS)
    waiting = pay(world, name, bill, 0)
    assert waiting.code == 5, waiting
    for node in cluster.nodes:
        [asked] = world.until(f"{node} asks its owner", cluster.node(node).pending)
        cluster.approve(node, asked.id)
    assert pay(world, name, bill, PATIENCE_S // 2).need()["preimage"] and lnd.is_settled(bill)


@pytest.fixture
def lnd(btcd, tmp_path):
    with Lnd(tmp_path / "lnd", btcd) as node:
        node.fund(10 * SATS)
        yield node


@pytest.fixture
def world(btcd, tmp_path):
    with channel_cluster(tmp_path / "c", btcd, kind=mixed(RELEASE_10, clients=(DESK,))) as running:
        running.deal(1)
        _configure(running.cluster, DESK, chain=btcd.where)
        running.cluster.types(DESK, "wallet", "take", "--yes").need()
        yield running


def test_a_channel_stays_in_use_through_the_upgrade_and_then_pays(world, lnd):
    cluster, (first, second, third) = world.cluster, world.cluster.nodes
    before_sats, bill = world.balance_sats(), lnd.invoice(SENT_SATS)
    channel = world.accept_from(lnd, SATS, PUSH_SATS)
    for name, *refusal in (
        (first, "coordinator-too-old", COORDINATOR),
        (COORDINATOR, "channel-refused", second, third),
        (second, "channel-refused", third),
    ):
        check_as_before(world, lnd, channel)
        cluster.upgrade(name)
        world.returns_to(lnd, channel)
        check_refused(world, pay(world, DESK, bill, 30), *refusal)
        check_refused(world, cluster.types(DESK, "invoice", "create", "1000sat"), *refusal)
    check_as_before(world, lnd, channel)
    cluster.upgrade(third)
    check_as_before(world, lnd, channel)

    paid_with_approval(world, DESK, lnd)
    unread = world.run("list")
    assert unread.code and "upgrade Assent here" in unread.facts["error"]["text"]
    cluster.upgrade(CLIENT)
    paid_with_approval(world, CLIENT, lnd)
    lnd("POST", "/v2/router/mc/reset")  # it avoids a node that has just failed its HTLCs as malformed
    assert lnd.pay(cluster.types(CLIENT, "invoice", "create", f"{RECEIVED_SATS}sat").need()["invoice"])

    ours_sats = PUSH_SATS - 2 * SENT_SATS + RECEIVED_SATS
    world.reaches(channel, phase="open", ours_sats=ours_sats)
    world.close(channel, "--fee", "3sat/vB")
    world.spender(channel["funding_txid"], channel["funding_vout"])
    world.btcd.mine(DEPTH)
    closed = world.reaches(channel, phase="closed", ending="mutual")
    fee_sats = world.fees_sats(closed["closing_txid"])
    assert world.balance_sats() - before_sats in {
        ours_sats,
        ours_sats - fee_sats,
    }  # either side's offer may win
