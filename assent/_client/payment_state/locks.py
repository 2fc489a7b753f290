"""One file lock per payment, which decides the process that drives it. The others only watch."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

__all__ = ["PaymentLocks"]

_PAUSED = b"\0"
"""Added to an id, this names the lock that a process holds while it has released the payment's own."""


class PaymentLocks:
    """The payment locks that this process holds. The operating system releases them if the process dies."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._held: dict[bytes, int] = {}

    def take(self, payment_id: bytes) -> bool:
        """Lock a payment without waiting. Return False if another process is driving it."""
        while payment_id not in self._held:
            path = self._path(payment_id)
            descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                os.close(descriptor)
                return False
            if os.fstat(descriptor).st_nlink:
                self._held[payment_id] = descriptor
            else:  # the previous holder removed the file after we opened it
                os.close(descriptor)
        return True

    def release(self, payment_id: bytes) -> None:
        """Unlock a payment, if this process has locked it."""
        if payment_id in self._held:
            self._path(payment_id).unlink(missing_ok=True)
            os.close(self._held.pop(payment_id))

    def is_driven_elsewhere(self, payment_id: bytes) -> bool:
        """Return True if another process has locked this payment."""
        if payment_id in self._held:
            return False
        is_free = self.take(payment_id)
        self.release(payment_id)
        return not is_free

    @contextmanager
    def released(self) -> Iterator[None]:
        """Let others, such as a cancellation, drive the payments during a wait. Afterwards take the free ones back."""
        held = list(self._held)
        for payment_id in held:
            self.take(payment_id + _PAUSED)
            self.release(payment_id)
        try:
            yield
            for payment_id in held:
                self.take(payment_id)
        finally:
            for payment_id in held:
                self.release(payment_id + _PAUSED)

    def is_attended_elsewhere(self, payment_id: bytes) -> bool:
        """Return True if another process drives this payment, or has `released` it only for a wait."""
        # The other process can change from either lock to the other between two looks.
        return any(map(self.is_driven_elsewhere, (payment_id, payment_id + _PAUSED, payment_id)))

    def close(self) -> None:
        """Release all locks."""
        for payment_id in list(self._held):
            self.release(payment_id)

    def _path(self, payment_id: bytes) -> Path:
        return self._folder / f"payment-{payment_id.hex()}.lock"
