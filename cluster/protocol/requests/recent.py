"""Keeps each client's newest signed requests, which nodes and coordinators list for the clients."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from cluster.protocol.messages.kinds import Final, SignedMessage
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.requests.proof_requests import is_proof

MAX_SIGNED, MAX_SIGNED_BYTES = 256, 4 * 1024 * 1024
"""How many of a client's newest signed requests for a wallet, and how many bytes of them, are kept."""


@dataclass(frozen=True, slots=True)
class RecentRequest:
    """A client's request, with the time at which this machine stored it. `final` is None while it is unsigned."""

    request_id: bytes
    client: bytes
    at_ms: int
    request: SignedMessage
    final: FinalRecord | None = None

    def entry(self) -> ActivityEntry:
        """Return the request as an entry of a list, without votes."""
        record = self.final
        final = None if record is None else Final(record.signatures, record.signers, record.transaction)
        return ActivityEntry(self.request_id, self.request, (), (), final)


class RecentlySigned:
    """The newest signed requests, by wallet and client, so that no client can push out another's."""

    def __init__(self) -> None:
        self._kept: dict[tuple[bytes, bytes], dict[bytes, RecentRequest]] = {}
        self._bytes = Counter[tuple[bytes, bytes]]()

    def add(self, wallet_id: bytes, signed: RecentRequest) -> None:
        """Keep a request that has just been signed, and drop the oldest beyond the limits."""
        if signed.final is not None and is_proof(signed.final.transaction):
            return  # clients read these lists as payments
        key = wallet_id, signed.client
        kept = self._kept.setdefault(key, {})
        if kept.setdefault(signed.request_id, signed) is signed:
            self._bytes[key] += len(signed.request.letter)
        while len(kept) > MAX_SIGNED or self._bytes[key] > MAX_SIGNED_BYTES:
            self._bytes[key] -= len(kept.pop(next(iter(kept))).request.letter)

    def of(self, wallet_id: bytes) -> Iterator[RecentRequest]:
        """Yield the requests for a wallet."""
        for (wallet, _), kept in self._kept.items():
            if wallet == wallet_id:
                yield from kept.values()
