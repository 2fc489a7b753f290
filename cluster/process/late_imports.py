"""Keeps a running process alive when a lazy import fails: only the owner's command that needed the module
fails.

Optional features are imported when a command first needs them. By then Assent may have been upgraded or removed
on disk, or the process may be short of memory or descriptors. A module that changed on disk is refused too,
because code of another release could import cleanly and then misbehave.

A node that cannot load a feature fails closed until it is restarted: the wallets that need the feature wait, their
backups are not rewritten, and no share is dealt and no snapshot taken. Its other wallets go on signing.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from importlib.machinery import PathFinder
from pathlib import Path
from traceback import walk_tb

from cluster.errors import ClusterError, StateError

__all__ = ["LateImports"]


class LateImports:
    """An import check that refuses source files which changed after this object was created."""

    def __init__(self, root: Path, packages: Iterable[str]) -> None:
        """Note the inode, size and modification time of each source file of `packages` under `root`."""
        self._packages = frozenset(packages)
        files = (file for package in self._packages for file in _source_files(root / package))
        self._stamps = frozenset(map(_stamp, files))

    def is_replaced(self, file: str = __file__) -> bool:
        """Return True if Assent was installed again or removed since the start, judging by one of its files."""
        return _stamp(file) not in self._stamps

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """Turn a failed import inside the `with` block into a StateError. Importing a changed source file fails."""
        sys.meta_path.insert(0, self)
        try:
            yield
        except Exception as error:
            if not _is_from_import(error):
                raise
            raise StateError(
                f"the running process cannot load the code for this command ({type(error).__name__}); "
                "Assent may have been upgraded since it started, so restart it and try again",
                code="restart-needed",
            ) from None
        finally:
            sys.meta_path.remove(self)

    @contextmanager
    def serving(self) -> Iterator[None]:
        """Guard a whole process. If code that it needs does not load, it ends with exit code 1, and so is restarted."""
        try:
            with self.guarded():
                yield
        except StateError as error:
            if error.code != "restart-needed":
                raise
            text = (
                "the process cannot load code that it needs; Assent may have been upgraded, so start it again"
            )
            raise ClusterError(text, code="upgraded-on-disk") from None

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> None:
        """Raise ImportError if an Assent module has changed on disk. Otherwise let the usual finders import it."""
        spec = PathFinder.find_spec(name, path) if name.partition(".")[0] in self._packages else None
        if spec is not None and spec.origin is not None and _stamp(spec.origin) not in self._stamps:
            raise ImportError(f"{spec.origin} has changed")


def _source_files(package: Path) -> Iterator[str]:
    # Every start of a process waits for this, and `Path.rglob` takes several times as long.
    for folder, subfolders, names in os.walk(package):
        subfolders[:] = [name for name in subfolders if name != "__pycache__"]
        yield from (f"{folder}/{name}" for name in names if name.endswith(".py"))


def _stamp(file: str) -> tuple[int, int, int] | None:
    """Return a file's inode, size and modification time, or None if it cannot be read."""
    try:
        status = os.stat(file)
    except OSError:
        return None
    return status.st_ino, status.st_size, status.st_mtime_ns


def _is_from_import(error: Exception) -> bool:
    """Return True if `error` was raised while a module was being found, read, compiled or executed."""
    codes = (frame.f_code for frame, _ in walk_tb(error.__traceback__))
    return isinstance(error, ImportError | SyntaxError) or any(
        code.co_name == "<module>" or code.co_filename.startswith("<frozen importlib") for code in codes
    )
