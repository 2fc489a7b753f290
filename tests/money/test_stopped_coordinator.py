# tier: quick
"""A client whose own device hosts a stopped coordinator."""

import socket
from contextlib import closing
from types import SimpleNamespace

import pytest

from assent._client import coordinator
from cluster.errors import PeerError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import ControlServer


@pytest.fixture
def hosted():
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        yield SimpleNamespace(identity=b"hosted", endpoint=f"tcp://127.0.0.1:{refusing.getsockname()[1]}")


@pytest.fixture
def party(tmp_path, monkeypatch, hosted):
    device = DataDir(tmp_path, "regtest")
    device.create()
    device.config_file.touch()
    device.beside("coordinator").create()
    monkeypatch.setattr(coordinator, "own_identity_beside", lambda _: hosted.identity)
    monkeypatch.setattr(coordinator, "check_member", lambda party: None)
    return SimpleNamespace(
        datadir=device.beside("client"), coordinators=[hosted], config=SimpleNamespace(socks="")
    )


def fails_early(party):
    try:
        coordinator.require_coordinator(party)
    except PeerError as error:
        return error.code == "coordinator-not-running"
    return False


def test_it_fails_early_only_while_the_coordinator_is_stopped(party, tmp_path):
    assert fails_early(party)
    with closing(ControlServer(DataDir(tmp_path / "coordinator", "regtest").control_socket, dict)):
        assert not fails_early(party)


def test_a_client_on_its_own_device_tries_to_connect(party, tmp_path):
    DataDir(tmp_path, "regtest").config_file.unlink()
    assert not fails_early(party)


def test_another_coordinator_counts_unless_it_refuses_connections(party):
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        endpoint = f"tcp://127.0.0.1:{other.getsockname()[1]}"
        party.coordinators.append(SimpleNamespace(identity=b"other", endpoint=endpoint))
        assert fails_early(party)
        party.config.socks = "127.0.0.1:9050"
        assert not fails_early(party), "a probe must not bypass the proxy"
        party.config.socks = ""
        other.listen()
        assert not fails_early(party)
