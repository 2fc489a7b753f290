"""The demo runs in processes that lack Linux's own calls, and get the answers of macOS. No Mac takes part."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.patient

AS_ON_MACOS = """
import ctypes, os, resource, socket, struct, sys, time, types

set_limit, get_option, find_call = resource.setrlimit, socket.socket.getsockopt, ctypes.CDLL.__getitem__
PEERCRED = socket.SO_PEERCRED

def setrlimit(kind, limits):
    if kind == resource.RLIMIT_AS:
        raise ValueError("current limit exceeds maximum limit")
    set_limit(kind, limits)

def getsockopt(self, level, option, *size):
    if level != 0 or self.family != socket.AF_UNIX:
        return get_option(self, level, option, *size)
    pid, uid, _ = struct.unpack("3i", get_option(self, socket.SOL_SOCKET, PEERCRED, 12))
    return {1: struct.pack("2I68x", 0, uid), 2: struct.pack("i", pid)}[option]

def call_of(self, name):
    if name.startswith(("prctl", "inotify", "mlockall", "mallopt")):
        raise AttributeError(name)
    return find_call(self, name)

class System(types.ModuleType):
    @property
    def platform(self):  # the libraries are still those of Linux
        is_ours = sys._getframe(1).f_globals.get("__name__", "").startswith(("assent.", "cluster.", "chain."))
        return "darwin" if is_ours else "linux"

resource.setrlimit, socket.socket.getsockopt, ctypes.CDLL.__getitem__ = setrlimit, getsockopt, call_of
sys.__class__ = System
del vars(sys)["platform"]  # warm byte code would read it there, past the property
del os.O_PATH, os.fdatasync, os.sched_getaffinity, os.eventfd, os.pipe2, time.CLOCK_BOOTTIME
del socket.AF_NETLINK, socket.SO_PEERCRED, socket.SOCK_NONBLOCK, socket.SOCK_CLOEXEC
"""


def test_the_demo_pays_and_its_processes_warn_of_what_is_missing(tmp_path):
    if sys.platform == "linux":
        (tmp_path / "sitecustomize.py").write_text(AS_ON_MACOS)
    (tmp_path / "private").mkdir()
    temporary = tmp_path / ("T" * 100)
    temporary.symlink_to("private")  # as /var is
    root = temporary / "cluster"
    command = [Path(sys.executable).with_name("assent"), "demo", "--dir", root]
    environment = os.environ | {"PYTHONPATH": str(tmp_path)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert sum("cannot limit memory" in log.read_text() for log in root.glob("*.log")) == 4
