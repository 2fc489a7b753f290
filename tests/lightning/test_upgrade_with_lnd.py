"""A real cluster of the last release follows docs/guides/upgrade.md, and then pays in every way.

It has three computers with a channel to stock lnd, a phone and an air-gapped signer.
"""

import json
import os
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from e2e.terminals import Terminal
from e2e.warm import Warm
from stored.stored_devices import DeviceCluster, stored_phone
from worlds.btcd import FAUCET
from worlds.channel_cluster import DEPTH, WALLET, ChannelCluster
from worlds.lnd import Lnd, confirm
from worlds.ports import free_port
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT
from cluster.errors import Waiting

LAST_RELEASE = os.environ.get("ASSENT_LAST_RELEASE", "")

pytestmark = [
    pytest.mark.lnd,
    pytest.mark.patient,
    pytest.mark.skipif(
        not LAST_RELEASE, reason="runs with ASSENT_LAST_RELEASE=PATH, the last release's `assent`"
    ),
]

MEMBERS = ("home", "office", "cloud")
CHANNEL_SATS, SENT_SATS, RECEIVED_SATS, ON_CHAIN_SATS = 400_000, 20_000, 7_000, 100_000


@dataclass(slots=True)
class Devices(DeviceCluster):
    """Devices that run the last release until they are in `upgraded`. The client is the first device's."""

    upgraded: set[str] = field(default_factory=set)

    def program(self, name):
        return DeviceCluster.program(self, name) if name in self.upgraded else [LAST_RELEASE]

    def words(self, name, *words, passphrase=False):
        return DeviceCluster.words(self, "home" if name == CLIENT else name, *words, passphrase=passphrase)


def paired(root):
    """Pair the devices with the last release, and return them stopped."""
    environment = os.environ | {"HOME": str(root), "XDG_DATA_HOME": "", "PYTHONPATH": ""}
    checkout, script = Path(LAST_RELEASE).parents[2], Path(__file__).with_name("last_release") / "pair.py"
    root.mkdir(mode=0o700)
    command = [Path(LAST_RELEASE).with_name("python"), script, root]
    subprocess.run(command, cwd=checkout, env=os.environ | {"PYTHONPATH": ".:tests"}, check=True)

    def popen(command, **streams):
        return (subprocess.Popen if command[0] == LAST_RELEASE else Warm)(command, env=environment, **streams)

    return Devices(root, dict.fromkeys(MEMBERS, ""), popen=popen)


def set_up_channels(devices, btcd):
    devices.told("home", "chain", "use", btcd.where)
    for name in MEMBERS:
        devices.told(name, "chain", "use", btcd.where, "--node")
    devices.run_devices(*MEMBERS)
    setup = devices.begin("home", "channel", "setup")
    approvals = []
    for name in MEMBERS:
        [proposal] = eventually(lambda name=name: devices.told(name, "pending")["pending"], pause_s=1)
        backup = str(devices.root / f"{name}.channels.json")
        options = ("--listen", f"127.0.0.1:{free_port()}", "--backup", backup)
        approvals.append(devices.begin(name, "approve", proposal["id"], *options))
    for process in (*approvals, setup):
        devices.finish(process, 300).need()
    for wallet in (WALLET, "savings"):
        address = devices.told("home", "receive", "--wallet", wallet)["address"]
        confirm(btcd, btcd.give(address, 5_000_000, 3), DEPTH)


def open_channel(world, lnd):
    """Fund a channel to lnd, while the members' owners approve what they are asked."""
    devices, target = world.cluster, f"{lnd.key}@127.0.0.1:{lnd.port}"
    world.deal(1)
    lnd.catch_up()
    opening = devices.begin(
        CLIENT, "channel", "open", target, f"{CHANNEL_SATS}sat", "--fee", "2sat/vB", "--wait", "0s"
    )
    return world._confirmed(lnd, devices.finish(opening, 300).need()["funding_txid"])


def pay_both_ways(world, lnd, channel, invoice):
    eventually(lambda: lnd.channel(channel["funding_txid"]))
    bill = lnd.invoice(SENT_SATS)
    world.until("lnd is paid", lambda: world.pay(bill, wait_s=20).code == 0 or lnd.is_settled(bill), 1)
    assert lnd.pay(invoice) and world.receipt(invoice)
    world.until("no HTLC is open", lambda: not lnd.channel(channel["funding_txid"])["pending_htlcs"])


def round_trip(devices, *export, amount=""):
    """Carry a bundle to the air-gapped signer and its answer back. The owner types `amount` for a payment."""
    there, back = (str(devices.root / name) for name in ("there.bundle", "back.bundle"))
    words = ("offline", "export", *export, "--to", "offline", "--out", there)
    eventually(lambda: devices.run("home", *words, passphrase=True).code != Waiting.exit_code, pause_s=1)
    command = devices.words("offline", "offline", "sign", there, "--out", back, passphrase=True)
    terminal = Terminal(program=command, env={"PYTHONPATH": ""})
    if amount:
        terminal.answer("The amount: ", amount)
        terminal.answer("characters of the address: ", FAUCET[-6:])
    assert terminal.end() == 0, terminal.screen
    return devices.told("home", "offline", "import", back, passphrase=True)


@contextmanager
def upgraded_phone(devices):
    owner = stored_phone(json.loads((devices.root / "phone.json").read_text()), shift_ns=0)
    try:
        owner.does(lambda: owner.phone.live(owner.secret))
        yield owner
    finally:
        owner.closes()


def pay_with_the_phone_and_the_signer(world, phone):
    """The wallet is a 3-of-5, and home is its only computer that runs."""
    devices = world.cluster
    devices.stop("office", "cloud")
    paying = ("pay", FAUCET, f"{ON_CHAIN_SATS}sat", "--wallet", "savings", "--fee", "2sat/vB", "--offline")
    command = devices.begin("home", *paying, "--wait", "25s")  # the stopped nodes count as online for 15 s
    phone.until(lambda: command.poll() is not None)  # the phone runs only while the test waits for it
    assert devices.finish(command).code == Waiting.exit_code
    [asked] = phone.until(lambda: phone.asks({"do": "pending"})["pending"])
    phone.asks({"do": "answer", "id": asked["id"], "yes": True}, proven=True)
    devices.told("home", "approve", asked["id"], "--yes", passphrase=True)
    round_trip(devices, asked["id"], amount=f"{ON_CHAIN_SATS} sat")
    [txid] = world.until("the payment is broadcast", lambda: world.btcd("getrawmempool"))
    assert ON_CHAIN_SATS in world.amounts_sats(txid)
    confirm(world.btcd, txid)


def problems_of(devices):
    done = devices.run("home", "doctor")
    return done.code, {problem["code"] for problem in done.facts["found"]}


def test_a_cluster_of_the_last_release_is_upgraded_and_pays_in_every_way(btcd, tmp_path):
    with Lnd(tmp_path / "lnd", btcd) as lnd, paired(tmp_path / "d") as devices:
        lnd.fund(1_000_000)
        world = ChannelCluster(devices, btcd, listens="")
        set_up_channels(devices, btcd)
        channel = open_channel(world, lnd)
        for name in MEMBERS:  # the phone and the signer are off, so too few peers tell the time
            devices.told(name, "clock", "confirm", passphrase=True)
        pay_both_ways(world, lnd, channel, world.invoice(RECEIVED_SATS))
        assert round_trip(devices, "--drill")["drill"] == {"savings": True}
        unpaid = world.invoice(RECEIVED_SATS)

        devices.stop("home")  # it has the coordinator
        devices.stop("office", "cloud")
        devices.upgraded |= {*MEMBERS, "offline"}
        devices.run_devices(*MEMBERS)
        with upgraded_phone(devices) as phone:
            drill = (
                "drill",
                "--wallet",
                WALLET,
            )  # it fails until the restarted members have heard each other
            eventually(lambda: devices.run("home", *drill, passphrase=True).code == 0, pause_s=1)
            exit_code, codes = problems_of(devices)
            assert exit_code and "signer-unanswered" in codes, codes
            assert round_trip(devices, "--drill")["drill"] == {"savings": True}
            assert "signer-unanswered" not in problems_of(devices)[1]

            pay_both_ways(world, lnd, channel, unpaid)
            assert int(lnd.channel(channel["funding_txid"])["local_balance"]) == 2 * (
                SENT_SATS - RECEIVED_SATS
            )
            for name in MEMBERS:
                assert devices.ask(name, {"do": "status"})["complaints"] == []
            pay_with_the_phone_and_the_signer(world, phone)
