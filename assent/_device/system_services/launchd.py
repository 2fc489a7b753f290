"""Format launchd's property lists, for macOS."""

from __future__ import annotations

import plistlib
from pathlib import Path

from assent._device.system_services.needs import Needs

__all__ = ["plist_text"]

_RESTART_S = 30
_STOP_S = 60

_SUPERVISOR = (
    """trap 'kill $!; wait $!; exit $?' TERM; "$0" "$@" & wait $!; """
    "code=$?; case $code in 2|3|7) exit 0;; esac; exit $code"
)
"""launchd restarts after every exit code but 0, so this turns those that no restart can fix into 0."""


def plist_text(needs: Needs, label: str, log: Path, user: str | None) -> str:
    """Return a job that starts when it is loaded and restarts after a crash. A daemon needs `user`."""
    job = {
        "Label": label,
        "ProgramArguments": ["/bin/sh", "-c", _SUPERVISOR, *needs.command],
        "RunAtLoad": True,
        "KeepAlive": {"SuccessfulExit": False},
        "ThrottleInterval": _RESTART_S,
        "ExitTimeOut": _STOP_S,
        "Umask": 0o077,
        "HardResourceLimits": {"Core": 0},
        "StandardErrorPath": str(log),
    }
    return plistlib.dumps(job if user is None else {**job, "UserName": user}).decode()
