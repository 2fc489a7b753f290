"""Checks the address at which a node listens for the other members of its channel wallets."""

from __future__ import annotations

import re
from dataclasses import replace

from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import check_endpoint
from cluster.io.transport.profile import loopback_of
from cluster.process.settings.config import Config

__all__ = ["DEFAULT_PORT", "with_listener"]

DEFAULT_PORT = 7715


def with_listener(datadir: DataDir, config: Config, address: str, bind: str = "") -> Config:
    """Return `config` with `HOST[:PORT]` as the node's public endpoint, or with none if `address` is "".

    Raises:
        UsageError: the data directory is no node's, or nobody could connect to the address.
        ConfigError: an address is malformed.
    """
    if config.role != "node":
        raise UsageError(
            f"{datadir.path} is a {config.role}'s data directory; run this on a member of the channel wallet",
            code="wrong-role",
        )
    endpoint = address and check_endpoint(_with_port(address, str(DEFAULT_PORT)))
    if loopback_of(endpoint) != endpoint:
        raise UsageError(
            f"nobody can connect to {endpoint}; give the name or address by which the other members reach this "
            "machine, and this one with --bind",
            code="invalid-endpoint",
        )
    port = endpoint.rpartition(":")[2]
    bind = bind and check_endpoint(check_endpoint(_with_port(bind, port), listen=True))
    return replace(config, member_listen=endpoint, bind=bind)


def _with_port(address: str, port: str) -> str:
    address = address.removeprefix("tcp://")
    return f"tcp://{address}" if re.search(r":[^\]]*\Z", address) else f"tcp://{address}:{port}"
