"""Connects to the chain backends that config.yaml names, or to public Bitcoin nodes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from sqlite3 import DatabaseError

from chain.agreeing import CrossChecked
from chain.connection import Address, parse_peer_address
from chain.connector import Connector
from chain.discovery import PublicPeers
from chain.seeds import SEEDS
from chain.source import SILENT, ChainFault, Reporter, Source
from cluster.errors import ConfigError, StateError
from cluster.io.storage.files import create_private, read_private
from cluster.io.walletdb.backend_config import BackendConfig, CoreBackend, ElectrumBackend, NodeBackend
from taproot import Network

_Connect = Callable[[Path], Source]


def connect_backends(
    headers: Path,
    network_name: str,
    places: Sequence[BackendConfig],
    socks: str = "",
    reporter: Reporter = SILENT,
) -> Source:
    """Connect to the backends, and return one `Source` that cross-checks them. Raise ChainFault if one is down."""
    network, connector = Network(network_name), Connector(socks)
    connects: list[_Connect] = []
    if nodes := nodes_of(
        headers.parent, network, places, connector
    ):  # all P2P nodes form one source, which cross-checks their block filters
        connects.append(partial(_nodes, network, nodes, connector, reporter))
    for backend in places:
        if isinstance(backend, ElectrumBackend):
            connects.append(partial(_electrum, network, backend, connector, reporter))
        elif isinstance(backend, CoreBackend):
            connects.append(partial(_core, network, backend, connector, reporter))
    sources: list[Source] = []
    try:
        for number, connect in enumerate(connects):
            file = _numbered(headers, number)
            create_private(file)
            sources.append(_opened(file, connect))
    except BaseException:
        for source in sources:
            source.close()
        raise
    return sources[0] if len(sources) == 1 else CrossChecked(sources)


def split_backends(headers: Path, places: Sequence[BackendConfig]) -> list[tuple[Path, list[BackendConfig]]]:
    """Return the `headers` and `places` with which each backend is connected alone, without a cross-check."""
    nodes = [it for it in places if isinstance(it, NodeBackend)]
    servers = [it for it in places if it not in nodes]
    files = [_numbered(headers, bool(nodes) + number) for number in range(len(places))]
    if len(nodes) == 1:  # one of several must not write to the filter headers that they have agreed on
        files[-1] = headers
    return [(file, [it]) for file, it in zip(files, (*servers, *nodes), strict=True)] or [(headers, [])]


def _numbered(headers: Path, number: int) -> Path:
    return headers.with_stem(f"{headers.stem}-{number + 1}") if number else headers


def _opened(file: Path, connect: _Connect) -> Source:
    try:
        return connect(file)
    except DatabaseError as error:
        raise StateError(
            f"{file}: {error}; delete the file to download the headers again", code="headers-damaged"
        ) from None


def nodes_of(
    folder: Path, network: Network, places: Sequence[BackendConfig], connector: Connector
) -> Sequence[Address] | PublicPeers:
    """Return the addresses of the configured P2P nodes. If no chain backend is configured, return public peers."""
    if places:
        try:
            return [
                parse_peer_address(backend.where, network)
                for backend in places
                if isinstance(backend, NodeBackend)
            ]
        except ValueError as error:
            raise ConfigError(f"config.yaml, chain: {error}") from None
    if not SEEDS[network]:
        raise ChainFault(
            "no chain backend is set: run `assent regtest`, or `assent chain use tcp://HOST:PORT` if it already runs"
        )
    file = folder / "peers.sqlite3"
    create_private(file)
    return PublicPeers(file, network, connector)


def _nodes(
    network: Network,
    nodes: Sequence[Address] | PublicPeers,
    connector: Connector,
    reporter: Reporter,
    file: Path,
) -> Source:
    from chain.nodes import Nodes

    return Nodes(file, network, nodes, connector, reporter)


def _electrum(
    network: Network, backend: ElectrumBackend, connector: Connector, reporter: Reporter, file: Path
) -> Source:
    from chain.electrum import Electrum
    from chain.wire import TextConnection

    connection = TextConnection(
        backend.host, backend.port, secure=backend.secure, pinned=backend.certificate, connector=connector
    )
    return Electrum(file, network, connection, reporter)


def _core(
    network: Network, backend: CoreBackend, connector: Connector, reporter: Reporter, file: Path
) -> Source:
    from chain.core import Core, Login

    login = Login(cookie=backend.cookie_file)
    if backend.password_file is not None:
        text = read_private(backend.password_file, max_bytes=1024).decode("utf-8", errors="replace")
        user, colon, password = text.strip().partition(":")
        if not colon:
            raise ConfigError(f"{backend.password_file}: the file must contain USER:PASSWORD")
        login = Login(user=user, password=password)
    return Core(file, network, backend.url, login, connector, reporter)
