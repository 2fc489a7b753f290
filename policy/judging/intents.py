"""Intents: a client device's signed statement of a spend, made before the spend is requested."""

from __future__ import annotations

from dataclasses import dataclass

from taproot import OutPoint


@dataclass(frozen=True, slots=True)
class Intent:
    """A payment intent: a client's signed advance statement of the payees, amounts and maximum fee of one
    spend.

    `id` is its 32-byte hash. `device` is the signing client, or "" if not in the roster. The spend must use the
    coin `outpoint`, so only one spend per intent can confirm. A node recovered after `made_at_ms` cannot know
    whether the intent was already used.
    """

    id: bytes
    device: str
    outpoint: OutPoint
    payments: tuple[tuple[bytes, int], ...]
    max_fee_sats: int
    expires_at_ms: int
    made_at_ms: int = 0
