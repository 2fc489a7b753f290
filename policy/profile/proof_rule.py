"""What a profile demands before its node signs a text with the wallet's addresses (BIP 322)."""

from __future__ import annotations

from collections.abc import Sequence

from policy.profile.actions import Action, Ask
from policy.profile.profile import Profile, Tier
from policy.profile.values import People
from policy.quorum import NO_DEMANDS, Conditions

PROOFS = "proofs"


def proof_tier(layer: Profile) -> Tier:
    """Return what one file, apart from its base, demands of a proof, in the form of a tier."""
    tiers = None if not layer.tiers and layer.base is not None else layer.tiers
    written, people = layer.proofs.value, layer.change.people
    return tier_for_proofs(written, people, tiers, layer.proofs.line, is_inherited=_has_key(layer.base))


def proof_tiers(profile: Profile) -> tuple[Tier, ...]:
    """Return the demands of a profile and of each of its bases, which all apply. The last one asks or refuses."""
    below = () if profile.base is None else proof_tiers(profile.base)
    return proof_tier(profile), *below


def tier_for_proofs(
    written: Ask | None, people: People, tiers: Sequence[Tier] | None, line: int = 0, *, is_inherited: bool
) -> Tier:
    """Return the demands of a file with these `proofs`, `change.people` and tiers (None if its base decides).

    Without the key, a file leaves the asking to a base that has it (`is_inherited`). If it approves no payment, it
    refuses proofs too, so that refusing everything remains a tightening.
    """
    signing = [tier for tier in tiers or () if not tier.then.refuse and not tier.then.freeze]
    if written is None and tiers is not None and not signing:
        return Tier(PROOFS, (), (), Action(refuse=True), line)
    ask = written or (None if is_inherited else Ask(people=people))
    return Tier(PROOFS, (), (), Action(ask=ask), line, quorum=_common_quorum(signing))


def _has_key(profile: Profile | None) -> bool:
    return profile is not None and (profile.proofs.value is not None or _has_key(profile.base))


def _common_quorum(tiers: Sequence[Tier]) -> Conditions:
    """Return what every tier demands of the signers for good, so that nodes which can never pay cannot prove."""
    quorums = [tier.quorum or NO_DEMANDS for tier in tiers]
    if not quorums:
        return NO_DEMANDS
    roles = set(quorums[0].roles).intersection(*(quorum.roles for quorum in quorums))
    excluded = dict.fromkeys(never for quorum in quorums for never in quorum.never_only)
    policies = [dict(quorum.policies) for quorum in quorums]
    return Conditions(
        min(quorum.need_nodes for quorum in quorums),
        () if any(tier.or_after_ms is not None for tier in tiers) else tuple(sorted(roles)),
        tuple(never for never in excluded if all(_excludes(quorum, never) for quorum in quorums)),
        tuple(
            (role, frozenset[bytes]().union(*(digests[role] for digests in policies)))
            for role in policies[0]
            if all(role in digests for digests in policies)
        ),
    )


def _excludes(quorum: Conditions, roles: frozenset[str]) -> bool:
    return any(roles <= never for never in quorum.never_only)
