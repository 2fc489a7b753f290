"""What a node tells of its policy: why a verdict is so, what is left, and what a draft would say.

As in `cluster.admin.replies`, the names and the order of the fields are those of the JSON.
"""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType


class ReasonShown(Struct, frozen=True):
    """What one rule says of a request, and what would change that."""

    outcome: str
    tag: str
    line: int
    profile: str | None
    text: str
    advice: str


class VerdictShown(Struct, frozen=True):
    """Why a node thinks so of a request."""

    id: str
    wallet: str
    state: str
    pays: list[str]
    decision: str
    codes: list[str]
    reasons: list[ReasonShown]
    lines: list[str]


class BudgetShown(Struct, frozen=True):
    """One limit over time; `limit` is the wallet's, and `part` this node's."""

    profile: str
    tier: str | None
    line: int
    measure: str
    window: str
    whose: str | None
    limit: int
    part: int
    used: int
    left: int
    exhausted: bool
    more_in_ms: int | None
    all_in_ms: int | None
    lines: list[str]


class GrantBudget(Struct, frozen=True):
    """This node's part of a grant."""

    id: str
    sum_sats: int
    left_sats: int
    left_payments: int
    until_ms: int
    lines: list[str]


class WalletBudgets(Struct, frozen=True, kw_only=True):
    """What is left to a wallet; there is no digest where no policy is in force."""

    wallet: str
    digest: str | None
    part_of: str | UnsetType = UNSET
    clock_in_doubt: bool
    budgets: list[BudgetShown]
    grants: list[GrantBudget]


class SurpriseShown(Struct, frozen=True):
    """A past request of which a draft would have said something else."""

    id: str
    at_ms: int
    pays: list[str]
    said: str
    would: str
    signed: bool
    codes: list[str]
    reasons: list[str]


class Simulated(Struct, frozen=True, kw_only=True):
    """A draft tried on the past; the first two fields are left out where that past is a file."""

    wallet: str | UnsetType = UNSET
    newest: int | UnsetType | None = UNSET
    requests: int
    said: dict[str, int]
    would: dict[str, int]
    surprises: list[SurpriseShown]


class Dissent(Struct, frozen=True):
    """A request of which the draft in the shadow said something else."""

    id: str
    at_ms: int
    said: str
    would: str
    codes: list[str]
    note: str


class DraftShown(Struct, frozen=True):
    """A draft in the shadow, and how often it differed."""

    wallet: str | None
    since_ms: int
    text: str
    base: str | None
    differences: int
    newest: list[Dissent]


class Verdicts(Struct, frozen=True):
    """The verdicts on the requests that match an id prefix."""

    found: list[VerdictShown]


class BudgetReport(Struct, frozen=True):
    """The remaining budgets of each wallet."""

    wallets: list[WalletBudgets]


class ShadowReport(Struct, frozen=True):
    """The drafts that run in shadow mode."""

    drafts: list[DraftShown]


class ShadowSet(Struct, frozen=True):
    """The state of shadow mode after a change: True if a draft now runs."""

    shadow: bool
