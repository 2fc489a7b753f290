# tier: quick
"""A client that reaches no coordinator names them all, since the one that it prefers may be lost for good."""

from types import SimpleNamespace

import pytest

from cluster.errors import PeerError
from cluster.process.device_connection import ClientConnection


def test_every_coordinator_is_named():
    entries = {name: SimpleNamespace(name=name, endpoint=f"tcp://{name}:7711") for name in ("relay", "spare")}
    connection = SimpleNamespace(_entries=entries, _driver=SimpleNamespace(run=lambda until: False))
    connection._endpoints, connection._await_dialling = {}, lambda endpoints: None
    connection._clock_s = lambda: 0.0
    with pytest.raises(
        PeerError, match="relay at tcp://relay:7711 and coordinator spare at tcp://spare:7711"
    ):
        ClientConnection.wait(connection, lambda: True, 0)
