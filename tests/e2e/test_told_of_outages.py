"""Another machine tells of a paused writer, a stopped PostgreSQL, a first device that is off, and a takeover.

The product's own waiting times apply. `-s` prints how long each message took.
"""

from __future__ import annotations

import json
import os
import signal
import time
from contextlib import closing
from types import SimpleNamespace

import pytest
from e2e.joined import Devices, root_of
from e2e.test_inbox_air_gapped import typed
from e2e.test_stolen_standby import make_standby, run
from worlds import waiting
from worlds.postgres import postgres
from worlds.processes import children_of, parent_of
from worlds.receiver import receiving

from cluster.process.control_socket import process_at

pytestmark = [pytest.mark.ordered, pytest.mark.patient]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """`home` is the writer and the only coordinator. `office` has a node, the standby, and the only destination."""
    devices = Devices(tmp_path_factory.mktemp("outages"), names=("home", "office"))
    with receiving() as ntfy, postgres() as server, closing(devices):
        devices.all_the_way()
        site = SimpleNamespace(devices=devices, ntfy=ntfy, server=server, home=root_of(devices, "home"))
        run(site, "home", "store", "use", server.login("client"), "--only", "client")
        make_standby(site, "office")
        devices.run("office", "stop")
        typed(devices, "office", "run", "--background")
        run(site, "office", "notify", "add", f"{ntfy.url}/topic", unlocks=False)
        ntfy.accepted.clear()
        yield site


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    monkeypatch.setattr(waiting, "PATIENCE_S", 500)


def hears(site, *words):
    """Wait for one message with each of these words, and for no other."""
    began_s, accepted = time.monotonic(), site.ntfy.accepted
    waiting.eventually(lambda: len(accepted) >= len(words), accepted)
    texts = [accepted.pop().body.decode() for _ in words]
    print(f"after {time.monotonic() - began_s:.0f} s: {texts}")
    assert all(any(word in text for text in texts) for word in words), texts


def health(site):
    return [
        reason["code"]
        for reason in json.loads(site.devices.run("office", "health", "--json").stdout)["reasons"]
    ]


def test_a_paused_writer(site):
    writer = process_at(site.home.beside("client").control_socket)
    os.kill(writer, signal.SIGSTOP)
    try:
        hears(site, "[office] Payouts have stopped")
        assert health(site) == ["writer-silent"]
    finally:
        os.kill(writer, signal.SIGCONT)
    hears(site, "working writer again")
    assert health(site) == []


def test_a_stopped_store(site):
    site.server.stop()
    hears(site, "is down or failing")
    assert health(site) == ["state-store-failing"]
    site.server.start()
    hears(site, "works again")


def test_a_first_device_that_is_off(site):
    supervisor = parent_of(process_at(site.home.control_socket))
    for pid in (supervisor, *children_of(supervisor)):
        os.kill(pid, signal.SIGKILL)
    hears(site, "No coordinator can be reached", "Payouts have stopped")
    typed(site.devices, "home", "run", "--background")
    hears(site, "can be reached again", "working writer again")


def test_a_takeover(site):
    run(site, "home", "notify", "add", f"{site.ntfy.url}/topic", unlocks=False)
    hears(site, "This is a test")
    waiting.eventually(
        lambda: (
            b'"client_role":"writer"'
            in b"".join(p.read_bytes() for p in site.home.path.glob("notified.json"))
        )
    )
    run(site, "office", "client", "take-over", "--yes")
    hears(site, "[office] This computer has taken over", "[home] Another computer has taken over")
