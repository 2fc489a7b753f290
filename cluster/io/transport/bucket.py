"""Per-peer rate limits, applied before any work is spent on a message."""

from __future__ import annotations

from dataclasses import dataclass

__all__ = ["DEFAULT_ALLOWANCE", "Allowance", "Bucket", "PeerBuckets"]


@dataclass(frozen=True, slots=True)
class Allowance:
    """A peer's rate limit: messages and bytes per second, and the burst size of each."""

    letters_per_second: float
    letters_at_once: float
    bytes_per_second: float
    bytes_at_once: float


DEFAULT_ALLOWANCE = Allowance(500, 1000, 16 * 1024 * 1024, 64 * 1024 * 1024)
"""The default rate limit, far above a busy cluster's needs. A peer can cause at most 500 signature checks a second."""

EXCESS_PER_SECOND, EXCESS_AT_ONCE = 25.0, 250.0
"""The rate and burst size up to which a peer's over-limit messages are just dropped.

A peer that exceeds these too counts as flooding, since even reading its messages slows other peers.
"""


class Bucket:
    """A token bucket. Callers pass the time, in seconds on the monotonic clock."""

    __slots__ = ("_at", "_tokens", "_rate", "_size")

    def __init__(self, rate: float, size: float, now: float) -> None:
        self._rate = rate
        self._size = size
        self._tokens = size
        self._at = now

    def refill(self, now: float) -> float:
        """Add the tokens earned up to `now` and return the number available."""
        self._tokens = min(self._size, self._tokens + max(0.0, now - self._at) * self._rate)
        self._at = now
        return self._tokens

    def spend(self, tokens: float) -> None:
        """Remove tokens. The caller must have checked with `refill` that they are available."""
        self._tokens -= tokens

    def take(self, tokens: float, now: float, spare: float = 0.0) -> bool:
        """Remove tokens and return True, or return False if that would leave fewer than `spare`."""
        if fits := self.refill(now) >= tokens + spare:
            self.spend(tokens)
        return fits


class PeerBuckets:
    """One peer's rate limiter. It also counts rejected messages, to detect a peer that is flooding."""

    __slots__ = ("_bytes", "_excess", "_messages", "floods")

    def __init__(self, allowance: Allowance, now: float) -> None:
        self.floods = False
        self._excess = Bucket(EXCESS_PER_SECOND, EXCESS_AT_ONCE, now)
        self._messages = Bucket(allowance.letters_per_second, allowance.letters_at_once, now)
        self._bytes = Bucket(allowance.bytes_per_second, allowance.bytes_at_once, now)

    def admit(self, size: int, now: float) -> bool:
        """Return True and charge the buckets if a message of `size` bytes is within the limits.

        Otherwise return False, and set `floods` if the peer has sent too many over-limit messages.
        """
        if self._messages.refill(now) < 1 or self._bytes.refill(now) < size:
            self.floods = not self._excess.take(1, now)
            return False
        self._messages.spend(1)
        self._bytes.spend(size)
        return True
