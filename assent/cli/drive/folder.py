"""Exchange bundles through a folder on removable media: write one, and wait for the next."""

from __future__ import annotations

import os
import stat
import time
from collections.abc import Callable
from contextlib import suppress
from fnmatch import fnmatchcase
from hashlib import sha256
from pathlib import Path

from assent.cli.drive import removable_media
from assent.events import Level
from cluster.errors import StateError, UsageError, one_line
from cluster.features.airgap.device.envelope import Content, unwrap
from cluster.features.airgap.encodings.limits import MAGIC, MAX_BYTES

__all__ = ["Folder"]

POLL_S = 0.2
_SETTLING_POLLS = 10
"""How often a file must be read unchanged before it counts as damaged, and not as still being copied."""


class Folder:
    """A folder whose drive comes and goes. Nothing in it is deleted or held open, so Ctrl-C loses nothing.

    `talk` is `Output.talk`. Files are told apart by content, because the two devices' clocks may differ.
    """

    def __init__(
        self, path: Path, talk: Callable[[str, Level], None], sleep: Callable[[float], None] = time.sleep
    ) -> None:
        self.path, self._talk, self._sleep = path.absolute(), talk, sleep
        self._mount = _mount_point(self.path)
        self._was_present = True
        self._handled: set[bytes] = set()
        self._last_read: dict[Path, bytes] = {}
        self._damaged: dict[bytes, int] = {}

    def put(self, name: str, bundle: bytes) -> Path:
        """Write a bundle and flush it, so that the drive can be removed. Wait while the drive is absent or full."""
        reported = ""
        while True:
            try:
                if self._is_present():
                    removable_media.write(self.path / name, bundle, beginning=MAGIC)
                    self._handled.add(sha256(bundle).digest())
                    return self.path / name
            except (StateError, OSError) as error:
                fault = one_line(str(error)).partition("; ")[0]
                if fault != reported:
                    self._talk(f"{fault}; waiting until {name} can be written there", Level.WARNING)
                reported = fault
            self._sleep(POLL_S)

    def restore(self, name: str, bundle: bytes) -> None:
        """Write a bundle again if the drive is present without it, as after a wrong copy or with another drive."""
        with suppress(StateError, OSError):
            if self._is_present() and _read(self.path / name) != bundle:
                removable_media.write(self.path / name, bundle, beginning=MAGIC)

    def lacks(self, name: str, *, among: str) -> bool:
        """Return True if some files match the pattern `among`, but none has this name."""
        names = [file.name.lower() for file in self._files(among)]
        return bool(names) and name not in names

    def wait[T](
        self, pattern: str, accept: Callable[[Content], T | None], check: Callable[[], None] = lambda: None
    ) -> T:
        """Repeat `poll` until it has a result, with no time limit. `check` runs in between, and raises to stop."""
        while (result := self.poll(pattern, accept)) is None:
            check()
            self._sleep(POLL_S)
        return result

    def poll[T](self, pattern: str, accept: Callable[[Content], T | None]) -> T | None:
        """Offer each new bundle whose name matches `pattern` to `accept`, and return its first result, if any.

        `accept` gets a bundle only once. It returns None to skip it silently, or raises UsageError to skip it with
        one line. Any other error is passed on.
        """
        for file in self._files(pattern):
            try:
                content = self._read_new(file)
                if content is not None and (result := accept(content)) is not None:
                    return result
            except UsageError as error:
                self._talk(one_line(f"skipped {file}: {error}"), Level.WARNING)
        return None

    def _read_new(self, file: Path) -> Content | None:
        data = _read(file)
        digest = sha256(os.fsencode(file) if data is None else data).digest()
        if digest in self._handled:
            earlier, self._last_read[file] = self._last_read.get(file, digest), digest
            if earlier != digest:
                raise UsageError("it was read before; waiting for the next one", code="bundle-outdated")
            return None
        try:
            if data is None:
                raise UsageError("cannot read it as a file; check its permissions", code="not-a-bundle")
            content = unwrap(data)
        except UsageError:
            self._damaged[digest] = self._damaged.get(digest, 0) + 1
            if self._damaged[digest] == _SETTLING_POLLS:
                raise
            return None
        self._handled.add(digest)
        self._last_read[file] = digest
        self._mount = _mount_point(self.path)
        return content

    def _files(self, pattern: str) -> list[Path]:
        self._is_present()
        with suppress(OSError):
            # macOS writes a `._NAME` companion for each file, and FAT may change the case of a name.
            files = (file for file in self.path.iterdir() if not file.name.startswith("."))
            return sorted(file for file in files if fnmatchcase(file.name.lower(), pattern.lower()))
        return []

    def _is_present(self) -> bool:
        # An unmounted drive can leave an empty folder behind, and a file written there would not be carried.
        is_present = os.path.isdir(self.path) and os.path.ismount(self._mount)
        if self._was_present and not is_present:
            self._talk(f"waiting for the drive with {one_line(str(self.path))}", Level.INFO)
        self._was_present = is_present
        return is_present


def _mount_point(path: Path) -> Path:
    real = Path(os.path.realpath(path))
    return next(folder for folder in (real, *real.parents) if os.path.ismount(folder))


def _read(file: Path) -> bytes | None:
    """Return a regular file's content, or None. Opening does not block, in case the name is that of a pipe."""
    with suppress(OSError), open(file, "rb", opener=_open_without_blocking) as opened:
        if stat.S_ISREG(os.fstat(opened.fileno()).st_mode):
            return opened.read(MAX_BYTES + 1)
    return None


def _open_without_blocking(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NONBLOCK)
