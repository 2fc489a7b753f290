# tier: all
"""Channels in the Python API, the HTTP API, the wallet service and the acts of the phone and the dashboard."""

import json
import subprocess
import sys
import threading
from contextlib import closing, contextmanager
from functools import partialmethod

import pytest
from msgspec.structs import replace
from ui.test_acts import Page
from worlds.channels import NODE_ID, NODE_KEY, Shelf
from worlds.homely import PASS, Home
from worlds.http_api import PaperApi
from worlds.pairings import raises_code
from worlds.paper_money import POLICY, a_home
from worlds.paper_service import ServedPocket
from worlds.phone_app import PhoneApp
from worlds.policed import PolicedWorld
from worlds.shown_channels import ScriptedHost, add_channel_wallet

import assent
from assent.cli.commands import run
from assent.events import ignore
from assent.phone.channels import MAX_CHANNELS_SHOWN, channels_shown
from assent.service.devices import DeviceRequests
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.protocol.clients.requests import MAX_SHOWN
from cluster.process.control_socket import ControlServer
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.bounds import MAX_SATS
from cluster.protocol.requests.service.channel_payloads import ChannelsShown
from cluster.protocol.wallets.channel_wallet import TRUSTED
from lightning.gossip.graph import Graph
from lightning.views import Ending

SECRET = "correct horse"


@contextmanager
def with_channel_wallet():
    """Give a home that is made in the block a channel wallet, as `channel_wallet`."""
    lay_down = Home.lay_down_client

    def add(home):
        home.channel_wallet = add_channel_wallet(home)
        lay_down(home)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Home, "lay_down_client", add)
        yield


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    with with_channel_wallet():
        return a_home(tmp_path_factory.mktemp("channels"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    monkeypatch.setattr("assent.http.channels._REUSE_S", 0)
    return ServedPocket(home, monkeypatch, capsys)


@pytest.fixture
def host(home, pocket, monkeypatch):
    return ScriptedHost(home, home.channel_wallet, monkeypatch)


def test_the_offered_endings_are_those_of_the_host():
    assert list(assent.ChannelEnding) == list(Ending)


def test_the_default_wallet_shows_the_certified_channels_to_a_program_with_the_passphrase(host):
    wallet = assent.Wallet.open("client", passphrase=SECRET)
    [listed] = wallet.channels()
    assert (wallet.name, listed.wallet, listed.must_stay_on, listed.trusted) == (
        "vault",
        "channels",
        3,
        TRUSTED,
    )
    assert [member.is_awake for member in listed.members] == [True, False, True]
    channel = wallet.channel(host.id)
    assert (channel.sats, channel.ours_sats, channel.confirmations) == (1_000_000, 200_000, 10)
    assert channel.phase is assent.ChannelPhase.OPEN and (channel.trouble + channel.address).isprintable()
    with raises_code(assent.UsageError, "unknown-channel"):
        wallet.channel(host.id[:12])
    with raises_code(assent.UsageError, "passphrase-required"):
        assent.Wallet.open("client").channels()


def test_a_token_sees_the_channels_of_its_own_wallets_only(home, pocket, host):
    with PaperApi(pocket).running() as api:
        reader, one = api.client("read"), f"/v1/channels/{host.id}"
        [listed] = reader.get("/v1/channels")["wallets"]
        assert (
            listed["channels"] == [reader.get(one)["channel"]] and listed["channels"][0]["peer"] == host.peer
        )
        assert reader.get(one)["trusted"] == listed["trusted"] == TRUSTED
        assert api.client("read", wallet="channels").get(one)["wallet"] == "channels"
        assert reader.get("/v1/channels/%1b").error == (404, "unknown-channel")
        calls, other, payer = host.calls, api.client("read", wallet="vault"), api.client("pay", "receive")
        assert (other.get("/v1/channels")["wallets"], other.get(one).error) == ([], (404, "unknown-channel"))
        assert {payer.get(path).error for path in ("/v1/channels", one)} == {(403, "missing-scope")}
        assert host.calls == calls
        host.status = replace(host.status, certificate=None)
        assert reader.get(one).error == (503, "channel-host-invalid")
        host.status = None
        assert reader.get(one).error == (503, "channel-host-unreachable")


def test_a_host_that_invents_an_impossible_amount_is_at_fault_and_breaks_no_answer(home, pocket, host):
    invented = replace(host.hosted, channel=bytes(32), sats=MAX_SATS + 1)
    host.status = replace(host.status, channels=(invented,))
    shown = decode(encode(channels_shown(pocket.datadir, home.world.keys["client"])), ChannelsShown)
    assert [wallet.fault for wallet in shown.wallets] == ["channel-host-invalid"]


@pytest.mark.parametrize("field", ["sendable_msat", "receivable_msat", "height"])
def test_a_device_refuses_a_negative_figure_that_would_break_its_home_view(home, pocket, host, field):
    [wallet] = channels_shown(pocket.datadir, home.world.keys["client"]).wallets
    lie = replace(wallet, listed=replace(wallet.listed, **{field: -5_000}))
    with pytest.raises(ValueError):
        decode(encode(ChannelsShown((lie,))), ChannelsShown)


def test_a_host_cannot_crowd_a_certified_channel_out_of_a_phones_list(home, pocket, host):
    invented = tuple(replace(host.hosted, channel=bytes([n]) * 32) for n in range(MAX_SHOWN))
    host.status = replace(host.status, channels=invented, tip=2**32 - 1)
    shown = channels_shown(pocket.datadir, home.world.keys["client"])
    [entry] = decode(encode(shown), ChannelsShown).wallets
    wallet = entry.listed
    assert [channel.id for channel in wallet.channels if channel.is_certified] == [host.id]
    assert (len(wallet.channels), entry.left_out) == (MAX_CHANNELS_SHOWN, MAX_SHOWN + 1 - MAX_CHANNELS_SHOWN)


@contextmanager
def control_socket_of(pocket):
    """Answer at the client's control socket as the wallet service does."""
    devices, done = (
        DeviceRequests(ignore, pocket.datadir, pocket.world.keys["client"], lambda: None),
        threading.Event(),
    )

    def serve():
        while not done.wait(0.005):
            devices.deliver()
            server.service()

    with closing(ControlServer(pocket.datadir.control_socket, devices.accept)) as server:
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()


def test_the_running_service_lists_the_channels_for_a_command_without_the_passphrase(pocket, host, capsys):
    def listed(*more):
        capsys.readouterr()
        return run(["channel", "list", "--datadir", "client", "--json", *more]), json.loads(
            capsys.readouterr().out
        )

    assert listed()[1]["error"]["code"] == "passphrase-required"
    with control_socket_of(pocket):
        served = listed()
        assert served == listed(*PASS) and served[1]["channels"][0]["id"] == host.id
        assert served[1]["trusted"] == TRUSTED
        host.status = replace(
            host.status, awake=(0, 1, 2), channels=(replace(host.hosted, is_connected=False),)
        )
        [capacity] = pocket("balance")["channels"]
        assert [warning["code"] for warning in capacity["warnings"]] == ["peer-away"]
        host.status = None
        assert listed()[1]["error"]["code"] == "channel-host-unreachable"
        assert pocket("balance")["channels"][0]["receivable_msat"] == capacity["receivable_msat"]


def test_the_dashboard_opens_the_savings_and_gets_the_channels_from_the_running_service(pocket, host):
    page = Page(pocket.datadir)

    def fetched():
        [wallet] = page("channels", wallet="vault", fresh=True)["wallets"]
        return wallet["fault"], [channel["id"] for channel in (wallet["listed"] or {}).get("channels", ())]

    assert page("condition")["wallets"] == ["vault", "channels"]
    assert page("channels", wallet="vault") == {"wallets": []}
    assert fetched() == ("not-running", [])
    with control_socket_of(pocket):
        assert fetched() == (None, [host.id])
        assert page("channels", wallet="vault")["wallets"][0]["listed"]["warnings"]
    assert fetched() == ("not-running", [host.id])


@pytest.mark.parametrize("seat", ["tess", "node1"])
def test_a_phone_that_is_no_member_sees_the_channels(tmp_path, monkeypatch, capsys, seat):
    monkeypatch.setattr(PolicedWorld, "__init__", partialmethod(PolicedWorld.__init__, n=4))
    with with_channel_wallet():
        app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=POLICY, seat=seat)
    home = app.pocket.home
    host = ScriptedHost(home, home.channel_wallet, monkeypatch)
    assert home.channel_wallet.charter.participant(app.world.seats[seat].identity.public) is None
    assert app.act("channels", fresh=False) == {"wallets": []}
    [wallet] = app.act("channels", fresh=True)["wallets"]
    assert [(one["id"], one["phase"], one["ours_sats"]) for one in wallet["listed"]["channels"]] == [
        (host.id, "open", 200_000)
    ]
    [can] = wallet["listed"]["channels"]
    assert can["condition"] != "ready" and can["warnings"] and can["sendable_msat"] == 0
    host.status = None
    faulty = {**wallet, "fault": "channel-host-unreachable"}
    assert app.act("channels", fresh=True)["wallets"] == [faulty]


WITHOUT = """
import sys, pathlib, assent, assent.http.app, assent.service.serving
from assent.phone.channels import channels_shown
from assent.ui.dashboard import Dashboard
from cluster.io.storage.datadir import DataDir
client = DataDir(pathlib.Path("client").resolve(), "regtest")
assert assent.Wallet.open("client").channels() == channels_shown(client, None).wallets == ()
assert Dashboard(client, print).act({"act": "channels", "wallet": "", "fresh": True}) == {"reply": {"wallets": []}}
optional = ("lightning", "cluster.features.channels.protocol")
print([name for name in sys.modules if name.startswith(optional)])
"""


def test_a_client_without_a_channel_wallet_shows_none_and_loads_no_channel_code(tmp_path):
    a_home(tmp_path)
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert (done.stdout, done.stderr) == ("[]\n", "")


def test_a_real_host_answers_with_its_members(home, pocket):
    real = host_of(home.world.seats["coord"].machine)
    real.attach(NODE_KEY, "127.0.0.1:9735", Shelf(), Graph())
    real.note_listening("127.0.0.1:9735", "")
    home.world.run(ms=2_000)
    [listed] = assent.Wallet.open("client", passphrase=SECRET).channels()
    assert (listed.node_id, listed.listens, listed.channels) == (NODE_ID.hex(), "127.0.0.1:9735", ())
    assert [member.name for member in listed.members] == ["node0", "node1", "node2"]
