"""Lets a node approve a spend on conditions about who else signs it, and checks a quorum against them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

MAX_SETS = 2
"""The maximum number of `never_only` sets, and of roles under `policies`, in one tier."""

MAX_ROLES = 7
"""The maximum number of roles that one tier may require, or one `never_only` set may contain."""

MAX_TOLD_ROLES, MAX_TOLD_SETS = 16, 4
"""The most required roles, and the most `never_only` sets or `policies` entries, that one verdict can carry."""

MAX_DIGESTS = 4
"""The maximum number of policy digests that a tier may accept for one role."""


class Seat(Struct, frozen=True):
    """One signer in a quorum: its role, and the 32-byte digest of the policy under which it approved."""

    role: str
    policy_digest: bytes


class Conditions(Struct, frozen=True):
    """The requirements that an approval places on the quorum.

    The quorum needs at least `need_nodes` signers and must include all `roles`. It must not consist only of
    roles from one `never_only` set. A signer whose role is in `policies` must use one of the policy digests
    listed for that role.
    """

    need_nodes: int
    roles: tuple[str, ...] = ()
    never_only: tuple[frozenset[str], ...] = ()
    policies: tuple[tuple[str, frozenset[bytes]], ...] = ()

    def with_these(self, other: Conditions) -> Conditions:
        """Merge two sets of requirements on the signers into one that demands both."""
        return Conditions(
            max(self.need_nodes, other.need_nodes),
            tuple(dict.fromkeys((*self.roles, *other.roles))),
            tuple(dict.fromkeys((*self.never_only, *other.never_only))),
            tuple(dict.fromkeys((*self.policies, *other.policies))),
        )

    @property
    def too_many(self) -> bool:
        """True if there are more required roles or role sets than the size limits of a verdict message allow."""
        return (
            len(self.roles) > MAX_TOLD_ROLES or max(len(self.never_only), len(self.policies)) > MAX_TOLD_SETS
        )

    def faults(self, quorum: Sequence[Seat]) -> Iterator[tuple[str, str]]:
        """Yield a (tag, text) pair for each condition that `quorum` violates."""
        roles = {seat.role for seat in quorum}
        if len(quorum) < self.need_nodes:
            yield "policy-quorum-nodes", f"{len(quorum)} nodes, and {self.need_nodes} are needed"
        for role in self.roles:
            if role not in roles:
                yield "policy-quorum-roles", f"no signer has role {role}"
        for never in self.never_only:
            if roles <= never | {""}:  # a node with an unknown role must not bypass the rule
                yield "policy-quorum-never", f"never only {' and '.join(sorted(never))}"
        for role, digests in self.policies:
            if any(seat.role == role and seat.policy_digest not in digests for seat in quorum):
                yield (
                    "policy-quorum-policy",
                    f"{role} approved under a policy that is not listed for that role",
                )


NO_DEMANDS = Conditions(0)
"""Conditions that any quorum meets."""


class RoleWait(Struct, frozen=True):
    """A tier's wait for the nodes of `roles`. They must sign until the request's `age_ms` reaches `delay_ms`.

    `is_reported` is True if this device cannot count the age itself, and takes it from elsewhere.
    """

    roles: tuple[str, ...]
    delay_ms: int
    age_ms: int
    is_reported: bool = False

    @property
    def left_ms(self) -> int:
        """The time until others may sign in place of `roles`, or 0."""
        return max(0, self.delay_ms - self.age_ms)
