"""The two ways to notify people: publishing to an ntfy topic, and running a command."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from typing import Protocol

from assent._client.deliveries.posting import NotConfirmed, NotDelivered, Poster

__all__ = ["Notice", "publish", "run_command"]

_COMMAND_S = 30.0

_ENVIRONMENT = (
    "PATH",
    "HOME",
    "USER",
    "LANG",
    "TZ",
    "DISPLAY",
    "WAYLAND_DISPLAY",
    "XDG_RUNTIME_DIR",
    "DBUS_SESSION_BUS_ADDRESS",
)
"""All that a command inherits: enough for `mail` and `notify-send`, and no credentials of the service's environment."""


class Notice(Protocol):
    """What a channel sends: a line for a person, or JSON for a command."""

    @property
    def text(self) -> str:
        """The line."""

    @property
    def needs_reply(self) -> bool:
        """True if somebody is asked to approve or refuse."""

    @property
    def is_urgent(self) -> bool:
        """True if somebody should act soon."""

    def body(self) -> bytes:
        """Return the JSON, which includes the line."""


def publish(poster: Poster, token: str, notice: Notice) -> None:
    """Publish a notice to an ntfy topic, or raise NotDelivered. Headers control ntfy, so they have no variable text."""
    headers = {
        "Content-Type": "text/plain; charset=utf-8",
        "Title": "Assent: approval needed" if notice.needs_reply else "Assent",
        "Priority": "high" if notice.is_urgent else "default",
    }
    poster.post(notice.text.encode(), headers | ({"Authorization": f"Bearer {token}"} if token else {}))


def run_command(command: Sequence[str], notice: Notice) -> None:
    """Run a command without a shell, with JSON on stdin. Raise NotDelivered unless it exits with 0 in time."""
    try:
        process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env={name: os.environ[name] for name in _ENVIRONMENT if name in os.environ},
            start_new_session=True,
        )
    except OSError as error:
        raise NotDelivered(f"the command cannot be started ({(error.strerror or '').lower()})") from None
    with process:
        try:
            process.communicate(notice.body() + b"\n", _COMMAND_S)
        except subprocess.TimeoutExpired:
            with suppress(OSError):
                os.killpg(process.pid, signal.SIGKILL)
            raise NotConfirmed(f"the command was killed after {_COMMAND_S:g} s") from None
    if process.returncode:
        raise NotConfirmed(f"the command exited with code {process.returncode}")
