"""Opens a one-time link in the user's browser, without showing it to the machine's other users."""

from __future__ import annotations

import html
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from cluster.io.storage.files import write_private

__all__ = ["Opener"]


class Opener:
    """Starts the browser on a private file that redirects to the link, since `ps` shows arguments to everybody."""

    def __init__(self) -> None:
        self._folder: Path | None = None

    def open(self, link: str) -> bool:
        """Start the browser without waiting for it. Return False if this terminal has no desktop."""
        self.clear()
        if (program := _program()) is None:
            return False
        self._folder = Path(tempfile.mkdtemp(prefix="assent-ui-"))
        file, target = self._folder / "open.html", html.escape(link)
        page = f'<!doctype html><meta http-equiv="refresh" content="0;url={target}"><a href="{target}">Assent</a>'
        write_private(file, page.encode())
        quiet = subprocess.DEVNULL
        try:
            subprocess.Popen(
                [program, file.as_uri()], stdin=quiet, stdout=quiet, stderr=quiet, start_new_session=True
            )
        except OSError:
            return False
        return True

    def clear(self) -> None:
        """Delete the file."""
        folder, self._folder = self._folder, None
        if folder is not None:
            shutil.rmtree(folder, ignore_errors=True)


def _program() -> str | None:
    """Return what opens a page. The module `webbrowser` is not used, because it may start a text browser here."""
    if chosen := os.environ.get("BROWSER"):
        return shutil.which(chosen)
    if sys.platform == "darwin":
        return None if "SSH_CONNECTION" in os.environ else shutil.which("open")
    has_desktop = os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")
    return shutil.which("xdg-open") if has_desktop else None
