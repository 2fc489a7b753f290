"""The single-use tokens that the wallet service gives to devices. They live in memory, so a restart voids them."""

from __future__ import annotations

import os
import time
from dataclasses import dataclass, field

from assent._client.payments.planning.plan import StalePlan
from assent._client.syncing.state import SyncedWallet

__all__ = ["MAX_TOKENS", "Tokens"]


LIFE_S = 600
"""How long a device may take to use a token."""

MAX_TOKENS = 32
"""The most tokens that one device has for one wallet. The oldest is dropped first."""


@dataclass(slots=True)
class Tokens[T]:
    """A value for each token. A token is valid only for the device and the wallet that it was issued for."""

    _issued: dict[tuple[bytes, str], dict[bytes, tuple[float, T]]] = field(default_factory=dict)

    def issue(self, wallet: SyncedWallet, device: str, value: T, token: bytes = b"") -> bytes:
        """Keep `value` under a new token, and return that. If `token` is given, it must be random and new."""
        issued, token = self._of(wallet, device), token or os.urandom(16)
        issued[token] = time.time() + LIFE_S, value
        for old in list(issued)[:-MAX_TOKENS]:  # two threads may serve one device
            issued.pop(old, None)
        return token

    def find(self, wallet: SyncedWallet, device: str, token: bytes) -> T:
        """Return a token's value. Raise StalePlan if the token is unknown or has expired."""
        found = self._of(wallet, device).get(token)
        if found is None or time.time() > found[0]:
            raise StalePlan("this request has expired, or the first device has restarted; try again")
        return found[1]

    def update(self, wallet: SyncedWallet, device: str, token: bytes, value: T) -> None:
        """Replace the value of a token that `find` has accepted."""
        issued = self._of(wallet, device)
        issued[token] = issued[token][0], value

    def discard(self, wallet: SyncedWallet, device: str, token: bytes) -> None:
        """Void a token."""
        self._of(wallet, device).pop(token, None)

    def _of(self, wallet: SyncedWallet, device: str) -> dict[bytes, tuple[float, T]]:
        return self._issued.setdefault((wallet.ledger.wallet_id, device), {})
