"""What a profile demands before its node signs a text with the wallet's addresses (BIP 322)."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import inf

from policy.profile.actions import Action, Ask
from policy.profile.profile import Profile, RescueRule, Tier
from policy.profile.values import Destinations, People
from policy.quorum import NO_DEMANDS, Conditions

PROOFS = "proofs"


@dataclass(frozen=True, slots=True)
class ProofSource:
    """The parts of one file that decide about proofs. `tiers` is None if its base decides about payments."""

    written: Ask | None
    people: People
    tiers: Sequence[Tier] | None
    rescue: RescueRule | None
    line: int = 0


@dataclass(frozen=True, slots=True)
class ProofRule:
    """What one file demands of a proof, in the form of tiers. Each of `waits` has only roles and an `or_after`."""

    tier: Tier
    waits: tuple[Tier, ...] = ()


def proof_rule(layer: Profile) -> ProofRule:
    """Return what one file, apart from its base, demands of a proof."""
    return rule_for_proofs(list(_sources(layer)))


def proof_tier(layer: Profile) -> Tier:
    """Return whom one file asks about a proof, and the signers that it demands for good."""
    return proof_rule(layer).tier


def proof_tiers(profile: Profile) -> tuple[Tier, ...]:
    """Return the demands of a profile and of each of its bases, which all apply. The last one asks or refuses."""
    below = () if profile.base is None else proof_tiers(profile.base)
    return proof_tier(profile), *below


def _sources(layer: Profile) -> Iterator[ProofSource]:
    tiers = None if not layer.tiers and layer.base is not None else layer.tiers
    yield ProofSource(layer.proofs.value, layer.change.people, tiers, layer.rescue, layer.proofs.line)
    yield from () if layer.base is None else _sources(layer.base)


def rule_for_proofs(files: Sequence[ProofSource]) -> ProofRule:
    """Return the demands of the first of `files`. The others are its bases.

    Without the key, a file leaves the asking to a base that has it. If it approves no payment, it refuses proofs too,
    so that refusing everything remains a tightening.
    """
    own = files[0]
    has_key = any(file.written is not None for file in files)
    rescue = frozenset[bytes]().union(*(file.rescue.to.scripts for file in files if file.rescue))
    ordinary = [tier for tier in own.tiers or () if not _is_for_rescue(tier, rescue)]
    signing = _signing(ordinary) or (_signing(own.tiers or ()) if has_key else [])
    if own.tiers is not None and not signing:
        return ProofRule(Tier(PROOFS, (), (), Action(refuse=True), own.line))
    ask = own.written or (None if has_key else Ask(people=own.people))
    # If only a rescue is left, the other tiers keep their quorum, or stopping them would ease proofs and wait.
    stopped = [] if _signing(ordinary) else [tier for tier in ordinary if tier.quorum]
    awaited = _awaited_roles((signing, stopped), own.tiers or ())
    lasting = Conditions(0, tuple(role for role, delay_ms in awaited.items() if delay_ms == inf))
    quorum = _common_quorum(signing).with_these(_common_quorum(stopped)).with_these(lasting)
    waits = (_wait(awaited, int(delay_ms), own.line) for delay_ms in sorted(set(awaited.values()) - {inf}))
    return ProofRule(Tier(PROOFS, (), (), Action(ask=ask), own.line, quorum=quorum), tuple(waits))


def _signing(tiers: Sequence[Tier]) -> list[Tier]:
    return [tier for tier in tiers if not tier.then.refuse and not tier.then.freeze]


def _is_for_rescue(tier: Tier, rescue_scripts: frozenset[bytes]) -> bool:
    """Return True if a tier pays a rescue address, and nobody else but the wallet itself.

    The tier `rescue` of the ready policies also counts without the key `rescue`, so that removing that key tightens.
    """
    values = (clause.value for clause in (*tier.clauses, *tier.limits) if clause.key == "pays_only")
    named = (value for value in values if isinstance(value, Destinations) and value.scripts)
    is_named = tier.name == "rescue"
    return any(it.within(Destinations(it.scripts if is_named else rescue_scripts, own=True)) for it in named)


def role_delays(tier: Tier) -> dict[str, float]:
    """Return for how long a tier demands each role, which is `inf` without `or_after`."""
    roles = (tier.quorum or NO_DEMANDS).roles
    return dict.fromkeys(roles, inf if tier.or_after_ms is None else tier.or_after_ms)


def _awaited_roles(groups: Sequence[Sequence[Tier]], tiers: Sequence[Tier]) -> dict[str, float]:
    """Return the roles that must sign a proof, and for how long.

    A tier that names several roles gives them joint control, which a laxer tier for small sums must not end. A single
    role, such as an air-gapped signer for the largest sums, counts only if every tier of a group names it.
    """
    demands = [
        *map(_common_roles, groups),
        *(delays for delays in map(role_delays, tiers) if len(delays) > 1),
    ]
    roles = sorted({role for delays in demands for role in delays})
    longest = {role: max(delays.get(role, 0) for delays in demands) for role in roles}
    return {role: delay_ms for role, delay_ms in longest.items() if delay_ms}


def _common_roles(tiers: Sequence[Tier]) -> dict[str, float]:
    each = [role_delays(tier) for tier in tiers]
    return {role: min(delays.get(role, 0) for delays in each) for delays in each[:1] for role in delays}


def _wait(awaited: dict[str, float], delay_ms: int, line: int) -> Tier:
    roles = tuple(role for role in awaited if awaited[role] == delay_ms)
    return Tier(PROOFS, (), (), Action(), line, quorum=Conditions(0, roles), or_after_ms=delay_ms)


def _common_quorum(tiers: Sequence[Tier]) -> Conditions:
    """Return what every tier demands of the signers besides roles, so that nodes which can never pay cannot prove."""
    quorums = [tier.quorum or NO_DEMANDS for tier in tiers]
    if not quorums:
        return NO_DEMANDS
    excluded = dict.fromkeys(never for quorum in quorums for never in quorum.never_only)
    policies = [dict(quorum.policies) for quorum in quorums]
    return Conditions(
        min(quorum.need_nodes for quorum in quorums),
        (),
        tuple(never for never in excluded if all(_excludes(tier, never) for tier in tiers)),
        tuple(
            (role, frozenset[bytes]().union(*(digests[role] for digests in policies)))
            for role in policies[0]
            if all(role in digests for digests in policies)
        ),
    )


def _excludes(tier: Tier, roles: frozenset[str]) -> bool:
    """Return True if nodes with only these roles can never sign in a tier."""
    quorum = tier.quorum or NO_DEMANDS
    needs_another = tier.or_after_ms is None and not roles.issuperset(quorum.roles)
    return needs_another or any(roles <= never for never in quorum.never_only)
