"""Running `assent start` or `assent join` twice, or mixing them up, never overwrites a set-up in progress."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from e2e.joined import QUICK, Devices

from assent._device.directory.setup_progress import PROGRESS_VERSION, Progress, store_progress
from cluster.io.storage.datadir import DataDir


@pytest.fixture
def devices(tmp_path: Path) -> Iterator[Devices]:
    made = Devices(tmp_path, names=("home", "phone"))
    try:
        yield made
    finally:
        made.close()


def test_two_at_once(devices: Devices) -> None:
    """Without a lock, the second command would delete the first one's unfinished directory."""
    datadir = DataDir(devices.people["home"].home / ".local/share/assent", "regtest")
    datadir.create()
    store_progress(datadir, "node", Progress(PROGRESS_VERSION))  # as an earlier interruption left it
    first = devices.begin("home", "start", *QUICK)
    first.see("called")
    for command in (["start"], ["start", "--devices", "3"]):
        second = devices.begin("home", *command, *QUICK)
        found = second.see("is already running|called")
        second.kill()
        assert "already" in found[0], second.screen
    first.kill()


def test_one_for_the_other(devices: Devices) -> None:
    """Covers two owners who both run `start`, and one who resumes with the wrong command."""
    home = devices.start()
    phone = devices.join("phone")
    phone.see("joined: ")
    phone.kill()
    home.kill()
    for name, other, first in (("phone", "start", "join"), ("home", "join", "start")):
        at = devices.begin(name, other, *QUICK)
        found = at.see(f"`assent {first}` was interrupted in|: $")
        at.kill()
        assert "interrupted" in found[0], at.screen
    at = devices.begin("phone", "join", "--treasurer", *QUICK)
    found = at.see("was set up as a node|Passphrase: ")
    assert "node" in found[0], at.screen
    assert at.end() == 2
