"""What an air-gapped signer keeps in memory between two bundles, when another one must sign in between.

Only the last signer to choose its nonces can sign at once. Each earlier one holds 32 random bytes for each quorum,
from which its share derives the same nonces again. They are never stored, and reveal nothing without the share.

Nonces on disk, even a pool made in advance, would risk the share, since no file can detect a restore of the whole
disk.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import encode
from cluster.signer.node.node import MAX_CLOCK_JUMP_MS
from curve import tagged_hash

Pubnonces = tuple[bytes, ...]


class HeldNonces:
    """The randomness behind the public nonces of one answer. It is wiped if this process may have been copied.

    Args:
        clock: reads the device's clocks, of which only differences count.
        is_copied: returns True if this virtual machine was cloned or restored since the last call.
    """

    def __init__(self, clock: Callable[[], Now], is_copied: Callable[[], bool]) -> None:
        self._clock = clock
        self._is_copied = is_copied
        self._entropies: dict[Pubnonces, bytearray] = {}
        self._since = clock()
        self._purpose = b""
        self._life_ms = 0

    def begin(self, purpose: bytes, life_ms: int) -> None:
        """Wipe what is held, and start to watch the clocks for new nonces, which serve `purpose` for `life_ms`."""
        self.wipe()
        self._is_copied()  # an earlier copy has none of the new nonces
        self._since = self._clock()
        self._purpose = purpose
        self._life_ms = life_ms

    def add(self, random: bytes, derive: Callable[[bytes], Pubnonces]) -> Pubnonces:
        """Hold new randomness, and return the public nonces that `derive` makes of it."""
        # The clocks differ even if a restored device's random source repeats.
        entropy = tagged_hash("assent/held/entropy", random, encode(self._since))
        pubnonces = derive(entropy)
        self._entropies[pubnonces] = bytearray(entropy)
        return pubnonces

    def has(self, purpose: bytes, pubnonces: Pubnonces) -> bool:
        """Return True if these nonces can still sign."""
        return self.is_waiting() and purpose == self._purpose and pubnonces in self._entropies

    def take(self, purpose: bytes, pubnonces: Pubnonces) -> bytes:
        """Return the randomness of these nonces, once. Raise ValueError if it is not held."""
        if not self.has(purpose, pubnonces):
            raise ValueError("this device no longer has these nonces")
        entropy = self._entropies.pop(pubnonces)
        try:
            return bytes(entropy)
        finally:
            entropy[:] = bytes(len(entropy))

    def is_waiting(self) -> bool:
        """Return True if any nonces are held. First wipe them if they have expired, or after a sleep or a copy."""
        now, since = self._clock(), self._since
        ran_ms = now.monotonic_ms - since.monotonic_ms
        paused_ms = max(abs(now.wall_ms - since.wall_ms - ran_ms), now.asleep_ms - since.asleep_ms)
        if self._is_copied() or paused_ms > MAX_CLOCK_JUMP_MS or ran_ms > self._life_ms:
            self.wipe()
        return bool(self._entropies)

    def wipe(self) -> None:
        """Wipe all that is held."""
        while self._entropies:
            _, entropy = self._entropies.popitem()
            entropy[:] = bytes(len(entropy))
