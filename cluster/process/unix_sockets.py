"""Portable Unix socket helpers for long paths, stale socket files and peer credentials."""

from __future__ import annotations

import os
import socket
import stat
import struct
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster.errors import ConfigError, StateError


def clear_stale(path: Path) -> None:
    """Remove a stale socket file. Raise StateError if a process is listening on it or it is not a socket."""
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(mode):
        raise StateError(f"{path}: not a socket; move it away", code="not-a-socket")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1)
        try:
            at_path(path, probe.connect)
        except (ConnectionRefusedError, FileNotFoundError):
            path.unlink(missing_ok=True)
            return
        except OSError:
            pass  # a full backlog or a timeout means that a process is listening
    raise StateError(f"{path}: another Assent process is already running here", code="datadir-in-use")


def listen(path: Path, queue: int) -> socket.socket:
    """Return a non-blocking listening socket that only this user can connect to. Raise StateError on failure."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    previous_umask = os.umask(0o177)
    try:
        at_path(path, listener.bind)
        path.chmod(0o600)
        listener.listen(queue)
        listener.setblocking(False)
    except OSError as error:
        listener.close()
        raise StateError(
            f"{path}: cannot listen here ({(error.strerror or str(error)).lower()})", code="cannot-listen"
        ) from None
    finally:
        os.umask(previous_umask)
    return listener


def at_path(path: Path, act: Callable[[str], None]) -> None:
    """Bind or connect a Unix socket by calling `act(path)`. A path over the limit of about 100 bytes works too."""
    try:
        act(str(path))
        return
    except OSError as error:
        if error.errno is not None:
            raise
    with _short_name(path.parent) as directory:
        act(f"{directory}/{path.name}")


@contextmanager
def _short_name(directory: Path) -> Iterator[str]:
    if sys.platform == "linux":
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            yield f"/proc/self/fd/{descriptor}"
        finally:
            os.close(descriptor)
    else:
        # TMPDIR may be long itself. /tmp is sticky, so no other user can replace the link.
        link = Path(f"/tmp/assent-{os.urandom(16).hex()}")  # noqa: S108
        link.symlink_to(directory.absolute())
        try:
            yield str(link)
        finally:
            link.unlink()


LOCAL_PEERPID = 2  # macOS
_LOCAL_PEERCRED = 1  # SOL_LOCAL is 0; the number is the same on macOS and the BSDs


def uid_of(connection: socket.socket) -> int:
    """Return the user id of the peer process, or -1 if the system does not report it."""
    try:
        if sys.platform == "linux":
            return int(
                struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[1]
            )
        return int(struct.unpack_from("2I", connection.getsockopt(0, _LOCAL_PEERCRED, 76))[1])
    except (OSError, struct.error):
        return -1


def check_peer_known() -> None:
    """Raise ConfigError if the system does not report the user id of a Unix socket's peer."""
    left, right = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
    with left, right:
        if uid_of(left) != os.geteuid():
            raise ConfigError(
                "this system does not report which user connects to a socket; refusing to open a control socket",
                code="no-peer-credentials",
            )
