"""Identifies a terminal's shell by its session id and start time, which no later shell shares."""

from __future__ import annotations

import os
import sys
from pathlib import Path

__all__ = ["current_shell", "is_shell_running"]

_UNKNOWN = "unknown"
"""The start time of a process that the system hides from this user."""


def current_shell() -> str:
    """Return `SESSION:START` for the leader of this process's session, or "" if that process has exited."""
    return _shell(os.getsid(0))


def is_shell_running(shell: str) -> bool:
    """Return True if this process sees the session leader for which `current_shell` returned `shell`."""
    session = shell.partition(":")[0]
    return session.isascii() and session.isdigit() and len(session) < 10 and _shell(int(session)) == shell


def _shell(session: int) -> str:
    try:
        # Session 0 has its leader outside this container.
        if session == 0 or os.getsid(session) != session:
            return ""
        started = _start_from_proc(session) if sys.platform == "linux" else _start_from_ps(session)
    except ProcessLookupError:
        return ""
    except OSError:
        started = _UNKNOWN
    return f"{session}:{started}" if started else ""


def _start_from_proc(pid: int) -> str:
    """Return a process's start time in clock ticks since boot, or "" if it has exited. See proc_pid_stat(5)."""
    state, *fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    return "" if state in {b"Z", b"X"} else fields[18].decode()


def _start_from_ps(pid: int) -> str:
    import subprocess  # imported late: Linux never needs it

    command, env = ["/bin/ps", "-o", "lstart=", "-p", str(pid)], {"TZ": "UTC", "LC_ALL": "C"}
    return subprocess.run(command, env=env, capture_output=True, text=True, check=False).stdout.strip()
