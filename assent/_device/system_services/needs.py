"""Work out what a service must run, and which files and ports its sandbox must allow."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

from msgspec import Struct

from assent._client.channels.peers import LIGHTNING_PORT
from assent._client.settings.service_config import ServiceConfig, read_service_config
from assent._device.channels.member_listening import DEFAULT_PORT
from assent._device.notifications.settings import NotifyingDevice, destinations_of
from assent._device.processes.processes import parties_of
from assent._device.processes.program import program
from assent._device.renewal.retiring import is_renewing
from cluster.io.state_store.config import DirectoryLocation, PostgresLocation, VssLocation
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import CoreBackend
from cluster.process.party import read_own_part
from cluster.process.settings.config import Config, read_config

__all__ = ["Needs", "device_needs", "metrics_needs"]

_KINDS = {
    "device": ("run",),
    "node": ("run",),
    "coordinator": ("coordinator", "run"),
    "client": ("service", "run"),
}


class Needs(Struct, frozen=True, kw_only=True):
    """What one service runs and uses.

    Attributes:
        kind: `device`, `node`, `coordinator`, `client` or `metrics`.
        command: the command line, without a passphrase option.
        writable: the directories that it changes.
        readable: the installation, and the files that its settings name.
        ports: the TCP ports at which it listens.
    """

    kind: str
    description: str
    command: tuple[str, ...]
    writable: tuple[Path, ...]
    readable: tuple[Path, ...]
    ports: tuple[int, ...]


def device_needs(datadir: DataDir) -> Needs:
    """Return the needs of the processes that `datadir` holds. Raise ClusterError if their settings are invalid."""
    parties = parties_of(datadir)
    kind = "device" if len(parties) > 1 or is_renewing(datadir) else next(iter(parties))
    configs = {party: read_config(party) for party in parties.values()}
    service = read_service_config(parties["client"]) if "client" in parties else ServiceConfig()
    files = [*_service_files(service), *(file for config in configs.values() for file in _files(config))]
    if kind != "coordinator":
        entries = (destination.entry for destination in destinations_of(NotifyingDevice.of(datadir)).usable)
        files += (Path(entry.command[0]) for entry in entries if entry.command)
    ports = [port for party, config in configs.items() for port in _ports(party, config)]
    return Needs(
        kind=kind,
        description=f"Assent {'wallet service' if kind == 'client' else kind} {_member(datadir)}",
        command=_command(datadir, *_KINDS[kind]),
        writable=(datadir.root, *(folder for config in configs.values() for folder in _outputs(config))),
        readable=(*_installation(), *files),
        ports=(*ports, *(part.port for part in (service.http, service.public) if part)),
    )


def metrics_needs(datadir: DataDir, port: int) -> Needs:
    """Return the needs of `assent metrics` for `datadir`, listening on loopback."""
    return Needs(
        kind="metrics",
        description=f"Assent metrics of {_member(datadir)}",
        command=_command(datadir, "metrics", "--listen", f"127.0.0.1:{port}"),
        writable=(datadir.root,),  # SQLite's readers create and lock files too
        readable=_installation(),
        ports=(port,),
    )


def _member(datadir: DataDir) -> str:
    return f"{read_config(datadir).name} on {datadir.network}"


def _command(datadir: DataDir, *words: str) -> tuple[str, ...]:
    return (*program(), *words, "--datadir", str(datadir.root), "--network", datadir.network)


def _installation() -> tuple[Path, ...]:
    """Return the directories of the environment, of its interpreter and of Assent's packages."""
    return Path(sys.prefix), Path(sys.base_prefix), Path(__file__).parents[3]


def _outputs(config: Config) -> Iterator[Path]:
    if config.anchor:
        yield Path(config.anchor).parent
    if isinstance(config.state_store, DirectoryLocation):
        yield config.state_store.path


def _files(config: Config) -> Iterator[Path]:
    for backend in config.chain:
        if isinstance(backend, CoreBackend):
            yield from _folders(backend.cookie_file)
            yield from filter(None, [backend.password_file])
    if isinstance(config.state_store, VssLocation):
        yield from _folders(config.state_store.token_file, config.state_store.ca_file)
    if isinstance(config.state_store, PostgresLocation):
        yield from _postgres_files(config.state_store)
    if config.door:
        yield from _folders(config.door.certificate, config.door.key)
    yield from (Path(word) for word in config.tell[:1] if word.startswith("/"))


def _postgres_files(location: PostgresLocation) -> Iterator[Path]:
    url = location.parsed()
    yield Path.home() / ".postgresql"  # libpq's default place for certificates
    yield from (Path(host) for host in url.hosts if host.startswith("/"))
    for file in (*url.files.values(), *url.secret_files):
        yield from (file if folder == Path.home() else folder for folder in _folders(file))


def _service_files(service: ServiceConfig) -> Iterator[Path]:
    if service.http:
        yield from _folders(service.http.certificate, service.http.key)


def _folders(*files: Path | None) -> Iterator[Path]:
    """Yield the directories of files that get replaced: a mount of the file itself would keep the old one."""
    for file in filter(None, files):
        yield from (file.parent, file.resolve().parent)


def _ports(party: DataDir, config: Config) -> Iterator[int]:
    endpoint = read_own_part(party, config).endpoint if config.role == "coordinator" else config.member_listen
    bind = endpoint and (config.bind or endpoint)
    if config.role == "coordinator" and not config.lightning_listen:
        yield LIGHTNING_PORT  # a client can ask it to accept channels while it runs
    if config.role == "node" and config.anchor and not endpoint:
        yield DEFAULT_PORT  # it can become a member of a channel wallet while it runs
    for address in (bind, *(config.door.listeners if config.door else ()), config.lightning_listen):
        if (port := address.rpartition(":")[2]).isdigit():
            yield int(port)
