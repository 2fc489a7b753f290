"""Real disk failures: small file systems that fill up or fail to sync, and file size limits.

Mounting needs root; check `can_mount` first.
"""

from __future__ import annotations

import os
import resource
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path

MIB = 1024 * 1024


def run(*words: str) -> bool:
    """Run a system command and return True if it succeeds."""
    return subprocess.run(words, capture_output=True, check=False).returncode == 0


@cache
def can_mount() -> bool:
    """Return True if this process can mount file systems, including on a loop device."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("mount", "umount", "mkfs.ext4"))):
        return False
    place = Path(subprocess.run(["mktemp", "-d"], capture_output=True, text=True, check=True).stdout.strip())
    try:
        with failing_disk(place / "back", place / "front", 2 * MIB):
            return True
    except OSError:
        return False
    finally:
        shutil.rmtree(place, ignore_errors=True)


@contextmanager
def small_disk(at: Path, size: int) -> Iterator[None]:
    """Move a directory's files onto a file system of this size, mounted at the same path."""
    kept = at.with_name(f"{at.name}.kept")
    at.rename(kept)
    at.mkdir(mode=0o700)
    if not run("mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "tmpfs", str(at)):
        raise OSError("cannot mount")
    try:
        shutil.copytree(kept, at, dirs_exist_ok=True, copy_function=shutil.copy2)
        yield
    finally:
        run("umount", "-l", str(at))


@contextmanager
def failing_disk(below: Path, at: Path, size: int) -> Iterator[None]:
    """Mount a file system that is larger than its backing store: writes succeed, but sync fails beyond `size`.

    `grow` enlarges the backing store.
    """
    below.mkdir()
    at.mkdir(mode=0o700, exist_ok=True)
    kept = list(at.iterdir())
    if not run("mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", str(below)):
        raise OSError("cannot mount")
    try:
        image = below / "image"
        with image.open("wb") as file:
            file.truncate(64 * MIB)
        made = run("mkfs.ext4", "-q", "-O", "^has_journal", "-m", "0", "-E", "root_owner=0:0", str(image))
        moved = below / "moved"
        moved.mkdir()
        if not made or not run("mount", "-o", "loop", str(image), str(moved)):
            raise OSError("cannot mount")
        for path in kept:
            (shutil.copytree if path.is_dir() else shutil.copy2)(path, moved / path.name)
        os.sync()
        run("umount", str(moved))
        if not run("mount", "-o", "loop", str(image), str(at)):
            raise OSError("cannot mount")
        at.chmod(0o700)
        shutil.rmtree(at / "lost+found", ignore_errors=True)
        yield
    finally:
        run("umount", "-l", str(at))
        run("umount", "-l", str(below))


def grow(below: Path, size: int) -> None:
    """Resize the backing store of a failing disk."""
    assert run("mount", "-o", f"remount,size={size}", str(below))


def fill(place: Path) -> Path:
    """Fill a file system completely with one file."""
    file = place / "filler"
    with suppress(OSError), file.open("wb", buffering=0) as out:
        for size in (MIB, 4096, 1):
            with suppress(OSError):
                while True:
                    out.write(bytes(size))
    return file


def limit_files(pid: int, size: int) -> None:
    """Set the maximum file size of a running process; -1 removes the limit."""
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (size, resource.prlimit(pid, resource.RLIMIT_FSIZE)[1]))
