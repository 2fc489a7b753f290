# tier: quick
"""What `assent run` does when a child ends, with small programs in place of its children."""

import os
import signal
import subprocess
from functools import partial

import pytest
from worlds.waiting import eventually

from assent._device.notifications.deaths import Death, note_deaths, read_deaths
from assent._device.processes import children
from cluster.io.storage.datadir import DataDir

READY = """echo '{"ready": true}'"""


@pytest.fixture
def home(tmp_path):
    (home := DataDir(tmp_path, "regtest")).create()
    return home


def run(home, monkeypatch, *scripts):
    """Run a node whose starts are these scripts. Return its exit code, and whether each death was a restart."""
    monkeypatch.setattr(children, "_LONGEST_RESTART_S", 0)
    monkeypatch.setattr(
        children.PartyChild,
        "due_at_s",
        property(lambda it: 0 if it.process is it.exit_code is None else 1e18),
    )
    starts = (partial(subprocess.Popen, ["sh", "-c", script], stdout=subprocess.PIPE) for script in scripts)
    deaths = []
    child = children.PartyChild(deaths.append, "node", lambda: next(starts)(), home)
    child.attend()
    child.is_ready()
    eventually(lambda: child.attend() or child.exit_code is not None, pause_s=0.01)
    child.report_failure()
    child.close()
    return child.exit_code, [death.is_restarted for death in deaths]


@pytest.mark.parametrize(
    ("scripts", "outcome"),
    [
        ([f"{READY}; kill -9 $$", "kill -SEGV $$", "exit 0"], (0, [True, True])),
        ([f"{READY}; kill -9 $$", "exit 3", "exit 0"], (0, [True])),
        ([f"{READY}; kill -9 $$", *["exit 3"] * 5], (3, [True, False])),
        ([f"{READY}; kill -9 $$", "exit 7"], (1, [True, False])),
        ([f"{READY}; exit 3"], (3, [False])),
        ([f"{READY}; kill $$"], (-signal.SIGTERM, [])),
        (["kill -9 $$"], (-signal.SIGKILL, [False])),
        (["exit 7"], (7, [])),
    ],
)
def test_only_a_kill_of_a_running_node_is_cured_by_a_restart(home, monkeypatch, scripts, outcome):
    assert run(home, monkeypatch, *scripts) == outcome


def test_a_death_needs_no_new_space_on_the_disk(home):
    note_deaths(home)
    [file] = home.path.glob("deaths*")
    before = os.stat(file)
    for at_ms in range(2**41, 2**41 + 50):
        note_deaths(
            home, Death("coordinator", at_ms, "was killed by SIGKILL, perhaps for lack of memory", True)
        )
    assert (os.stat(file).st_ino, os.stat(file).st_size) == (before.st_ino, before.st_size)
    assert read_deaths(home)[-1].at_ms == at_ms
