"""Chain backends behind a SOCKS5 proxy on loopback. No name is looked up."""

import socket
from contextlib import closing
from pathlib import Path

import pytest
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from worlds.paper_peer import PaperPeer, a_chain
from worlds.ports import free_port
from worlds.socks import proxy

from chain.announced import Announcements
from chain.connector import TOR, Connector
from chain.seeds import SEEDS
from chain.source import ChainFault
from cluster.io.walletdb.backend_config import CoreBackend, ElectrumBackend, NodeBackend
from cluster.io.walletdb.backends import connect_backends
from taproot import Network

NAME = "a" * 56 + ".onion"
SCRIPT = b"\x51\x20" + b"\x09" * 32


@pytest.fixture(autouse=True)
def no_names_are_resolved(monkeypatch):
    real, names = socket.getaddrinfo, []

    def resolver(host, *more, **named):
        if host == "127.0.0.1":
            return real(host, *more, **named)
        names.append(host)
        raise socket.gaierror(-2, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", resolver)
    monkeypatch.setattr(socket, "gethostbyname", resolver)
    yield
    assert names == []


def backends(host, folder: Path):
    (folder / "cookie").write_text("__cookie__:secret")
    return {
        "node": NodeBackend(host),
        "electrum": ElectrumBackend(host, 50001, secure=False),
        "core": CoreBackend(f"http://{host}:8332", folder / "cookie"),
    }


@pytest.mark.parametrize("host", [NAME, NAME.upper(), f"{NAME}."], ids=["plain", "capitals", "dot"])
@pytest.mark.parametrize("kind", ["node", "electrum", "core"])
def test_without_tor_an_onion_name_fails_and_goes_to_no_resolver(kind, host, tmp_path, monkeypatch):
    monkeypatch.setattr("chain.connector.TOR", f"127.0.0.1:{free_port()}")
    with pytest.raises(ChainFault, match="start Tor"):
        connect_backends(tmp_path / "headers", "regtest", [backends(host, tmp_path)[kind]])


@pytest.mark.parametrize("host", [NAME, "node.example"])
@pytest.mark.parametrize("kind", ["node", "electrum", "core"])
def test_every_kind_of_backend_uses_the_socks_setting(kind, host, tmp_path):
    with proxy({}) as tor, pytest.raises(ChainFault, match="SOCKS proxy"):
        connect_backends(tmp_path / "headers", "regtest", [backends(host, tmp_path)[kind]], tor.where)
    assert [asked.rpartition(":")[0] for asked in tor.asked] == [host]


def test_sync_broadcast_and_announcements_go_through_the_proxy(tmp_path):
    tx = Tx(2, 0, [TxIn(OutPoint(b"\x01" * 32, 0))], [TxOut(1_000, SCRIPT)])
    with PaperPeer(a_chain([SCRIPT])) as peer, proxy({NAME: peer.place[1]}) as tor:
        with closing(
            connect_backends(tmp_path / "headers", "regtest", [NodeBackend(NAME)], tor.where)
        ) as source:
            assert source.follow().height == 1
            source.sender(is_urgent=False).send(tx.serialize(include_witness=True))
        Announcements(Network.REGTEST, [(NAME, 18444)], Connector(tor.where)).close()
    assert tor.asked == [f"{NAME}:18444"] * 3


def test_public_nodes_are_found_through_the_proxy(tmp_path):
    with proxy({}) as tor, pytest.raises(ChainFault, match="too few public"):
        connect_backends(tmp_path / "headers", "signet", [], tor.where)
    assert sorted(set(tor.asked)) == [
        "x49.seed.signet.achownodes.xyz:38333",
        "x49.seed.signet.bitcoin.sprovoost.nl:38333",
        "x849.seed.signet.achownodes.xyz:38333",
        "x849.seed.signet.bitcoin.sprovoost.nl:38333",
    ]


@pytest.mark.parametrize(
    "host", ["127.0.0.1", "::1", "localhost", "192.168.1.5", "100.64.0.7", "umbrel.local", "nas"]
)
def test_the_local_network_is_reached_directly(host):
    assert Connector("127.0.0.1:9").proxy_for(host) == ""


def test_without_the_setting_only_onion_names_need_tor():
    assert [Connector().proxy_for(host) for host in (NAME, f"{NAME[:-6]}\uff0eonion", "node.example")] == [
        TOR,
        TOR,
        "",
    ]


def test_a_seed_behind_the_proxy_is_tried_again_after_a_dead_node(tmp_path, monkeypatch):
    monkeypatch.setitem(SEEDS, Network.REGTEST, ("one.example", "other.example"))

    class DeadAtFirst(dict):
        def __contains__(self, name):
            return name.startswith("x49.") and tor.asked.count(f"{name}:18444") > 1

    with PaperPeer(a_chain([SCRIPT])) as peer:
        leads = DeadAtFirst({f"x49.{seed}": peer.place[1] for seed in SEEDS[Network.REGTEST]})
        with (
            proxy(leads) as tor,
            closing(connect_backends(tmp_path / "headers", "regtest", [], tor.where)) as source,
        ):
            assert source.follow().height == 1
