"""An invoice as a user or a program asks for it."""

from __future__ import annotations

import re
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.protocol.records.client.payments import MAX_KEY_CHARS
from taproot.spend import MAX_MONEY_SATS

__all__ = ["InvoiceWish"]

MAX_NOTE_BYTES = 639
"""The longest description that BOLT 11 can encode."""

_SHORTEST_S, _LONGEST_S = 60, 365 * 86_400


@dataclass(frozen=True, slots=True)
class InvoiceWish:
    """An invoice to create; raises UsageError if it is invalid.

    The payer sees `note`, or instead `description_hash`, which is a SHA-256 in hex. The same `key` always means the
    same invoice. `token` is the id of the API token that asks, if one does. With `must_be_payable`, for a
    caller that can be shown no warning, no invoice is made whose payment would fail.
    """

    amount_msat: int
    note: str = ""
    life_s: int = 3600
    key: str | None = None
    description_hash: str | None = None
    token: bytes = b""
    must_be_payable: bool = False

    @property
    def hashed(self) -> bytes | None:
        """The description's hash as bytes."""
        return None if self.description_hash is None else bytes.fromhex(self.description_hash)

    def __post_init__(self) -> None:
        if not 0 < self.amount_msat <= 1000 * MAX_MONEY_SATS:
            raise UsageError(
                "an invoice needs an amount above 0, and at most all bitcoin", code="invalid-amount"
            )
        note = self.note.encode(errors="replace")
        if len(note) > MAX_NOTE_BYTES or note.decode() != self.note:
            raise UsageError(
                f"an invoice's note must be text of at most {MAX_NOTE_BYTES} bytes", code="invalid-note"
            )
        if self.description_hash is not None and not re.fullmatch("[0-9a-fA-F]{64}", self.description_hash):
            raise UsageError(
                "a description's hash must be its SHA-256, as 64 hex digits", code="invalid-description-hash"
            )
        if not _SHORTEST_S <= self.life_s <= _LONGEST_S:
            raise UsageError("an invoice must be valid for 1 minute to 365 days", code="invalid-duration")
        if self.key is not None and not (0 < len(self.key) <= MAX_KEY_CHARS and self.key.isprintable()):
            raise UsageError(f"a key must have 1 to {MAX_KEY_CHARS} printable characters", code="invalid-key")
