# tier: quick
"""A coordinator that runs out of sight of its old control socket: on another machine, or in another container."""

import socket
from types import SimpleNamespace

import pytest

from assent._client import coordinator
from cluster.errors import PeerError
from cluster.io.storage.datadir import DataDir


@pytest.fixture
def listener():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


@pytest.fixture
def party(tmp_path, monkeypatch, listener):
    device = DataDir(tmp_path, "regtest")
    device.create()
    device.config_file.touch()
    device.beside("coordinator").create()
    entry = SimpleNamespace(identity=b"hosted", endpoint=f"tcp://127.0.0.1:{listener.getsockname()[1]}")
    monkeypatch.setattr(coordinator, "own_identity_beside", lambda _: entry.identity)
    monkeypatch.setattr(coordinator, "check_member", lambda party: None)
    return SimpleNamespace(
        datadir=device.beside("client"), coordinators=[entry], config=SimpleNamespace(socks="")
    )


def test_it_counts_as_running_while_its_endpoint_accepts_connections(party, listener):
    with pytest.raises(PeerError) as raised:
        coordinator.require_coordinator(party)
    assert raised.value.code == "coordinator-not-running"
    listener.listen()
    coordinator.require_coordinator(party)


def test_behind_a_proxy_it_is_tried_without_a_probe(party):
    party.config.socks = "127.0.0.1:9050"
    coordinator.require_coordinator(party)
