"""Chooses the two amounts of `assent start --set-up tiers`."""

from __future__ import annotations

from functools import partial

from assent._device.joining.owner import Owner, TierAmount
from assent._device.policies.tiers import parse_larger, parse_small
from cluster.features.pairing.protocol.tiers import Tiers

__all__ = ["TiersChosen", "choose_tiers"]


class TiersChosen(Exception):
    """The owner of the device `name` took the offer of the tiers. The caller starts again with that set-up."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


def choose_tiers(small: str, larger: str, signer: str, earlier: Tiers | None, owner: Owner) -> Tiers:
    """Return the tiers with the given amounts. One that is "" comes from an interrupted run, or else from a prompt."""
    if earlier is not None:
        small, larger = small or f"{earlier.small_sats}sat", larger or f"{earlier.larger_sats}sat"
    usual = Tiers()
    if small:
        small_sats = parse_small(small)
    else:
        parse = partial(parse_small, where="the amount")
        parse = partial(parse, larger_sats=parse_larger(larger)) if larger else parse
        small_sats = owner.tier_amount(TierAmount.SMALL, usual.small_sats, parse)
    if larger:
        return Tiers(small_sats, parse_larger(larger, small_sats=small_sats), signer)
    parse = partial(parse_larger, where="the amount", small_sats=small_sats)
    default_sats = max(usual.larger_sats, 10 * small_sats)
    return Tiers(small_sats, owner.tier_amount(TierAmount.LARGER, default_sats, parse), signer)
