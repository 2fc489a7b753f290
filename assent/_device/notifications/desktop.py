"""Shows a notification on this computer's desktop, with the system's own program."""

from __future__ import annotations

import html
import os
import shutil
import sys

__all__ = ["desktop_command", "has_desktop"]

_SESSION = ("DISPLAY", "WAYLAND_DISPLAY")
_APPLE_SCRIPT = ("on run argv", 'display notification (item 1 of argv) with title "Assent"', "end run")


def has_desktop() -> bool:
    """Return True if this process runs in a graphical session that it can notify."""
    if sys.platform == "darwin":
        return "SSH_CONNECTION" not in os.environ
    return any(map(os.environ.get, _SESSION)) and shutil.which("notify-send") is not None


def desktop_command(text: str, *, is_urgent: bool) -> list[str]:
    """Return the command that shows `text` as plain text. On Linux, an urgent one stays until it is dismissed."""
    if sys.platform == "darwin":
        return ["/usr/bin/osascript", *(word for line in _APPLE_SCRIPT for word in ("-e", line)), "--", text]
    # The desktop reads markup in the body, and notify-send reads backslash escapes.
    body = html.escape(text, quote=False).replace("\\", "\\\\")
    urgency = "critical" if is_urgent else "normal"
    return ["notify-send", "--app-name=Assent", f"--urgency={urgency}", "--", "Assent", body]
