"""Gives a request the tags by which nodes know its token and its payments (docs/internals/payments.md).

A payment's tag is 16 bytes of an HMAC of its idempotency key, so that nodes cannot guess keys, or else its id. A
cancellation, rescue, refund, consolidation, funding or part of a move has no tags, so that none can block it. Nodes
and coordinators can tell which requests share a token or a payment.
"""

from __future__ import annotations

import hmac
import re
from dataclasses import dataclass, field

from assent._client.payment_state.database.doubts import can_pay_twice
from assent._client.payment_state.database.tagged_spends import earlier_spends
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import Attempt, Payment
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.messages.changes.tags import TAG_BYTES, Tags
from cluster.protocol.records.client.payments import Role

__all__ = ["Tagger"]

_COUNTED_KEY = re.compile(r"channels-[0-9a-f]{12}-[0-9]+")
"""The key of a move from savings for a channel. A recovered client counts from 1 again, for other moves."""


@dataclass(frozen=True, slots=True)
class Tagger:
    """Computes a client's tags. Its key derives from the seed, so a restored or recovered client gets the same ones."""

    secret: bytes = field(repr=False)

    @classmethod
    def of(cls, keys: ConnectionKeys) -> Tagger:
        """Derive the key from the transport secret, the only secret that every kind of unlocked client has."""
        return cls(hmac.digest(keys.transport().secret, b"assent/payment/tags", "sha256"))

    def tag(self, payment_id: bytes, key: str) -> bytes:
        """Return a payment's tag: the keyed hash of its idempotency key, or its id if no caller chose a key."""
        if not key or _COUNTED_KEY.fullmatch(key):
            return payment_id
        return hmac.digest(self.secret, key.encode(), "sha256")[:TAG_BYTES]

    def for_attempt(self, ledger: Ledger, payment: Payment, attempt: Attempt) -> Tags | None:
        """Return the tags of an attempt's request, or None if nothing that a token or a key has done may block it."""
        if not attempt.pays or not can_pay_twice(payment.record) or _is_owners_bump(payment, attempt):
            return None
        tags = tuple(self.tag(*named) for named in ledger.index.keys_of(payment.members or [payment.id]))
        earlier = earlier_spends(ledger.book, payment.id, tags)
        return Tags(payment.token or None, tags, tuple(txid for txid in earlier if txid != attempt.txid))

    def for_channels(self, payment: Payment) -> Tags:
        """Return the tags of a payment through channels. All its requests have one payment hash, so they name none."""
        return Tags(payment.token or None, (self.tag(payment.id, payment.record.key),), ())


def _is_owners_bump(payment: Payment, attempt: Attempt) -> bool:
    """A bump of an unsigned payment does not count: it may be the only spend that the nodes sign for the key."""
    is_bump = attempt.record.role is Role.BUMP and not attempt.record.is_by_token
    return is_bump and any(earlier.raw for earlier in payment.paying)
