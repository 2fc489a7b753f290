"""A real cluster of an earlier release, with a channel to stock lnd, is upgraded one machine at a time."""

import shutil
from contextlib import ExitStack, closing
from dataclasses import dataclass
from typing import Any

import pytest
from worlds.btcd import FAUCET
from worlds.channel_cluster import DEPTH, WALLET, ChannelCluster, channel_cluster
from worlds.http_api import ApiClient, new_token
from worlds.lnd import Lnd, confirm
from worlds.ports import free_port
from worlds.publisher import Publisher, hash_of
from worlds.releases import mixed, needs_release, release

from assent._client.settings.service_config import service_file
from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK
from cluster.errors import Waiting
from cluster.features.channels.host.records import HostRecords
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.party import unseal_seed
from cluster.protocol.records.channels import ChannelHostRecord
from cluster.protocol.records.table import read

pytestmark = [pytest.mark.lnd, pytest.mark.patient]

SATS, PUSH_SATS, SENT_SATS, RECEIVED_SATS, ON_CHAIN_SATS = 1_000_000, 300_000, 2_000, 7_000, 100_000
HELD_SATS = 21_000
NODES = ("home", "office", "cloud")
"""A 2-of-3 channel wallet needs all three for each payment, so nodes of two releases must work together."""

LISTENERS = ("home", "cloud")
"""The first and the last to be upgraded, so that members of each release connect to a listener of the other."""


@dataclass
class Upgrade:
    world: ChannelCluster
    lnd: Lnd
    channel: Any
    ours_sats: int = PUSH_SATS

    def pay_both_ways(self, invoice, held_sats=0):
        world, lnd = self.world, self.lnd

        bill = lnd.invoice(SENT_SATS)
        world.returns_to(lnd, self.channel)
        is_in_flight = False

        def pay_once_connected():
            nonlocal is_in_flight
            # A restarted member has lost its nonce, so the host reconnects, also in the middle of a payment. Only lnd
            # has an address to dial. The same command then follows the payment, or tries it again.
            world.called_by(lnd)
            done = world.pay(bill, wait_s=10)
            if is_in_flight and done.code and done.facts["error"]["code"] == "invoice-already-paid":
                return True  # it settled between two commands
            is_in_flight = done.code == Waiting.exit_code
            is_away = done.code and "payment-peer-away" in done.facts["error"]["text"]
            return None if is_away or is_in_flight else done.need()["preimage"]

        world.until("lnd stays connected", pay_once_connected)
        world.until("lnd is paid", lambda: lnd.is_settled(bill))
        assert lnd.pay(invoice) and world.receipt(invoice)
        self.ours_sats += RECEIVED_SATS - SENT_SATS
        world.reaches(self.channel, phase="open", ours_sats=self.ours_sats - held_sats)

    def pay_on_chain(self):
        world, cluster = self.world, self.world.cluster
        words = ("pay", FAUCET, f"{ON_CHAIN_SATS}sat", "--wallet", WALLET, "--fee", "2sat/vB")
        paying = cluster.begin(CLIENT, *words, "--yes", "--again", "--wait", "90s")
        for name in NODES:
            world.until(f"{name} asks", lambda name=name: paying.poll() is not None or cluster.pending(name))
            for asked in cluster.pending(name):
                cluster.approve(name, asked["id"])
        [txid] = world.until("the payment is broadcast", lambda: world.btcd("getrawmempool"))
        assert ON_CHAIN_SATS in world.amounts_sats(txid)
        confirm(world.btcd, txid, DEPTH)
        assert cluster.finish(paying).need()["txid"] == txid
        self.lnd.catch_up()

    def step(self, name):
        """Upgrade one machine and pay in every way. The invoice that lnd pays is from before the upgrade."""
        world, cluster = self.world, self.world.cluster
        unpaid = world.invoice(RECEIVED_SATS)
        cluster.upgrade(name)
        self.pay_both_ways(unpaid)
        self.pay_on_chain()
        for machine in (*NODES, COORDINATOR):
            assert cluster.run(machine, "status").need()["complaints"] == [], (name, machine)

    def stored_rules(self):
        """Return the version of the rules in the records of the host, which must be stopped."""
        records, datadir = HostRecords(), DataDir(self.world.cluster.datadir(COORDINATOR), NETWORK)
        with closing(Store.open(datadir.database)) as store:
            for entry in map(read, store.read()):
                if isinstance(entry, ChannelHostRecord):
                    records.apply(entry.payload)
        return records.state.rules

    def told(self, name, command):
        return str(self.world.cluster.run(name, command).facts)

    def close_by_force(self):
        world, channel = self.world, self.channel
        world.close(channel, "--force")
        commitment = world.spender(channel["funding_txid"], channel["funding_vout"])
        assert self.ours_sats in world.amounts_sats(commitment)


@pytest.fixture
def opened_by(btcd, tmp_path):
    """A function that starts a cluster of an earlier release, to which lnd then opens a channel."""
    with ExitStack() as stack:

        def start(number):
            lnd = stack.enter_context(Lnd(tmp_path / "lnd", btcd))
            lnd.fund(10 * SATS)
            running = channel_cluster(tmp_path / "c", btcd, kind=mixed(number), listeners=LISTENERS)
            world = stack.enter_context(running)
            world.deal(1)
            return Upgrade(world, lnd, world.accept_from(lnd, SATS, PUSH_SATS))

        yield start


@pytest.mark.parametrize("number", [release(14)])
@pytest.mark.parametrize(
    "order",
    [(COORDINATOR, *NODES, CLIENT), (CLIENT, *NODES, COORDINATOR)],
    ids=("coordinator_first", "coordinator_last"),
)
def test_a_channel_pays_both_ways_at_every_step_of_the_upgrade(opened_by, number, order):
    upgrade = opened_by(number)
    for name in order:
        upgrade.step(name)
    upgrade.close_by_force()


@needs_release(13)
def test_a_channel_of_release_13_takes_the_new_rules_pays_and_punishes_a_state_from_before(
    opened_by, tmp_path, monkeypatch
):
    upgrade = opened_by(13)
    world, cluster, lnd, channel = upgrade.world, upgrade.world.cluster, upgrade.lnd, upgrade.channel
    before_sats, held = world.balance_sats(), lnd.hold_invoice(HELD_SATS, bytes(range(32)))
    paying = cluster.begin(CLIENT, "pay", held, "--yes", "--key", "held")
    world.until("lnd holds it", lambda: lnd.lookup(held)["state"] == "ACCEPTED")
    paying.kill()
    cluster.finish(paying)
    with lnd.stopped():
        shutil.copy(lnd.database, tmp_path / "old.db")

    cluster.upgrade(COORDINATOR, *NODES, CLIENT)
    world.returns_to(lnd, channel)
    upgrade.pay_both_ways(world.invoice(RECEIVED_SATS), held_sats=HELD_SATS)
    assert "channel-upgrade-waits" not in upgrade.told(COORDINATOR, "status")
    lnd.cancel(held)
    assert world.pay(held, "--key", "held").facts["outcome"] == "not_paid"

    # From our `channel_reestablish`, lnd would learn that its state is old, and refuse to publish it.
    cluster.stop(COORDINATOR, *NODES)
    assert upgrade.stored_rules() == 4
    monkeypatch.setenv("ASSENT_DISK_RESERVE_MIB", str(2**39))  # justice must work with full disks too
    cluster.start(*NODES)
    world.until("home has measured its disk", lambda: "channel-disk-low" in upgrade.told("home", "doctor"))
    with lnd.stopped():
        shutil.copy(tmp_path / "old.db", lnd.database)
    lnd.close_channel(channel["funding_txid"], force=True)
    commitment = world.spender(channel["funding_txid"], channel["funding_vout"])
    cluster.start(COORDINATOR)
    world.btcd.mine(1)
    amounts = world.amounts_sats(commitment)
    taken = HELD_SATS, PUSH_SATS - HELD_SATS, max(amounts)
    claims = {world.spender(commitment, amounts.index(sats)) for sats in taken}
    world.btcd.mine(DEPTH)
    world.reaches(channel, phase="closed", ending="revoked-commitment")
    assert world.balance_sats() == before_sats + sum(taken) - world.fees_sats(*claims)


@needs_release(13)
@needs_release(14)
def test_a_channel_of_release_13_comes_through_release_14(opened_by):
    upgrade = opened_by(13)
    for name in ("home", COORDINATOR, "office", "cloud", CLIENT):
        upgrade.world.cluster.upgrade(name, to=14)
        upgrade.pay_both_ways(upgrade.world.invoice(RECEIVED_SATS))
    for name in ("home", COORDINATOR, "office", "cloud", CLIENT):
        upgrade.step(name)
    upgrade.close_by_force()


@pytest.mark.parametrize("number", [release(14)])
def test_a_running_service_pays_after_an_older_host_has_restarted(opened_by, number):
    upgrade = opened_by(number)
    world, cluster, lnd, port = upgrade.world, upgrade.world.cluster, upgrade.lnd, free_port()
    cluster.upgrade(CLIENT)
    datadir = DataDir(cluster.datadir(CLIENT), NETWORK)
    service_file(datadir).touch(0o600)
    service_file(datadir).write_text(f"http: {{listen: {port}}}\n")
    keys = unseal_seed(datadir, f"the passphrase of {CLIENT}".encode()).keys(NETWORK)
    api = ApiClient(port, new_token(datadir, keys), WALLET)
    cluster.run(CLIENT, "service", "run", "--background", passphrase=True).need()

    def pay(key):
        bill = lnd.invoice(SENT_SATS)
        assert api.post("invoice-payments", {"key": key, "invoice": bill}).status == 201
        world.until("it is paid", lambda: world.called_by(lnd) and lnd.lookup(bill)["state"] == "SETTLED")

    try:
        pay("before")
        cluster.stop(COORDINATOR, kill=True)
        cluster.start(COORDINATOR)
        pay("after")
    finally:
        cluster.run(CLIENT, "stop").need()


@needs_release(14)
def test_an_invoice_of_an_address_is_paid_after_its_host_is_upgraded(opened_by):
    upgrade = opened_by(14)
    world, cluster, lnd = upgrade.world, upgrade.world.cluster, upgrade.lnd
    paid, unpaid = world.invoice(RECEIVED_SATS), world.invoice(RECEIVED_SATS)
    assert lnd.pay(paid)
    cluster.upgrade(CLIENT)
    us = Publisher(world, CLIENT)
    us.port = us.public_port  # no proxy
    us.configure(addresses=[{"name": "tips"}])
    us.start_service()
    path = "/.well-known/lnurlp/tips?amount=5000000"
    tip = world.until("it is signed", lambda: (answer := us.get(path)).status == 200 and answer["pr"])
    cluster.upgrade(COORDINATOR)
    world.returns_to(lnd, upgrade.channel)
    assert lnd.pay(tip) and lnd.pay(unpaid) and world.receipt(paid) and world.receipt(unpaid)
    us.check_booked(hash_of(tip), 5_000_000, "address:tips")


@needs_release(14)
def test_an_older_client_sells_through_an_upgraded_host_to_a_payer_without_metadata(opened_by):
    upgrade = opened_by(14)
    world, cluster, lnd = upgrade.world, upgrade.world.cluster, upgrade.lnd
    cluster.upgrade(COORDINATOR)
    world.returns_to(lnd, upgrade.channel)
    us = Publisher(world, CLIENT)
    us.port = us.public_port  # no proxy
    us.configure(addresses=[{"name": "tips"}])
    us.start_service()
    path = "/.well-known/lnurlp/tips?amount=5000000"
    tip = world.until("it is signed", lambda: (answer := us.get(path)).status == 200 and answer["pr"])
    assert lnd.pay_by_fields(tip)
    us.check_booked(hash_of(tip), 5_000_000, "address:tips")
    world.run("list").need()  # it reads the status of a host that knows of a sale
