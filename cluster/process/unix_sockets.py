"""Unix sockets as each system has them: long paths, stale files, and who is at the other end."""

from __future__ import annotations

import os
import socket
import stat
import struct
import sys
from collections.abc import Callable
from pathlib import Path

from cluster.errors import ConfigError, StateError


def clear_stale(path: Path) -> None:
    """Remove a socket that nobody listens at; StateError if somebody does, or if it is not a socket."""
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(mode):
        raise StateError(f"{path}: this is not a socket; move it away")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1)
        try:
            at_path(path, probe.connect)
        except (ConnectionRefusedError, FileNotFoundError):
            path.unlink(missing_ok=True)
            return
        except OSError:
            pass  # a full queue, or a slow answer: somebody lives there
    raise StateError(f"{path}: another Assent process is already running here")


def listen(path: Path, queue: int) -> socket.socket:
    """A socket that only this user may call; StateError when there can be none."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    before = os.umask(0o177)
    try:
        at_path(path, listener.bind)
        path.chmod(0o600)
        listener.listen(queue)
        listener.setblocking(False)
    except OSError as error:
        listener.close()
        raise StateError(f"{path}: cannot listen here ({(error.strerror or str(error)).lower()})") from None
    finally:
        os.umask(before)
    return listener


def at_path(path: Path, act: Callable[[str], None]) -> None:
    """Bind or connect to a path of any length: the system allows about 100 characters, a directory handle helps."""
    try:
        act(str(path))
        return
    except OSError as error:
        if error.errno is not None or sys.platform != "linux":
            raise
    directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        act(f"/proc/self/fd/{directory}/{path.name}")
    finally:
        os.close(directory)


LOCAL_PEERPID = 2  # macOS
_LOCAL_PEERCRED = 1  # SOL_LOCAL is 0; the number is the same on macOS and the BSDs


def uid_of(connection: socket.socket) -> int:
    """The user at the other end, as the system says; -1 if it does not say."""
    try:
        if sys.platform == "linux":
            return int(
                struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[1]
            )
        return int(struct.unpack_from("2I", connection.getsockopt(0, _LOCAL_PEERCRED, 76))[1])
    except (OSError, struct.error):
        return -1


def check_peer_known() -> None:
    """ConfigError on a system that does not say who calls."""
    left, right = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
    with left, right:
        if uid_of(left) != os.geteuid():
            raise ConfigError("this system does not say which user calls; refusing to open a control socket")
