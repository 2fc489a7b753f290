"""Applies a profile to nodes that joined the cluster after it may have been written."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace

from msgspec import structs

from policy.profile.profile import Profile, Tier


def with_later_roles(profile: Profile, roles: Collection[str]) -> Profile:
    """Return the profile with each of these roles in every `never_only` set, unless the file names that role.

    Otherwise any new node would complete a quorum that the set forbids. The digest stays that of the file.
    """
    if not roles:
        return profile
    unnamed = frozenset(roles).difference(_named_roles(profile))
    base = None if profile.base is None else with_later_roles(profile.base, roles)
    widened = replace(profile, tiers=tuple(_widened(tier, unnamed) for tier in profile.tiers), base=base)
    object.__setattr__(widened, "digest", profile.digest)
    return widened


def _named_roles(profile: Profile) -> Iterator[str]:
    yield from profile.change.nodes
    for quorum in (tier.quorum for tier in profile.tiers if tier.quorum is not None):
        yield from quorum.roles
        yield from (role for role, _ in quorum.policies)
        yield from (role for roles in quorum.never_only for role in roles)


def _widened(tier: Tier, roles: frozenset[str]) -> Tier:
    if tier.quorum is None:
        return tier
    never_only = tuple(never | roles for never in tier.quorum.never_only)
    return replace(tier, quorum=structs.replace(tier.quorum, never_only=never_only))
