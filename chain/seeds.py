"""Finds public Bitcoin nodes through the DNS seeds."""

from __future__ import annotations

import ipaddress
import secrets
import socket
from collections.abc import Iterator

from chain.connection import PORTS, Address
from chain.connector import DIRECT, Connector
from taproot import Network

SEEDS = {
    Network.MAINNET: (
        "seed.bitcoin.sprovoost.nl",
        "dnsseed.emzy.de",
        "seed.bitcoin.wiz.biz",
        "seed.mainnet.achownodes.xyz",
    ),
    Network.TESTNET4: ("seed.testnet4.bitcoin.sprovoost.nl", "seed.testnet4.wiz.biz"),
    Network.SIGNET: ("seed.signet.bitcoin.sprovoost.nl", "seed.signet.achownodes.xyz"),
    Network.REGTEST: (),
}
"""The DNS seeds from Bitcoin Core's `kernel/chainparams.cpp`, except three that lack the `x49` service filter."""

_WITH_FILTERS = "x49."
"""The subdomain that asks a DNS seed only for nodes with NODE_NETWORK, NODE_WITNESS and NODE_COMPACT_FILTERS."""

_PER_SEED = 6


def seed_addresses(network: Network, connector: Connector = DIRECT) -> Iterator[Address]:
    """Yield addresses of nodes that serve block filters, querying each DNS seed only when needed.

    Seeds are used in rotation, so that one operator does not choose both of the nodes that check each other.
    """
    seeds = secrets.SystemRandom().sample(SEEDS[network], len(SEEDS[network]))
    answers = [_hosts(_WITH_FILTERS + seed, connector) for seed in seeds]
    for _ in range(_PER_SEED):
        for hosts in answers:
            if (host := next(hosts, None)) is not None:
                yield host, PORTS[network]


def _hosts(name: str, connector: Connector) -> Iterator[str]:
    if connector.proxy_for(name):
        yield from [name] * _PER_SEED  # the proxy resolves it, and connects to one of its nodes
        return
    try:
        answers = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM, flags=socket.AI_ADDRCONFIG)
    except OSError:
        return
    # A seed must not make us connect to a machine in the owner's own network.
    hosts = [
        host for host in {str(address[0]) for *_, address in answers} if ipaddress.ip_address(host).is_global
    ]
    yield from secrets.SystemRandom().sample(hosts, len(hosts))
