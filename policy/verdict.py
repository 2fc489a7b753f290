"""The result of judging a spend: one of four ordered outcomes, with its reasons."""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum

from msgspec import Struct

from policy.budget.bookings import Booking
from policy.quorum import Conditions, RoleWait

NOT_CAUGHT_UP = "this node must first learn from its coordinators whether anybody has cancelled the spend"
"""The end of a reason whose wait is over, at a node that has not caught up."""


class Outcome(IntEnum):
    """The outcomes, ordered from most permissive to strictest, so that `max` picks the one that wins."""

    APPROVE = 0
    ASK = 1
    WAIT = 2
    REFUSE = 3


def strictest(outcomes: Iterable[Outcome]) -> Outcome:
    """Return the strictest outcome, or REFUSE if there are none, because then nothing approved the spend."""
    return max(outcomes, default=Outcome.REFUSE)


class Reason(Struct, frozen=True):
    """One rule's finding in a verdict. `tag` is the rule's code, and `line` its line in the policy (0 if built in)."""

    tag: str
    line: int
    text: str
    outcome: Outcome
    awaits_catch_up: bool = False
    """True if the time of a wait is over, but the node may have missed a cancellation."""
    tier: str = ""
    """The name of the tier that the reason is about, if any."""
    follows_rejection: bool = False
    """True if an approver is asked only because they have recently rejected a payment to these payees."""


class Tally(Struct, frozen=True):
    """How many approvals by people of `role` a tier has and needs. An empty role counts different people.

    Those must have one of the tier's roles, unless it names none and so takes the approval `of_anybody`.
    """

    role: str
    have: int
    need: int
    of_anybody: bool = False


class Judgement(Struct, frozen=True):
    """One node's judgement of one spend under one profile.

    `reasons` lists all reasons, strictest first. `booking` must be stored atomically with the partial
    signature; it is None unless the spend is approved. `question` describes the spend to the owner, and is
    empty unless the owner must reply. `asks_owner` and `asks_people` name the missing approvals. `number` is
    True if the owner must also enter the number shown on the requesting device, and `unlocked` if the owner may
    approve without the passphrase. `wait_until_ms` is the policy time at which to judge again. `notices` are
    notifications for the owner. If `freezes` is True, this node must freeze the wallet in the same commit.
    `role_wait` is the wait after which fewer roles must sign, if a tier has one. `tallies` counts the approvals
    of the tiers that lack some, and `awaited_people` names the approvers whose own approval is missing.
    `again_ms` is an earlier time at which to judge again, because of the policy's days and hours, and
    `delay_since_ms` the start that they give the delay. `owner_within_ms` and `people_within_ms` are how long the
    owner's and the approvers' approvals count, if a tier limits that.
    """

    outcome: Outcome
    reasons: tuple[Reason, ...]
    conditions: Conditions
    policy_digest: bytes
    booking: Booking | None
    question: tuple[str, ...]
    asks_owner: bool = False
    asks_people: tuple[str, ...] = ()
    number: bool = False
    unlocked: bool = False
    wait_until_ms: int | None = None
    notices: tuple[str, ...] = ()
    freezes: bool = False
    role_wait: RoleWait | None = None
    tallies: tuple[Tally, ...] = ()
    awaited_people: tuple[str, ...] = ()
    again_ms: int | None = None
    delay_since_ms: int | None = None
    owner_within_ms: int | None = None
    people_within_ms: int | None = None

    @property
    def codes(self) -> tuple[str, ...]:
        """The codes of the rules behind this outcome. Other parties may see these codes, but never the reasons'
        texts.
        """
        return tuple(dict.fromkeys(r.tag for r in self.reasons if r.outcome is self.outcome))
