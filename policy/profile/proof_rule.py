"""What a profile demands before its node signs a text with the wallet's addresses (BIP 322)."""

from __future__ import annotations

from policy.profile.actions import Action, Ask
from policy.profile.profile import Profile, Tier
from policy.quorum import NO_DEMANDS, Conditions

PROOFS = "proofs"


def proof_tier(layer: Profile) -> Tier:
    """Return what one file, apart from its base, demands of a proof, in the form of a tier."""
    return Tier(PROOFS, (), (), Action(ask=_ask_of(layer)), layer.proofs.line, quorum=_common_quorum(layer))


def proof_tiers(profile: Profile) -> tuple[Tier, ...]:
    """Return the demands of a profile and of each of its bases, which all apply. The last always asks somebody."""
    below = () if profile.base is None else proof_tiers(profile.base)
    return proof_tier(profile), *below


def _ask_of(layer: Profile) -> Ask | None:
    """Return whom a file asks. Without the key it leaves that to a base that has it, or else takes the default."""
    if layer.proofs.value is not None:
        return layer.proofs.value
    return None if _has_key(layer.base) else Ask(people=layer.change.people)


def _has_key(profile: Profile | None) -> bool:
    return profile is not None and (profile.proofs.value is not None or _has_key(profile.base))


def _common_quorum(layer: Profile) -> Conditions:
    """Return what every signing tier demands of the signers, so that nodes which can never pay cannot prove either."""
    signing = [tier for tier in layer.tiers if not tier.then.refuse and not tier.then.freeze]
    quorums = [tier.quorum or NO_DEMANDS for tier in signing]
    if not quorums:
        return NO_DEMANDS
    first, has_wait = quorums[0], any(tier.or_after_ms is not None for tier in signing)
    return Conditions(
        min(quorum.need_nodes for quorum in quorums),
        () if has_wait else tuple(role for role in first.roles if all(role in q.roles for q in quorums)),
        tuple(
            dict.fromkeys(
                roles
                for quorum in quorums
                for roles in quorum.never_only
                if all(any(roles <= other for other in q.never_only) for q in quorums)
            )
        ),
        tuple(entry for entry in first.policies if all(entry in q.policies for q in quorums)),
    )
