"""Splits a profile into layers, one for itself and one for each base that it extends, so they can be compared."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from policy.comparing.implying import Ground, ground_of
from policy.judging.rescuing import reads_chain, rescue_tier
from policy.profile.actions import Ask
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import Clause, Deny, IntentRule, Profile, RescueRule, Tier
from policy.profile.setting import FEE_MAX, SETTINGS
from policy.profile.swap_limits import SwapLimits
from policy.profile.values import CoinSet, Plain
from policy.profile.windows import Velocity
from taproot import Network

if TYPE_CHECKING:
    from policy.profile.channels import ChannelRule


@dataclass(frozen=True, slots=True)
class Layer:
    """One policy file's own rules in comparable form: no line numbers, and nothing inherited from a parent.

    `tiers` is None if the file relies on its parent's tiers. `settings` has one value per entry of SETTINGS.
    `oracles` are those that give this file its facts, even if a parent names them.
    """

    name: str
    network: Network
    ground: Ground
    settings: tuple[int | None, ...]
    velocity: tuple[Velocity, ...]
    deny: tuple[Deny, ...]
    tiers: tuple[Tier, ...] | None
    receive_only: bool
    leaves: frozenset[str] | None
    frozen: CoinSet
    intents: IntentRule | None
    change: ChangeRule
    rescue: RescueRule | None
    freeze_ms: int | None
    drills: int | None
    swaps: SwapLimits | None
    refuses_swaps: bool
    oracles: Plain
    channels: ChannelRule | None
    proofs: Ask | None


Layers = tuple[Layer, ...]
"""A profile and its bases, the extending profile first."""


def layers_of(profile: Profile) -> Layers:
    """Return the rules of a profile and of each base that it extends, one `Layer` for each file."""
    layers: list[Layer] = []
    listed, current = profile.listed_scripts, profile
    while True:
        layers.append(_layer(current, listed))
        if current.base is None:
            return tuple(layers)
        current = current.base


def _layer(profile: Profile, listed: frozenset[bytes]) -> Layer:
    left_to_base = not profile.tiers and profile.base is not None
    intents = profile.intents
    return Layer(
        profile.name,
        profile.network,
        ground_of(profile, listed),
        tuple(profile.value(setting) for setting in SETTINGS),
        profile.velocity or (),
        tuple(
            replace(rule, line=0, clauses=_bare(rule.clauses), unless=_bare(rule.unless))
            for rule in profile.deny
        ),
        None if left_to_base else tuple(_bare_tier(tier) for tier in profile.tiers),
        profile.receive_only.value,
        profile.allowed_leaves,
        profile.frozen_coins,
        None if intents is None else replace(intents, line=0),
        replace(profile.change, line=0),
        None if profile.rescue is None else replace(profile.rescue, line=0),
        profile.freeze_ms.value if profile.base is not None else profile.others_freeze_ms,
        profile.drills.value if profile.base is not None else profile.drills_a_day,
        profile.swaps,
        profile.swaps is None and profile.base is None,
        None if profile.oracles is None else profile.oracles.plain(),
        profile.channels,
        profile.proofs.value,
    )


def _bare(clauses: tuple[Clause, ...]) -> tuple[Clause, ...]:
    return tuple(sorted((replace(clause, line=0) for clause in clauses), key=lambda clause: clause.key))


def _bare_tier(tier: Tier) -> Tier:
    return replace(
        tier, line=0, clauses=_bare(tier.clauses), limits=_bare(tier.limits), unless=_bare(tier.unless)
    )


def rescue_ways(layers: Layers) -> Layers | None:
    """Return the rules that apply to a rescue (emergency sweep), or None if the profile allows no rescue."""
    if layers[-1].rescue is None:
        return None
    return tuple(
        replace(
            layer,
            settings=tuple(
                (None if layer.rescue is None else layer.rescue.fee_sats)
                if setting is FEE_MAX
                else None
                if setting.key.startswith("limits.")
                else layer.settings[index]
                for index, setting in enumerate(SETTINGS)
            ),
            velocity=(),
            deny=tuple(rule for rule in layer.deny if layer.oracles is None or not reads_chain(rule)),
            tiers=None if layer.rescue is None else (rescue_tier(layer.rescue),),
            intents=None,
            rescue=None,
        )
        for layer in layers
    )
