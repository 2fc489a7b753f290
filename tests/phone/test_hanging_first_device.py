"""A first device that hangs, with real processes and the built app in Chromium."""

import os
import signal
from contextlib import closing

import pytest
from e2e.joined import root_of
from handset.holding import STARTS_S, Held
from worlds.waiting import eventually

from cluster.process.control_socket import process_at

pytestmark = pytest.mark.patient


def test_the_header_says_offline_while_the_first_device_hangs(browser, host, tmp_path):
    with closing(Held(tmp_path, browser, host.url)) as held:
        held.invite()
        held.devices.join("offline")
        held.phone.at("plan", STARTS_S)
        held.compare()
        phone = held.phone
        phone.at("first-address", STARTS_S)
        phone.press("Done")
        eventually(lambda: phone.run("line.textContent") == "Connected")
        coordinator = process_at(root_of(held.devices, "home").beside("coordinator").control_socket)
        os.kill(coordinator, signal.SIGSTOP)
        try:
            phone.reads("You are offline", STARTS_S)
            assert phone.run("line.textContent") == "Offline"
        finally:
            os.kill(coordinator, signal.SIGCONT)
        eventually(lambda: phone.run("line.textContent") == "Connected")
