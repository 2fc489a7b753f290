"""The settings that a node takes up while it runs: its chain backends, proxy, port for members and state store."""

from __future__ import annotations

import errno
import os
import socket
from dataclasses import replace
from pathlib import Path

from cluster.errors import ConfigError, StateError
from cluster.io.state_store.config import DirectoryLocation, PostgresLocation, StoreLocation, VssLocation
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import listening_at
from cluster.io.walletdb.backend_config import CoreBackend
from cluster.process.settings.config import Config, read_config, write_config
from cluster.protocol.roster.roster import digest

__all__ = ["bind_of", "check_port", "next_config", "settings_digest", "store_digest"]

_SANDBOXED = "if it runs as a system service, run `assent service install --system` again and restart that"


def settings_digest(config: Config) -> bytes:
    """Return the hash of those settings, which the owner's signature covers."""
    return digest(write_config(_with_live(Config(config.role, config.name, config.network), config)))


def store_digest(config: Config) -> bytes:
    """Return the hash with which the owner approves the state store alone."""
    return digest(
        b"store" + write_config(Config("node", config.name, config.network, state_store=config.state_store))
    )


def next_config(datadir: DataDir, running: Config, approved: bytes) -> Config:
    """Return `running` with those settings from config.yaml, if their hash is `approved`.

    Call it in the node's process, whose sandbox may forbid what the owner's command was able to test.
    """
    saved = read_config(datadir)
    if store_digest(saved) == approved:
        _check_store_files(saved.state_store)
        return replace(running, state_store=saved.state_store)
    config = _with_live(running, saved)
    if settings_digest(config) != approved:
        raise StateError(
            f"{datadir.config_file} has changed meanwhile; check it, and run this command again",
            code="command-not-applicable",
        )
    for backend in config.chain:
        file = (backend.cookie_file or backend.password_file) if isinstance(backend, CoreBackend) else None
        if file and backend not in running.chain and not os.access(file, os.R_OK):
            raise StateError(f"the running node cannot read {file}; {_SANDBOXED}", code="restart-needed")
    check_port(bind_of(config), bind_of(running))
    return config


def bind_of(config: Config) -> str:
    """Return the local address at which a node listens for other members, or ""."""
    return config.member_listen and (config.bind or listening_at(config.member_listen))


def check_port(bind: str, own: str) -> None:
    """Raise ClusterError unless this process could listen at `bind`. The node itself may be listening at `own`."""
    if bind in {"", own}:
        return
    host, _, port = bind.removeprefix("tcp://").rpartition(":")
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host.strip("[]"), int(port)))
    except OSError as error:
        if error.errno == errno.EADDRINUSE and own.endswith(f":{port}"):
            return
        if error.errno == errno.EPERM:
            raise StateError(
                f"the running node may not listen at port {port}; {_SANDBOXED}", code="restart-needed"
            ) from None
        advice = (
            f"give this machine's address, or behind a router run `assent channel listen HOST --bind 0.0.0.0:{port}`"
            if error.errno == errno.EADDRNOTAVAIL
            else "give another port, as HOST:PORT"
        )
        reason = (error.strerror or "").lower()
        raise ConfigError(
            f"cannot listen at {host}:{port} ({reason}); {advice}", code="cannot-listen"
        ) from None


def _check_store_files(location: StoreLocation | None) -> None:
    needed: dict[Path | None, int] = {}
    match location:
        case DirectoryLocation():
            needed = {location.path: os.W_OK}
        case VssLocation():
            needed = {location.token_file: os.R_OK, location.ca_file: os.R_OK}
        case PostgresLocation():
            needed = dict.fromkeys(location.parsed().files.values(), os.R_OK)
    for path, mode in needed.items():
        if path is not None and not os.access(path, mode):
            raise StateError(f"the running node cannot use {path}; {_SANDBOXED}", code="restart-needed")


def _with_live(config: Config, new: Config) -> Config:
    return replace(config, chain=new.chain, socks=new.socks, member_listen=new.member_listen, bind=new.bind)
