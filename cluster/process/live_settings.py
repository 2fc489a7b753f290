"""The settings that a node takes up while it runs: its chain backends, its proxy and its port for other members."""

from __future__ import annotations

import errno
import os
import socket
from dataclasses import replace

from cluster.errors import ConfigError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import listening_at
from cluster.io.walletdb.backend_config import CoreBackend
from cluster.process.config import Config, read_config, write_config
from cluster.protocol.roster.roster import digest

__all__ = ["bind_of", "check_port", "next_config", "settings_digest"]

_SANDBOXED = "if it runs as a system service, run `assent service install --system` again and restart that"


def settings_digest(config: Config) -> bytes:
    """Return the hash of those settings, which the owner's signature covers."""
    return digest(write_config(_with_live(Config(config.role, config.name, config.network), config)))


def next_config(datadir: DataDir, running: Config, approved: bytes) -> Config:
    """Return `running` with those settings from config.yaml, if their hash is `approved`.

    Call it in the node's process, whose sandbox may forbid what the owner's command was able to test.
    """
    config = _with_live(running, read_config(datadir))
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


def _with_live(config: Config, new: Config) -> Config:
    return replace(config, chain=new.chain, socks=new.socks, member_listen=new.member_listen, bind=new.bind)
