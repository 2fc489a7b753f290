"""Detects that this virtual machine was cloned or restored from a snapshot, using Linux's vmgenid driver.

A copied process must not reuse its nonces. The kernel sends a uevent (`NEW_VMGENID=1`) on an unprivileged
netlink socket. If the hypervisor, the kernel or a sandbox does not provide it, only the clock checks remain
(docs/security/threats.md).
"""

from __future__ import annotations

import socket
from contextlib import suppress

__all__ = ["CopyWatch"]

_KOBJECT_UEVENT = 15
_KERNEL_GROUP = 1
_EVENT = b"NEW_VMGENID=1"
_MOST_BYTES = 8192
_MOST_AT_ONCE = 256


class CopyWatch:
    """Listens for the kernel's report that this VM was cloned or restored. A poll is one non-blocking system call."""

    def __init__(self) -> None:
        self._socket: socket.socket | None = None
        with suppress(OSError, AttributeError):
            kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC
            opened = socket.socket(socket.AF_NETLINK, kind, _KOBJECT_UEVENT)
            try:
                opened.bind((0, _KERNEL_GROUP))
            except OSError:
                opened.close()
                raise
            self._socket = opened

    @property
    def listens(self) -> bool:
        """True if this process is listening for VM clone events. Not every hypervisor sends such events."""
        return self._socket is not None

    def pollables(self) -> tuple[int, ...]:
        """Return the descriptor that becomes readable when `copied` has something to read."""
        return () if self._socket is None else (self._socket.fileno(),)

    def copied(self) -> bool:
        """Return True if the kernel has reported since the previous call that this VM was cloned or restored."""
        if self._socket is None:
            return False
        is_copied = False
        for _ in range(_MOST_AT_ONCE):
            try:
                message, sender = self._socket.recvfrom(_MOST_BYTES)
            except BlockingIOError:
                break
            except OSError:
                return True  # events were lost, and one of them may have reported a copy
            is_copied = is_copied or is_copy(message, sender)
        return is_copied

    def close(self) -> None:
        """Close the socket. Safe to call twice."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None


def is_copy(message: bytes, sender: tuple[int, int]) -> bool:
    """Return True if a uevent reports that this VM was cloned or restored, and the kernel (netlink port 0) sent it."""
    return sender[0] == 0 and _EVENT in message.split(b"\0")
