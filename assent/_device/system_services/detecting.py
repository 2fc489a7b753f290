"""Finds out whether systemd runs a device's processes, whatever the unit is called and wherever its file is."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

from assent._device.processes.processes import parties_of
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config

__all__ = ["is_run_by_systemd"]

_PROC = Path("/proc")


def is_run_by_systemd(datadir: DataDir) -> bool:
    """Return True if one of the device's running processes belongs to a service of its own."""
    if read_config(datadir).role == "person":
        return False
    pids = (process_at(party.control_socket) for party in parties_of(datadir).values())
    return any(_is_service(pid) for pid in pids if pid)


def _is_service(pid: int) -> bool:
    """Return True if a service's main process is `pid`, its parent, or the leader of its session.

    The control group alone does not tell, since a terminal, sshd and cron are services too.
    """
    try:
        groups = (_PROC / str(pid) / "cgroup").read_text().splitlines()
        group = next((line for line in groups if line.endswith(".service")), "")
        if not group:
            return False
        parent = (_PROC / str(pid) / "stat").read_text().rpartition(")")[2].split()[1]
        manager = "--user" if "/user@" in group else "--system"
        command = [
            "systemctl",
            manager,
            "show",
            "--property=MainPID",
            "--value",
            "--",
            group.rpartition("/")[2],
        ]
        shown = subprocess.run(command, capture_output=True, text=True, timeout=10, check=False)
        return shown.stdout.strip() in {str(pid), parent, str(os.getsid(pid))}
    except (OSError, subprocess.TimeoutExpired):
        return False
