"""Which of a peer's own addresses the host would call. The dialer is a stub, so nothing is called."""

from ipaddress import ip_address
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st
from worlds.bolt_peers import key_of, samples

from chain.connector import Connector
from cluster.features.channels.process import peer_links
from lightning.gossip.verifying import is_signed_by
from lightning.peer_addresses import MAX_ADDRESSES, Announced, callable_addresses, read_addresses
from lightning.wire.messages import decode_message

PORT, PROXY = (9735).to_bytes(2), "127.0.0.1:1"
ONION, PUBLIC = "a" * 56 + ".onion:9735", "93.184.216.34:9735"
BOTH = b"\x01" + bytes([93, 184, 216, 34]) + PORT + b"\x04" + bytes(35) + PORT


@pytest.fixture(autouse=True)
def _stub_dialer(monkeypatch):
    monkeypatch.setattr(peer_links, "Dialer", Mock())


def chosen(data, named="", socks="", is_direct=True, network="mainnet"):
    links = peer_links.PeerLinks(network, key_of("host"), socks, Mock())
    links.want({b"peer": named} if named else {}, {b"peer": Announced(read_addresses(data), 1, is_direct)})
    return links._dialer.want.call_args.args[0][b"peer"]


@pytest.mark.parametrize(
    "host",
    [
        *("127.0.0.1", "0.0.0.0", "10.1.2.3", "192.168.1.1", "100.64.0.1", "169.254.1.1", "224.0.0.1"),
        *("::1", "fe80::1", "fd00::1", "ff0e::1", "::ffff:10.0.0.1", "64:ff9b::a00:1", "2002:a00:1::1"),
    ],
)
def test_a_local_address_is_called_only_on_regtest(host):
    address = ip_address(host)
    data = bytes([1 if address.version == 4 else 2]) + address.packed + PORT
    assert chosen(data) == chosen(data, socks=PROXY) == chosen(data, network="signet") == ()
    assert len(chosen(data, network="regtest")) == 1


def test_the_owners_address_comes_first_and_no_dns_name_is_taken():
    assert chosen(BOTH + b"\x05\x09localhost" + PORT, "10.0.0.2:1") == ("10.0.0.2:1", PUBLIC, ONION)


def test_a_peer_that_knows_us_only_through_tor_is_called_only_through_tor():
    assert chosen(BOTH, is_direct=False) == chosen(BOTH, ONION) == (ONION,)
    proxied = chosen(BOTH, socks=PROXY, is_direct=False)
    assert [Connector(PROXY).proxy_for(address.rpartition(":")[0]) for address in proxied] == [PROXY] * 2


@pytest.mark.parametrize(
    ("source", "socks", "is_direct"),
    [
        ("93.184.216.34", "", True),
        ("93.184.216.34", PROXY, False),
        ("127.0.0.1", "", False),
        ("10.0.0.9", "", False),
    ],
)
def test_a_connection_that_may_come_through_tor_does_not_count_as_direct(source, socks, is_direct):
    links = peer_links.PeerLinks("mainnet", key_of("host"), socks, Mock())
    assert links._is_direct(Mock(socket=Mock(getpeername=lambda: (source, 1)))) == is_direct


def test_the_signature_of_lnds_announcement_verifies():
    said = decode_message(samples()["lnd 257"])
    assert is_signed_by(said.node, said)


@given(st.lists(st.tuples(st.integers(0, 6), st.binary(max_size=40))))
def test_any_bytes_give_a_few_addresses_at_most(items):
    addresses = read_addresses(b"".join(bytes([kind]) + rest for kind, rest in items))
    assert len(callable_addresses(Announced(addresses), "mainnet", may_use_ip=True)) <= MAX_ADDRESSES
