"""Connect `assent offline export` and `import` to the coordinators, through this device's node or client."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from assent._client.airgap.relay import Relay
from assent.cli.common.call import Call
from assent.cli.common.client import as_client
from cluster.errors import ConfigError
from cluster.process.settings.config import read_config

__all__ = ["open_relay"]


@contextmanager
def open_relay(call: Call) -> Iterator[Relay]:
    """Yield a connection to the coordinators through this device's node or client. A client must be unlocked."""
    datadir = call.locate()
    role = read_config(datadir).role
    if role == "node":
        yield Relay.through_node(datadir)
    elif role == "client":
        with as_client(call, pays=True) as client:
            yield Relay.through_client(client)
    else:
        raise ConfigError(
            f"{datadir.path}: this is a {role}'s data directory; run this command on a node or client",
            code="wrong-role",
        )
