# tier: quick
"""The server of a Lightning address returns another amount, or leads the client into its own network."""

import pytest
from worlds.lnurl_server import WELL_KNOWN
from worlds.pairings import raises_code
from worlds.socks import proxy
from worlds.stub_internet import DOMAIN, PUBLIC, mainnet_invoice, stub_internet

from assent._client.lightning import lnurl_fetching, public_hosts
from cluster.errors import PeerError
from taproot import Network

PRIVATE = (
    *("127.0.0.1", "0.0.0.0", "10.0.0.7", "172.16.0.7", "192.168.7.7", "169.254.7.7", "100.64.0.7"),
    *("192.0.0.77", "224.0.0.7", "255.255.255.255", "::", "::1", "fe80::7", "fec0::7", "fd77::7", "ff0e::7"),
    *("::ffff:10.0.0.7", "::ffff:100.64.0.7", "::10.0.0.7", "64:ff9b::10.0.0.7", "64:ff9b:1::7"),
    *("2002:a00:7::", "2001::7"),
)


@pytest.fixture
def net(monkeypatch, tmp_path):
    with stub_internet(monkeypatch, tmp_path) as stub:
        yield stub


def lead(net, step, url):
    if step == "callback":
        net.server.terms["callback"] = url
    else:
        net.server.replies[step] = 302, {"Location": url}, b""


@pytest.mark.parametrize("msat", [0, 20_000, 22_000])
def test_an_invoice_for_another_amount_is_refused(net, msat):
    net.server.make_invoice = lambda _: mainnet_invoice(msat)
    with raises_code(PeerError, "no-invoice"):
        net.fetch(21_000)


def test_without_that_check_the_server_sets_the_amount(net, monkeypatch):
    monkeypatch.setattr(lnurl_fetching, "_check_amount", lambda *_: None)
    net.server.make_invoice = lambda _: mainnet_invoice(22_000)
    assert net.fetch(21_000).amount_msat == 22_000


@pytest.mark.parametrize("step", [WELL_KNOWN, "callback", "/callback"])
@pytest.mark.parametrize("has_guard", [True, False])
def test_no_redirect_or_callback_reaches_a_private_address(net, monkeypatch, step, has_guard):
    if not has_guard:
        monkeypatch.setattr(public_hosts, "_check", lambda *_: None)
    net.names["inner.example"] = ["10.0.0.7"]
    lead(net, step, "https://inner.example/")
    with raises_code(PeerError, "private-address" if has_guard else "no-invoice"):
        net.fetch()
    assert ("10.0.0.7" in net.dialled) != has_guard


def test_every_kind_of_private_address_is_refused_written_out_or_among_public_ones(net):
    for address in PRIVATE:
        net.names[DOMAIN] = [PUBLIC, address]
        for host in (DOMAIN, f"[{address}]" if ":" in address else address):
            with raises_code(PeerError, "private-address"):
                net.fetch(text=f"lnurlp://{host}/pay")
    assert not net.dialled


def test_a_name_that_changes_after_its_check_gains_nothing(net):
    net.names[DOMAIN] = iter([[PUBLIC], ["10.0.0.7"]]).__next__
    with raises_code(PeerError, "private-address"):
        net.fetch()
    assert (net.dialled, net.server.asked) == ([PUBLIC], [WELL_KNOWN])


@pytest.mark.parametrize("network", Network)
def test_only_regtest_may_use_loopback_and_nothing_else_that_is_private(net, network):
    net.names[DOMAIN] = ["10.0.0.7"]
    with raises_code(PeerError, "private-address"):
        net.fetch(network=network)
    with raises_code(PeerError, "no-invoice" if network is Network.REGTEST else "private-address"):
        net.fetch(text=net.server.address, network=network)
    assert bool(net.dialled) == (network is Network.REGTEST)


def test_a_local_name_goes_neither_to_the_proxy_nor_around_it(net):
    with proxy({DOMAIN: net.server.server_port}) as tor:
        net.allow(tor.listening.getsockname()[1], net.server.server_port)
        for host in ("localhost", "router", "nas.lan.", "10.7", "0xa.0x7", "167772167", "10.0.0.7."):
            lead(net, "callback", f"https://{host}/")
            with raises_code(PeerError, "private-address"):
                net.fetch(socks=tor.where)
    assert (set(tor.asked), net.looked_up) == ({f"{DOMAIN}:443"}, [])
