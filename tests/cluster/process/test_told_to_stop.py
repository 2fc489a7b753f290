"""A process exits cleanly on a stop signal, however early and however often the signal arrives."""

import subprocess
import sys

import pytest

SERVES = """
import atexit, os, signal, sys
from pathlib import Path
from types import SimpleNamespace
from cluster.protocol.machine.step import Step
from cluster.process.driver import Driver
from cluster.process.serving import Assembled, run_until_stopped
from cluster.io.transport import NodeLinks

def tell(moment):
    if moment in sys.argv:
        os.kill(os.getpid(), signal.SIGTERM)

class Idle:
    def start(self, now, entropy):
        tell("running")
        return Step()

atexit.register(tell, "leaving")
party = SimpleNamespace(datadir=SimpleNamespace(control_socket=Path("control").absolute()))
assembled = Assembled(Driver(Idle(), [], NodeLinks({})), lambda request: {}, None, lambda: False)
assert run_until_stopped(party, lambda stack: assembled, lambda ready: tell("ready")) == signal.SIGTERM
"""


@pytest.mark.parametrize("moments", [["ready"], ["running", "leaving"]], ids="+".join)
def test_it_ends_with_zero(tmp_path, moments):
    assert subprocess.run([sys.executable, "-c", SERVES, *moments], cwd=tmp_path, check=False).returncode == 0
