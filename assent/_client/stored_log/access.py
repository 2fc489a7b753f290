"""Where a process gets the keys of a client's store. They derive from the seed, and are never written to a file."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Protocol
from weakref import WeakSet

from cluster.protocol.keys.seed import Keys

__all__ = ["Access", "KeyHolder"]


class KeyHolder(Protocol):
    """An object whose keys may be used for as long as it exists, such as those of an open `Wallet`."""

    store_keys: Keys | None


class Access:
    """`own` lasts as long as the process. `prompt` asks for the passphrase, and sets `own`."""

    def __init__(self) -> None:
        self.own: Keys | None = None
        self.prompt: Callable[[], object] | None = None
        self._holders = WeakSet[KeyHolder]()
        self._lock = threading.Lock()

    def borrow(self, holder: KeyHolder) -> None:
        """Use the keys of `holder` without keeping it alive."""
        with self._lock:
            self._holders.add(holder)

    @property
    def keys(self) -> Keys | None:
        """The client's keys, or None if this process has none now."""
        with self._lock:
            return self.own or next((holder.store_keys for holder in self._holders), None)
