"""DNS seeds, with a fake resolver and no connections."""

import socket
from itertools import islice

import pytest

from chain.connector import Connector
from chain.discovery import same_netgroup
from chain.seeds import SEEDS, seed_addresses
from taproot import Network


@pytest.fixture
def asked(monkeypatch):
    """Fake the resolver: the first seed is down, and each other returns forty nodes and one LAN address."""
    names = []

    def resolver(name, port, **more):
        names.append(name)
        if name.partition(".")[2] == names[0].partition(".")[2]:
            raise socket.gaierror
        hosts = ["192.168.1.1", *(f"{len(names)}.0.0.{number}" for number in range(1, 41))]
        return [(0, 0, 0, "", (host, 0)) for host in hosts]

    monkeypatch.setattr("chain.seeds.socket.getaddrinfo", resolver)
    return names


def test_the_first_nodes_come_from_different_seeds(asked):
    places = list(seed_addresses(Network.MAINNET))
    assert len({host.partition(".")[0] for host, _ in places[:3]}) == 3
    assert {port for _, port in places} == {8333}
    assert asked.pop(1) == asked[0].replace("x849", "x49"), (
        "only a seed without an answer is asked for v1 too"
    )
    assert sorted(asked) == sorted(f"x849.{seed}" for seed in SEEDS[Network.MAINNET])
    assert list(seed_addresses(Network.REGTEST)) == []


def test_a_seed_is_asked_only_when_it_is_needed(asked):
    list(islice(seed_addresses(Network.MAINNET), 2))
    assert len(asked) == 4


def test_a_seed_cannot_point_into_the_local_network(asked, monkeypatch):
    monkeypatch.setattr("chain.seeds._PER_SEED", 100)
    hosts = {host for host, _ in seed_addresses(Network.SIGNET)}
    assert len(hosts) == 80
    assert "192.168.1.1" not in hosts


def test_with_a_proxy_no_seed_reaches_the_resolver(asked):
    places = set(seed_addresses(Network.SIGNET, Connector("127.0.0.1:9")))
    assert places == {(f"{bits}.{seed}", 38333) for bits in ("x849", "x49") for seed in SEEDS[Network.SIGNET]}
    assert asked == []


@pytest.mark.parametrize(
    ("host", "other", "same"),
    [
        ("5.6.7.8", "5.6.9.9", True),
        ("5.6.7.8", "5.7.7.8", False),
        ("2a01:4f8::1", "2a01:4f8:1::2", True),
        ("a", "a", False),
    ],
)
def test_neighbours_are_not_two_independent_peers(host, other, same):
    assert same_netgroup(host, other) is same
