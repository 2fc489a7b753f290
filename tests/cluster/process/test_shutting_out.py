"""A process that is exposed to unauthenticated peers cannot read the secrets of neighbouring parties."""

from __future__ import annotations

import ctypes
import subprocess
import sys
from pathlib import Path

import pytest

HAS_LANDLOCK = (
    sys.platform == "linux"
    and ctypes.CDLL(None).syscall(444, None, ctypes.c_size_t(0), ctypes.c_uint32(1)) > 0
)

READS = """
import sys, threading
from pathlib import Path
from cluster.process.sandbox import deny_reading
home = Path(sys.argv[1])
print(repr(deny_reading(home / "node", home / "credentials", home / "missing")))
def read():
    for name in ("node/seed", "link", "credentials/pass", "coordinator/seed", "coordinator/new", "beside"):
        try:
            (home / "coordinator/new").write_text("new")
            print(name, (home / name).read_text())
        except PermissionError:
            print(name, "-")
read()
thread = threading.Thread(target=read)
thread.start(), thread.join()
import decimal, sqlite3
sqlite3.connect(home / "coordinator/db").execute("create table t (a)")
"""


@pytest.mark.skipif(not HAS_LANDLOCK, reason="this system has no Landlock")
def test_only_what_is_hidden_cannot_be_read(tmp_path: Path) -> None:
    for name in ("node/seed", "credentials/pass", "coordinator/seed", "beside"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("text")
    (tmp_path / "link").symlink_to(tmp_path / "node/seed")
    done = subprocess.run([sys.executable, "-c", READS, tmp_path], capture_output=True, text=True, check=True)
    says = (
        "node/seed -\nlink -\ncredentials/pass -\ncoordinator/seed text\ncoordinator/new new\nbeside text\n"
    )
    assert done.stdout == f"''\n{says}{says}"


WRITES = """
import os, sys
from pathlib import Path
from assent._device.processes.coordinator import hide_device_secrets
from cluster.io.storage.datadir import DataDir
root = Path(sys.argv[1])
assert hide_device_secrets(DataDir(root / "coordinator", "regtest"), ["regtest"]) == ""
for name, act in {
    "new": lambda: (root / "regtest/notify.yaml").write_text("x"),
    "old": lambda: (root / "client/regtest/service.yaml").write_text("x"),
    "empty": lambda: os.truncate(root / "client/regtest/service.yaml", 0),
    "next": lambda: (root / "successor/regtest/notify.yaml").write_text("x"),
    "link": lambda: (root / "regtest/notify.yaml").symlink_to(root / "coordinator/regtest/own"),
    "rename": lambda: (root / "regtest").rename(root / "other"),
    "own": lambda: (root / "coordinator/regtest/own").write_text("x"),
}.items():
    try:
        act()
        print(name)
    except PermissionError:
        pass
"""


@pytest.mark.skipif(not HAS_LANDLOCK, reason="this system has no Landlock")
def test_a_coordinator_cannot_give_the_notifier_a_command(tmp_path: Path) -> None:
    for name in ("regtest", "client/regtest", "coordinator/regtest", "successor/regtest"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "client/regtest/service.yaml").touch()
    done = subprocess.run(
        [sys.executable, "-c", WRITES, tmp_path], capture_output=True, text=True, check=True
    )
    assert done.stdout == "own\n"


def test_nothing_to_hide(tmp_path: Path) -> None:
    from cluster.process.sandbox import deny_reading

    assert deny_reading(tmp_path / "missing") == ""
