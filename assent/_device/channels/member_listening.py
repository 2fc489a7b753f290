"""Sets the address at which a node listens for the other members of its channel wallets."""

from __future__ import annotations

import re
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import check_endpoint, listening_at
from cluster.io.transport.profile import loopback_of
from cluster.process.config import read_config
from cluster.process.config_edit import store_member_listen

__all__ = ["DEFAULT_PORT", "MemberListening", "set_member_listening"]

DEFAULT_PORT = 7715


@dataclass(frozen=True, slots=True)
class MemberListening:
    """What config.yaml now says. `endpoint` and `bind` are "" for a node that does not listen."""

    endpoint: str
    bind: str
    has_backend: bool


def set_member_listening(datadir: DataDir, address: str, bind: str = "") -> MemberListening:
    """Store `HOST[:PORT]` as the node's public endpoint, or remove it if `address` is "". It applies after a restart.

    Raises:
        UsageError: the data directory is no node's, or nobody could connect to the address.
        ConfigError: an address is malformed.
    """
    config = read_config(datadir)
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
    store_member_listen(datadir, endpoint, bind)
    return MemberListening(endpoint, bind or listening_at(endpoint), bool(config.chain))


def _with_port(address: str, port: str) -> str:
    address = address.removeprefix("tcp://")
    return f"tcp://{address}" if re.search(r":[^\]]*\Z", address) else f"tcp://{address}:{port}"
