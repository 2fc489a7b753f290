"""What a channel with stock lnd withstands: reconnections, and a revoked commitment."""

import os
import shutil
from contextlib import closing, suppress

import pytest
from worlds.channel_cluster import DEPTH, channel_cluster
from worlds.lnd import Lnd, LndError

from assent.demo.local_cluster import COORDINATOR, NETWORK
from cluster.features.channels.host.records import HostRecords
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.protocol.records.channel.channels import ChannelHostRecord
from cluster.protocol.records.table import read

RECONNECTIONS = int(os.environ.get("ASSENT_CHANNEL_RECONNECTIONS", "6"))

pytestmark = [pytest.mark.ordered, pytest.mark.lnd, *([pytest.mark.patient] if RECONNECTIONS > 6 else [])]

SATS, PUSH_SATS = 1_000_000, 300_000


@pytest.fixture(scope="module")
def lnd(btcd, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("lnd"), btcd) as node:
        node.fund(10 * SATS)
        yield node


@pytest.fixture(scope="module")
def world(btcd, tmp_path_factory):
    with channel_cluster(tmp_path_factory.mktemp("trials"), btcd) as running:
        running.deal(2)
        yield running


def certified(world, channel):
    """Stop the host, and return the channel from each of its certified states."""
    world.cluster.stop(COORDINATOR)
    records, states = HostRecords(), []
    with closing(Store.open(DataDir(world.cluster.datadir(COORDINATOR), NETWORK).database)) as store:
        for entry in map(read, store.read()):
            if isinstance(entry, ChannelHostRecord):
                records.apply(entry.payload)
                states.append(records.state.channel(bytes.fromhex(channel["id"])))
    world.cluster.start(COORDINATOR)
    return [state for state in states if state is not None]


def test_reconnections_use_no_exit_lock(world, lnd):
    channel = world.accept_from(lnd, SATS, PUSH_SATS)
    node_id, txid = world.listing()["node_id"], channel["funding_txid"]
    for _ in range(2):  # before the first update, and after it
        for _ in range(RECONNECTIONS // 2):
            lnd("DELETE", f"/v1/peers/{node_id}")
            world.until("lnd has hung up", lambda: not lnd.is_connected(node_id), 0.01)
            with suppress(LndError):  # it may have called again by itself
                lnd("POST", "/v1/peers", addr={"pubkey": node_id, "host": world.listens})
            world.until("lnd can use the channel", lambda: lnd.channel(txid), 0.02)
        world.fail_htlc(lnd, channel)
    states = certified(world, channel)
    locks = {ours.number: ours.signers.exit_lock.number for state in states for ours in state.ours}
    assert locks == {number: number for number in range(5)}
    assert states[-1].next_signers.exit_lock.number == 5


def test_a_revoked_commitment_of_lnd_loses_its_main_output(world, lnd, tmp_path):
    before_sats = world.coins_sats()
    channel = world.accept_from(lnd, SATS, PUSH_SATS)
    txid, vout = channel["funding_txid"], channel["funding_vout"]
    database = lnd.root / "data" / "graph" / "regtest" / "channel.db"
    with lnd.stopped():
        shutil.copy(database, tmp_path / "old.db")
    world.returns_to(lnd, channel)
    world.fail_htlc(lnd, channel)
    # From our `channel_reestablish`, lnd would learn that its state is old, and refuse to publish it.
    world.cluster.stop(COORDINATOR)
    with lnd.stopped():
        shutil.copy(tmp_path / "old.db", database)
    with closing(lnd.stream("DELETE", f"/v1/channels/{txid}/{vout}?force=true")) as updates:
        next(updates)
    commitment = world.spender(txid, vout)
    world.cluster.start(COORDINATOR)
    world.btcd.mine(1)
    amounts = world.amounts_sats(commitment)
    claims = {world.spender(commitment, amounts.index(sats)) for sats in (PUSH_SATS, max(amounts))}
    world.btcd.mine(DEPTH)
    world.reaches(channel, phase="closed", ending="revoked-commitment")
    assert max(amounts) > SATS - PUSH_SATS - 10_000
    assert world.coins_sats() == before_sats + PUSH_SATS + max(amounts) - world.fees_sats(*claims)
