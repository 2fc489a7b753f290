"""Limits how many of a device's transactions may go unsigned in an hour.

Nodes count refused and withdrawn requests against the client, and at their quota they take none of its requests. So
a stolen device could otherwise keep the first device from paying.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from threading import Lock

from assent._client.syncing.state import SyncedWallet
from cluster.errors import Refused
from cluster.protocol.records.client.payments import AttemptRecord
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS

__all__ = ["Allowance"]

MAX_UNSIGNED_PER_HOUR = 40
"""The limit for one device, over all wallets."""

_BYTES_PER_COUNT = 100_000
"""A transaction counts once more for this many bytes of its PSBT, because the nodes' quota limits bytes too."""


@dataclass(slots=True)
class _Use:
    at_ms: int
    txid: bytes
    count: int


@dataclass(slots=True)
class Allowance:
    """The transactions that each device has had stored lately. A restart forgets them."""

    _uses: dict[str, list[_Use]] = field(default_factory=dict)
    _lock: Lock = field(default_factory=Lock)

    def check(self, wallet: SyncedWallet, device: str) -> None:
        """Raise Refused if `device` may not have another transaction requested now."""
        since_ms = wallet.ledger.now_ms() - FAILED_WINDOW_MS
        with self._lock:
            recent = (use for use in self._uses.get(device, ()) if use.at_ms > since_ms)
            uses = self._uses[device] = [use for use in recent if not _is_signed(wallet, use.txid)]
        if sum(use.count for use in uses) >= MAX_UNSIGNED_PER_HOUR:
            raise Refused(
                f"too many transactions from {device} went unsigned in the last hour; wait, or use the first device",
                code="too-many-payments",
            )

    def add(self, device: str, attempt: AttemptRecord) -> None:
        """Count a stored attempt until it is signed, or for an hour."""
        with self._lock:
            uses = self._uses.setdefault(device, [])
            for use in uses:
                if use.txid == attempt.txid:
                    use.txid = b""  # that request has failed, whatever becomes of the new one
            uses.append(_Use(attempt.at_ms, attempt.txid, 1 + len(attempt.psbt) // _BYTES_PER_COUNT))


def _is_signed(wallet: SyncedWallet, txid: bytes) -> bool:
    index = wallet.ledger.index
    payment = index.load(index.owner(txid) or b"")
    return payment is not None and any(attempt.txid == txid and attempt.raw for attempt in payment.attempts)
