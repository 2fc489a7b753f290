"""The line to the chain that the owner chose, or the one that everybody has."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from sqlite3 import DatabaseError

from chain.agreeing import Agreeing
from chain.line import place_of
from chain.nodes import Nodes
from chain.seeds import found
from chain.source import ChainFault, Source
from cluster.errors import ConfigError, StateError
from cluster.holdings.places import ChainPlace, CorePlace, ElectrumPlace, NodePlace
from cluster.storage.files import create_private, read_private
from taproot import Network


def reach(headers: Path, network_name: str, places: Sequence[ChainPlace]) -> Source:
    """Dial the sources that config.yaml names under `chain`, or some Bitcoin nodes that the network's seeds know.

    Several must agree with each other. ChainFault where one of them cannot be reached.
    """
    network = Network(network_name)
    dials = _dials(network, places)
    made: list[Source] = []
    try:
        for number, dial in enumerate(dials):
            file = headers.with_stem(f"{headers.stem}-{number + 1}") if number else headers
            create_private(file)
            made.append(_opened(file, dial))
    except BaseException:
        for one in made:
            one.close()
        raise
    return made[0] if len(made) == 1 else Agreeing(made)


def _opened(file: Path, dial: Callable[[Path], Source]) -> Source:
    try:
        return dial(file)
    except DatabaseError as error:
        raise StateError(f"{file}: {error}; delete it, and it is fetched again") from None


def nodes_of(network: Network, places: Sequence[ChainPlace]) -> Sequence[tuple[str, int]]:
    """The Bitcoin nodes among these; where nothing is named, some that the network's seeds know."""
    named = [one.where for one in places if isinstance(one, NodePlace)]
    try:
        nodes = [place_of(one, network) for one in named] if places else found(network)
    except ValueError as error:
        raise ConfigError(f"config.yaml, chain: {error}") from None
    if not places and not nodes:
        raise ChainFault("name a Bitcoin node in config.yaml: `chain: HOST:PORT`")
    return nodes


def _dials(network: Network, places: Sequence[ChainPlace]) -> list[Callable[[Path], Source]]:
    """How to reach each; the nodes among them are one source, as they compare their filters."""
    nodes = nodes_of(network, places)
    dials: list[Callable[[Path], Source]] = []
    if nodes:
        dials.append(lambda file: Nodes(file, network, nodes))
    dials += [_server(network, one) for one in places if not isinstance(one, NodePlace)]
    return dials


def _server(network: Network, place: ElectrumPlace | CorePlace) -> Callable[[Path], Source]:
    if isinstance(place, CorePlace):
        return lambda file: _core(file, network, place)
    return lambda file: _electrum(file, network, place)


def _electrum(file: Path, network: Network, place: ElectrumPlace) -> Source:
    from chain.electrum import Electrum
    from chain.wire import TextLine

    line = TextLine(place.host, place.port, secure=place.secure, pinned=place.certificate)
    return Electrum(file, network, line)


def _core(file: Path, network: Network, place: CorePlace) -> Source:
    from chain.core import Core, Login

    if place.password_file is None:
        return Core(file, network, place.url, Login(cookie=place.cookie_file))
    text = read_private(place.password_file, max_bytes=1024).decode("utf-8", errors="replace")
    user, colon, password = text.strip().partition(":")
    if not colon:
        raise ConfigError(f"{place.password_file}: write USER:PASSWORD into it")
    return Core(file, network, place.url, Login(user=user, password=password))
