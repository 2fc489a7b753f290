"""Intents: a client device's signed statement of a spend, made before the spend is requested."""

from __future__ import annotations

from dataclasses import dataclass

from taproot import OutPoint


@dataclass(frozen=True, slots=True)
class Intent:
    """A signed intent: the payments, the maximum fee, one required coin and an expiry time.

    `id` is the intent's 32-byte hash. `device` is the signing client, or "" if it is not in the roster. The
    spend must use `outpoint`, so two spends under one intent can never both confirm. `made_at_ms` is the
    creation time; a node recovered after that cannot know whether the intent was used.
    """

    id: bytes
    device: str
    outpoint: OutPoint
    payments: tuple[tuple[bytes, int], ...]
    max_fee_sats: int
    expires_at_ms: int
    made_at_ms: int = 0
