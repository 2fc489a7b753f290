"""Lets a network-facing process give up access to the files of the other processes before it listens.

It uses Linux's Landlock, which has only allow rules. To hide a path, every other entry of each of the path's
ancestor directories is allowed.
"""

from __future__ import annotations

import ctypes
import os
import stat
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from cluster.io.presence import exists

__all__ = ["deny_reading", "deny_writing"]

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
"""Landlock's system call numbers, which are the same on every architecture."""

_WRITE_FILE, _READ_FILE = 1 << 1, 1 << 2
_TRUNCATE, _TRUNCATE_SINCE_ABI, _GET_ABI = 1 << 14, 3, 1
_CHANGE_DIRECTORY = 1 << 4 | 1 << 5 | 1 << 7 | 1 << 8 | 1 << 12
"""Removing a directory or a file, and making a directory, a file or a symbolic link. Renaming needs both."""

_PATH_BENEATH = 1
_PR_SET_NO_NEW_PRIVS = 38


class _Beneath(ctypes.Structure):
    """The C struct `landlock_path_beneath_attr`: a Linux sandbox rule that allows access beneath one path."""

    _layout_ = "ms"  # the only layout that ctypes packs; without bit fields it is also that of GCC
    _pack_ = 1
    _fields_ = (("allowed_access", ctypes.c_uint64), ("parent_fd", ctypes.c_int32))


def deny_reading(*hidden: Path) -> str:
    """Permanently deny reading files under `hidden`. Return "" on success, or the reason for failure.

    The restriction covers only this thread and those it starts, so call this before starting any thread.
    """
    return _deny(_READ_FILE, hidden)


def deny_writing(*protected: Path) -> str:
    """Like `deny_reading`, for changes. No entry can be made or removed directly in a directory above them either."""
    abi = ctypes.CDLL(None).syscall(_CREATE_RULESET, None, 0, _GET_ABI) if sys.platform == "linux" else 0
    truncate = (
        _TRUNCATE if abi >= _TRUNCATE_SINCE_ABI else 0
    )  # an older kernel refuses the whole set for this bit
    return _deny(_WRITE_FILE | truncate | _CHANGE_DIRECTORY, protected)


def _deny(access: int, hidden: Sequence[Path]) -> str:
    hidden_paths = tuple(path.resolve() for path in hidden if exists(path))
    libc = ctypes.CDLL(None, use_errno=True)
    if not hidden_paths:
        return ""
    if not hasattr(libc, "prctl"):
        return "the sandbox needs Linux"
    rules = libc.syscall(_CREATE_RULESET, ctypes.byref(ctypes.c_uint64(access)), ctypes.c_size_t(8), 0)
    if rules < 0:
        return f"this system has no Landlock ({_reason()})"
    try:
        for path in _allowed_paths(Path("/"), hidden_paths):
            _allow(libc, rules, path, access)
        if libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.syscall(_RESTRICT_SELF, rules, 0):
            return _reason()
    except OSError as error:
        return (error.strerror or "").lower()
    finally:
        os.close(rules)
    return ""


def _allowed_paths(directory: Path, hidden: Sequence[Path]) -> Iterator[Path]:
    """Yield paths that together cover all of `directory` except the `hidden` paths.

    Symlinks are skipped, because sandbox rules apply to their targets.
    """
    with os.scandir(directory) as entries:
        for entry in entries:
            path = Path(entry.path)
            if entry.is_symlink() or path in hidden:
                continue
            if any(path in hidden_path.parents for hidden_path in hidden):
                yield from _allowed_paths(path, hidden)
            else:
                yield path


def _allow(libc: ctypes.CDLL, rules: int, path: Path, access: int) -> None:
    try:
        descriptor = os.open(path, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
    except FileNotFoundError:
        return  # it was deleted after the directory was listed
    try:
        is_directory = stat.S_ISDIR(os.fstat(descriptor).st_mode)
        rule = _Beneath(access if is_directory else access & ~_CHANGE_DIRECTORY, descriptor)
        if libc.syscall(_ADD_RULE, rules, _PATH_BENEATH, ctypes.byref(rule), 0):
            raise OSError(ctypes.get_errno(), _reason())
    finally:
        os.close(descriptor)


def _reason() -> str:
    return os.strerror(ctypes.get_errno()).lower()
