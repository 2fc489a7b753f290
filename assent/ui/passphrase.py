"""Checks the passphrase that is typed into the page, and keeps its keys for the one action that follows."""

from __future__ import annotations

import math
import secrets
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from assent._calls import UnlockedKeys
from cluster.errors import AuthenticationError, WrongPassphrase
from cluster.io.storage.datadir import DataDir
from cluster.protocol.machine.pacing import Backoff

__all__ = ["Owner", "Passphrases"]

PROOF_LIFE_S = 60.0
_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS = 1_000, 300_000


@dataclass(frozen=True, slots=True, repr=False)
class Owner:
    """The keys of this device's own member, and of the client that pays for it, which may be the same."""

    keys: UnlockedKeys
    client: UnlockedKeys


@dataclass(slots=True, repr=False)
class Passphrases:
    """Exchanges the passphrase for a proof that works once. Each wrong try doubles the pause before the next."""

    datadir: DataDir
    client: DataDir | None = None
    clock: Callable[[], float] = time.monotonic
    _trying: threading.Lock = field(default_factory=threading.Lock)
    _proofs: dict[str, tuple[float, Owner]] = field(default_factory=dict)
    _backoff: Backoff = field(default_factory=lambda: Backoff(_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS))
    _paused_until_s: float = 0

    def prove(self, passphrase: str) -> tuple[str, Owner]:
        """Return a proof and its keys. Raise WrongPassphrase, or AuthenticationError during a pause."""
        with self._trying:  # tries must not run side by side, or they would all pass the pause
            if (wait_s := math.ceil(self._paused_until_s - self.clock())) > 0:
                error = AuthenticationError(f"wait {wait_s} s before the next try", code="passphrase-paused")
                error.facts = {"wait_s": wait_s}
                raise error
            try:
                keys = UnlockedKeys(self.datadir, passphrase)
            except WrongPassphrase:
                self._paused_until_s = self.clock() + self._backoff.next_pause_ms() / 1_000
                raise WrongPassphrase("wrong passphrase") from None
            self._backoff.reset()
            owner = Owner(keys, keys if self.client is None else UnlockedKeys(self.client, passphrase))
        proof = secrets.token_urlsafe(24)
        self._proofs[proof] = self.clock() + PROOF_LIFE_S, owner
        timer = threading.Timer(PROOF_LIFE_S, self._proofs.pop, (proof, None))
        timer.daemon = True
        timer.start()
        return proof, owner

    def use(self, proof: str) -> Owner:
        """Use up a proof and return its keys. Raise AuthenticationError if it is missing, used or too old."""
        until_s, owner = self._proofs.pop(proof, (0.0, None))
        if owner is None or self.clock() > until_s:
            raise AuthenticationError("this needs the device's passphrase", code="passphrase-required")
        return owner
