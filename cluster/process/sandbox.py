"""What a process that strangers reach gives up before it listens: to read the secrets that lie beside its own.

By Linux's Landlock. It knows no `all but this`, so everything is allowed that lies beside the way to what is hidden.
"""

from __future__ import annotations

import ctypes
import os
from collections.abc import Iterator, Sequence
from pathlib import Path

__all__ = ["shut_out"]

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
"""The numbers of the system calls, the same on each architecture."""

_READ_FILE = 1 << 2
_PATH_BENEATH = 1
_PR_SET_NO_NEW_PRIVS = 38


class _Beneath(ctypes.Structure):
    """`struct landlock_path_beneath_attr`."""

    _pack_ = 1
    _fields_ = (("allowed_access", ctypes.c_uint64), ("parent_fd", ctypes.c_int32))


def shut_out(*hidden: Path) -> str:
    """Read no file below these from now on; why that cannot be, or nothing.

    It holds for this thread and all that it begins, so it comes before others are there.
    """
    places = tuple(path.resolve() for path in hidden if path.exists())
    libc = ctypes.CDLL(None, use_errno=True)
    if not places:
        return ""
    if not hasattr(libc, "prctl"):
        return "only Linux can do this"
    rules = libc.syscall(_CREATE_RULESET, ctypes.byref(ctypes.c_uint64(_READ_FILE)), ctypes.c_size_t(8), 0)
    if rules < 0:
        return f"this system has no Landlock ({_reason()})"
    try:
        for path in _beside(Path("/"), places):
            _allow(libc, rules, path)
        if libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.syscall(_RESTRICT_SELF, rules, 0):
            return _reason()
    except OSError as error:
        return (error.strerror or "").lower()
    finally:
        os.close(rules)
    return ""


def _beside(directory: Path, hidden: Sequence[Path]) -> Iterator[Path]:
    """All that is not hidden, in as few pieces as it takes; what a link leads to stands under its own name."""
    with os.scandir(directory) as entries:
        for entry in entries:
            path = Path(entry.path)
            if entry.is_symlink() or path in hidden:
                continue
            if any(path in one.parents for one in hidden):
                yield from _beside(path, hidden)
            else:
                yield path


def _allow(libc: ctypes.CDLL, rules: int, path: Path) -> None:
    try:
        descriptor = os.open(path, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
    except FileNotFoundError:
        return  # it went away meanwhile
    try:
        rule = _Beneath(_READ_FILE, descriptor)
        if libc.syscall(_ADD_RULE, rules, _PATH_BENEATH, ctypes.byref(rule), 0):
            raise OSError(ctypes.get_errno(), _reason())
    finally:
        os.close(descriptor)


def _reason() -> str:
    return os.strerror(ctypes.get_errno()).lower()
