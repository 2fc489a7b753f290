# tier: ci
"""Each real computer tells its own destination, repeats nothing after a restart, and restarts what is killed."""

from __future__ import annotations

import os
import signal
from contextlib import closing
from pathlib import Path

import pytest
from e2e.joined import Devices, root_of
from e2e.terminals import WHERE_TO_NOTIFY
from e2e.test_inbox_air_gapped import typed
from worlds.ports import free_port
from worlds.processes import children_of, has_exited, parent_of
from worlds.receiver import receiving
from worlds.waiting import eventually

from assent._device.processes.processes import log_file, stop_device
from cluster.process.control_socket import process_at

pytestmark = pytest.mark.ordered


@pytest.fixture(scope="module")
def ntfy():
    with receiving() as receiver:
        yield receiver


@pytest.fixture(scope="module")
def devices(tmp_path_factory, ntfy):
    """Two computers. Only the one that has no client gives a destination, at the second try."""
    with closing(Devices(tmp_path_factory.mktemp("told"), names=("home", "office"))) as devices:
        devices.start()
        at = devices.join("office")
        at.destination = None
        devices.compare()
        at.answer(WHERE_TO_NOTIFY, f"http://127.0.0.1:{free_port()}/topic")
        at.see("did not reach")
        at.answer(WHERE_TO_NOTIFY, f"{ntfy.url}/topic")
        assert (at.end(), devices.typed["home"].end()) == (0, 0)
        yield devices


def told(ntfy, *words):
    """Wait until the messages since the last call have these words, one each."""
    eventually(lambda: len(ntfy.accepted) >= len(words), ntfy.accepted)
    texts = [ntfy.accepted.pop(0).body.decode() for _ in words]
    assert all(word in text for word, text in zip(words, texts, strict=True)), texts


def killed(party):
    os.kill(pid := process_at(party.control_socket), signal.SIGKILL)
    return pid


def restarts(party):
    pid = killed(party)
    eventually(lambda: process_at(party.control_socket) not in (0, pid))


def test_a_freeze_and_a_thaw_are_each_sent_once(devices, ntfy):
    told(ntfy, "[office] This is a test")
    assert "nobody-notified" in devices.run("home", "doctor", "--json").stdout
    assert devices.run("office", "freeze").returncode == 0
    told(ntfy, "was frozen at office")
    assert "nobody-notified" not in devices.run("office", "doctor", "--json").stdout
    assert devices.run("office", "stop").returncode == 0
    typed(devices, "office", "run", "--background")
    typed(devices, "office", "thaw", "--yes")
    told(ntfy, "ended its own freeze")


def test_every_killed_child_is_restarted_and_that_is_said(devices, ntfy):
    home = root_of(devices, "home")
    assert devices.run("home", "notify", "add", f"{ntfy.url}/home").returncode == 0
    told(ntfy, "[home] This is a test")
    names = {"node": home, "coordinator": home.beside("coordinator"), "wallet service": home.beside("client")}
    for name, party in names.items():
        restarts(party)
        told(ntfy, f"The {name} was killed")
        assert f"the {name} was killed by SIGKILL" in log_file(home).read_text()
    children = children_of(parent_of(process_at(home.control_socket)))
    [notifier] = (pid for pid in children if b"\0notify\0" in Path(f"/proc/{pid}/cmdline").read_bytes())
    os.kill(notifier, signal.SIGKILL)
    told(ntfy, "The notifier was killed")
    os.kill(parent_of(process_at(home.control_socket)), signal.SIGKILL)
    assert devices.run("home", "freeze").returncode == 0
    told(ntfy, "was frozen at home")
    assert "coordinator" in devices.run("home", "stop").stdout


def test_stop_ends_a_device_whose_only_process_waits_for_its_restart(devices):
    office = root_of(devices, "office")
    supervisor = parent_of(process_at(office.control_socket))
    killed(office)
    assert devices.run("office", "stop").returncode == 0
    eventually(lambda: has_exited(supervisor))
    assert not process_at(office.control_socket)


def test_stop_ends_a_device_whose_node_is_killed_just_as_it_is_asked_to_stop(devices, monkeypatch):
    office = root_of(devices, "office")
    typed(devices, "office", "run", "--background")
    node = process_at(office.control_socket)
    supervisor, kill = parent_of(node), os.kill

    def kill_instead(pid, number):
        kill(pid, signal.SIGKILL if (pid, number) == (node, signal.SIGTERM) else number)

    monkeypatch.setattr(os, "kill", kill_instead)
    assert stop_device(office) == ["node"]
    eventually(lambda: has_exited(supervisor))
    assert not process_at(office.control_socket)
