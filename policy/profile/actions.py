"""Typed forms of a rule's `then:` and `quorum:`."""

from __future__ import annotations

from dataclasses import dataclass

from policy.profile.values import NOBODY, People, Plain
from policy.quorum import Conditions


@dataclass(frozen=True, slots=True)
class Ask:
    """The approvals that a spend needs: the owner's, a number per role, and a number of distinct approvers.

    `within_ms` is how long an approval stays valid; None means as long as the request is open. If `match` is
    True, the owner must also enter the number shown on the requesting device.
    """

    owner: bool = True
    people: People = NOBODY
    distinct: int = 0
    within_ms: int | None = None
    match: bool = False

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return (int(self.owner), self.people.plain(), self.distinct, self.within_ms, int(self.match))


@dataclass(frozen=True, slots=True)
class Wait:
    """A delay before signing, during which approvers with a role in `cancel` can cancel the spend.

    All checks run again when the delay ends. `delay_ms` and `expires_ms` count from when this node first
    delayed the spend. If `expires_ms` is None, the spend expires only with its request.
    """

    delay_ms: int
    expires_ms: int | None = None
    cancel: tuple[str, ...] = ()

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return (self.delay_ms, self.expires_ms, tuple(sorted(self.cancel)))


@dataclass(frozen=True, slots=True)
class Action:
    """A tier's action on a matching spend: refuse, freeze, or approve once its requirements are met.

    `grant` requires the owner's pre-approval of the spend. `ask` and `wait` can be combined. With no field set,
    the spend is approved at once.
    """

    refuse: bool = False
    freeze: bool = False
    grant: bool = False
    ask: Ask | None = None
    wait: Wait | None = None

    @property
    def words(self) -> str:
        """The action's keywords, such as "ask and wait"."""
        if self.freeze:
            return "freeze"
        if self.refuse:
            return "refuse"
        parts = ["grant"] if self.grant else []
        parts += ["ask"] if self.ask is not None else []
        parts += ["wait"] if self.wait is not None else []
        return " and ".join(parts) or "approve"

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return (
            int(self.refuse),
            int(self.freeze),
            int(self.grant),
            None if self.ask is None else self.ask.plain(),
            None if self.wait is None else self.wait.plain(),
        )


def plain_conditions(conditions: Conditions | None) -> Plain:
    """Return the canonical form of a tier's quorum requirements, for the profile's digest."""
    if conditions is None:
        return None
    return (
        conditions.need_nodes,
        tuple(sorted(conditions.roles)),
        tuple(sorted(tuple(sorted(roles)) for roles in conditions.never_only)),
        tuple(sorted((role, tuple(sorted(digests))) for role, digests in conditions.policies)),
    )
