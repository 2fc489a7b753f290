# tier: quick
"""`assent stop` reports what really happened, also to processes that hang or are killed."""

import errno
import os
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack, closing
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.waiting import eventually

from assent._device.processes import children, processes, supervisor
from assent._device.processes.processes import stop_device, supervisor_socket
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.unix_sockets import listen

LISTENER = """
import pathlib, signal, sys
from cluster.process.unix_sockets import listen
signal.signal(signal.SIGTERM, signal.{handler})
listener = listen(pathlib.Path(sys.argv[1]), 1)
print(flush=True)
signal.pause()
"""


@pytest.fixture
def home(tmp_path, monkeypatch):
    (home := DataDir(tmp_path, "regtest")).create()
    monkeypatch.setattr(processes, "parties_of", lambda datadir: {"node": datadir})
    return home


@pytest.fixture
def listening():
    """Start a process that listens at a socket, accepts nothing, and never removes the socket."""

    def start(socket, handler):
        program = [sys.executable, "-c", LISTENER.format(handler=handler), str(socket)]
        process = stack.enter_context(subprocess.Popen(program, stdout=subprocess.PIPE))
        stack.callback(process.kill)
        assert process.stdout.readline()
        return process

    with ExitStack() as stack:
        yield start


def test_a_process_that_hangs_is_not_reported_as_stopped(home, listening, monkeypatch):
    monkeypatch.setattr(processes, "_WAIT_S", 0.5)
    hung = listening(home.control_socket, "SIG_IGN")
    with pytest.raises(StateError, match=str(hung.pid)):
        stop_device(home)


def test_a_supervisor_that_dies_and_leaves_its_socket_has_stopped(home, listening):
    dying = listening(supervisor_socket(home), "SIG_DFL")
    threading.Thread(target=dying.wait).start()
    assert stop_device(home) == ["node"]


def test_hung_children_are_killed_before_stop_gives_up(home, listening, monkeypatch):
    assert processes._WAIT_S > supervisor.STOP_S
    monkeypatch.setattr(supervisor, "STOP_S", 0.1)
    hung = [
        children.Child(print, name, lambda name=name: listening(home.path / name, "SIG_IGN"))
        for name in ("node", "client")
    ]
    for child in hung:
        child.attend()
    supervisor._terminate(hung)
    assert [child.exit_code for child in hung] == [-signal.SIGKILL] * 2


def test_a_supervisor_that_started_beside_an_earlier_one_is_found_during_a_restart(home):
    script = ["sh", "-c", """echo '{"ready": true}'; kill -9 $$"""]
    deaths = []
    with closing(
        children.PartyChild(
            deaths.append, "node", lambda: subprocess.Popen(script, stdout=subprocess.PIPE), home
        )
    ) as child:
        with listen(supervisor_socket(home), 1):
            child.attend()
            assert child.is_ready()
        eventually(lambda: child.attend() or deaths, pause_s=0.01)
        assert process_at(supervisor_socket(home)) == os.getpid()


def test_children_share_one_deadline():
    timeouts = []

    def wait(timeout=None):
        timeouts.append(timeout)

    stopping = [children.Child(print, name, None) for name in ("node", "client")]
    for child in stopping:
        child.process = SimpleNamespace(terminate=lambda: None, wait=wait)
    supervisor._terminate(stopping)
    first, second = filter(None, timeouts)
    assert second < first < supervisor.STOP_S


def test_a_supervisor_is_found_once_its_child_is_ready_and_ends_on_a_read_only_disk(
    home, listening, monkeypatch
):
    def unlink(path, missing_ok=False):
        raise OSError(errno.EROFS, "Read-only file system")

    child = children.PartyChild(print, "node", lambda: listening(home.control_socket, "SIG_DFL"), home)
    child.attend()
    monkeypatch.setattr(children, "is_ready", lambda process: True)
    assert child.is_ready()
    assert process_at(supervisor_socket(home)) == os.getpid()
    with monkeypatch.context() as patch:
        patch.setattr(Path, "unlink", unlink)
        supervisor._terminate([child])
    assert not process_at(supervisor_socket(home))


def test_a_stop_does_not_wait_for_a_wallet_service_that_is_slow_to_start(home, listening, monkeypatch):
    monkeypatch.setattr(children, "_READY_LOOK_S", 0)
    monkeypatch.setattr(signal, "sigpending", lambda: {signal.SIGTERM})
    service = children.ServiceChild(print, None, home)
    service.process = listening(home.control_socket, "SIG_DFL")  # it writes no further line
    assert not service.is_ready()
