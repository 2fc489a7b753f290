"""Bitcoin nodes to begin with, where nobody names one: those that the network's own seeds know."""

from __future__ import annotations

import secrets
import socket
from collections.abc import Sequence
from itertools import zip_longest

from chain.line import PORTS
from taproot import Network

_SEEDS = {
    Network.MAINNET: (
        "seed.bitcoin.sipa.be",
        "seed.bitcoin.sprovoost.nl",
        "dnsseed.emzy.de",
        "seed.bitcoin.wiz.biz",
    ),
    Network.TESTNET4: ("seed.testnet4.bitcoin.sprovoost.nl", "seed.testnet4.wiz.biz"),
    Network.SIGNET: ("seed.signet.bitcoin.sprovoost.nl",),
    Network.REGTEST: (),
}

_WITH_FILTERS = "x49."
"""Before a seed's name: only nodes with the whole chain, witnesses and block filters."""

_TRIED = 8


def found(network: Network) -> Sequence[tuple[str, int]]:
    """Some nodes of this network that serve block filters; none without a resolver.

    The seeds take turns: the operator of one of them must not name both nodes that are to watch each other.
    """
    draw = secrets.SystemRandom()
    seeds = draw.sample(_SEEDS[network], len(_SEEDS[network]))
    turns = zip_longest(*(draw.sample(told, len(told)) for told in (_told(seed, network) for seed in seeds)))
    places = dict.fromkeys(place for turn in turns for place in turn if place is not None)
    return list(places)[:_TRIED]


def _told(seed: str, network: Network) -> list[tuple[str, int]]:
    try:
        answers = socket.getaddrinfo(_WITH_FILTERS + seed, PORTS[network], type=socket.SOCK_STREAM)
    except OSError:
        return []
    return sorted({(str(address[0]), PORTS[network]) for *_, address in answers})
