"""Finds public Bitcoin nodes through the DNS seeds."""

from __future__ import annotations

import ipaddress
import secrets
import socket
from collections.abc import Iterator
from itertools import cycle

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

_SUBDOMAINS = ("x849", "x49")
"""These ask a DNS seed for nodes with NODE_NETWORK, NODE_WITNESS and NODE_COMPACT_FILTERS.

The first also asks for NODE_P2P_V2, which a seed may not know.
"""

_PER_SEED = 6


def seed_addresses(network: Network, connector: Connector = DIRECT) -> Iterator[Address]:
    """Yield addresses of nodes that serve block filters, querying each DNS seed only when needed.

    Seeds are used in rotation, so that one operator does not choose both of the nodes that check each other.
    """
    seeds = secrets.SystemRandom().sample(SEEDS[network], len(SEEDS[network]))
    answers = [_hosts(seed, connector) for seed in seeds]
    for _ in range(_PER_SEED):
        for hosts in answers:
            if (host := next(hosts, None)) is not None:
                yield host, PORTS[network]


def _hosts(seed: str, connector: Connector) -> Iterator[str]:
    names = [f"{subdomain}.{seed}" for subdomain in _SUBDOMAINS]
    if connector.proxy_for(seed):
        yield from cycle(names)  # the proxy resolves a name, and connects to one of its nodes
    else:
        for name in names:
            yield from _resolved(name)


def _resolved(name: str) -> Iterator[str]:
    try:
        answers = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM, flags=socket.AI_ADDRCONFIG)
    except OSError:
        return
    # A seed must not make us connect to a machine in the owner's own network.
    hosts = [
        host for host in {str(address[0]) for *_, address in answers} if ipaddress.ip_address(host).is_global
    ]
    yield from secrets.SystemRandom().sample(hosts, len(hosts))
