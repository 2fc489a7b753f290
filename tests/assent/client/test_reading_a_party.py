"""A command and a node both get their turn when the node starts or stops just as the command reads its members."""

from __future__ import annotations

import shutil
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial

import pytest
from worlds.codes import has_code
from worlds.renewing import RenewingWorld

from assent._client.members.roster_stores import known_members, known_roster_store
from assent._device.directory.locating import RETIRED
from assent._device.renewal.renewal import delete_retired
from cluster.admin.members.member_views import members_shown
from cluster.errors import ClusterError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.process import party as parties
from cluster.process.control_socket import ControlServer
from cluster.process.party import opened
from cluster.process.unix_sockets import at_path, listen


@pytest.fixture(scope="module")
def world() -> RenewingWorld:
    return RenewingWorld()


@pytest.fixture
def node(world, tmp_path) -> DataDir:
    return world.write_device(tmp_path / "device")


@contextmanager
def after_a_failed_lock(*acts: Callable[[], object]) -> Iterator[None]:
    """Call the next of `acts` each time that somebody pauses, having found a data directory locked."""
    left = list(acts)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("time.sleep", lambda seconds: left and left.pop(0)())
        yield
    assert not left


@contextmanager
def in_thread(act: Callable[[], None]) -> Iterator[None]:
    thread = threading.Thread(target=act, daemon=True)
    thread.start()
    yield
    thread.join()


@pytest.mark.parametrize("role", ["node", "coordinator"])
def test_a_process_starts_once_a_command_has_read_its_records(node, role):
    place = node if role == "node" else node.beside(role)
    with after_a_failed_lock(place.lock().release), opened(place, role) as party:
        assert party.need_roster().epoch == 1


def test_whoever_waits_while_the_directory_is_exchanged_opens_the_new_one(world, node, tmp_path):
    successor = world.write_device(tmp_path / "successor")
    successor.config_file.write_text(f"{successor.config_file.read_text()}allow_mainnet: true\n")
    renames = partial(node.path.rename, tmp_path / "old"), partial(successor.path.rename, node.path)
    with node.lock(), after_a_failed_lock(*renames), opened(node) as party:
        assert party.config.allow_mainnet


def test_a_second_process_is_refused_at_once(node, monkeypatch):
    monkeypatch.setattr("time.sleep", lambda seconds: pytest.fail("it waited"))
    is_refused = pytest.raises(StateError, check=has_code("datadir-in-use"))
    with node.lock(), closing(ControlServer(node.control_socket, dict)), is_refused, opened(node):
        pass


def test_a_lock_that_stays_is_reported(node, monkeypatch):
    monkeypatch.setattr(parties, "UNSERVED_LOCK_TIMEOUT_S", 0.1)
    with node.lock(), pytest.raises(StateError, check=has_code("datadir-in-use")):
        known_roster_store(node)


@pytest.mark.parametrize("read", [known_roster_store, known_members])
def test_the_records_answer_for_a_node_that_stops_before_it_replies(node, read):
    lock, listener = node.lock(), listen(node.control_socket, 8)
    listener.setblocking(True)

    def stop_at_the_request():
        while True:
            with listener.accept()[0] as connection:
                if connection.recv(1, socket.MSG_PEEK):
                    listener.close()
                    return

    with in_thread(stop_at_the_request), after_a_failed_lock(lock.release):
        assert read(node).me


def test_a_node_that_was_starting_answers_itself(world, node):
    shown, servers = members_shown(world.roster_store("node1")), []

    def answer():
        while not is_read.is_set():
            for server in servers:
                server.service()

    def serve():
        servers.append(ControlServer(node.control_socket, lambda request: shown))

    is_read = threading.Event()
    with node.lock(), in_thread(answer), after_a_failed_lock(serve):
        try:
            assert known_members(node).me == "node1"
        finally:
            is_read.set()
    servers[0].close()


def test_a_node_that_never_replies_is_asked_three_times(node):
    listener = listen(node.control_socket, 8)
    listener.setblocking(True)
    is_over, requests = threading.Event(), []

    def hang_up():
        while not is_over.is_set():
            with listener.accept()[0] as connection:
                requests.extend(connection.recv(1))

    with closing(listener), in_thread(hang_up), socket.socket(socket.AF_UNIX) as last:
        with pytest.raises(ClusterError, check=has_code("control-connection-lost")):
            known_members(node)
        is_over.set()
        at_path(node.control_socket, last.connect)
        last.close()
    assert len(requests) == 3


@pytest.mark.parametrize("other_deletes", [False, True])
def test_the_old_node_is_deleted_once_another_command_has_released_it(world, node, other_deletes):
    retired = world.write_device(node.beside(RETIRED).root)
    lock = retired.lock()

    def finish():
        if other_deletes:
            shutil.rmtree(retired.path)
        lock.release()

    with after_a_failed_lock(finish):
        delete_retired(node)
    assert not retired.path.exists()
