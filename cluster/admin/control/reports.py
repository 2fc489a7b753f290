"""Control socket replies about a node's policy: explained verdicts, remaining budgets, and tests of draft
policies.

As in `cluster.admin.control.replies`, field names and order are those of the JSON.
"""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType


class ReasonShown(Struct, frozen=True):
    """The outcome of one policy rule for a request, with advice on what would change it."""

    outcome: str
    tag: str
    line: int
    profile: str | None
    text: str
    advice: str


class VerdictShown(Struct, frozen=True):
    """A node's verdict on a request, with its reasons."""

    id: str
    wallet: str
    state: str
    pays: list[str]
    decision: str
    codes: list[str]
    reasons: list[ReasonShown]
    lines: list[str]


class BudgetShown(Struct, frozen=True):
    """A spending limit for a time window. `limit` applies to the whole wallet, and this node may sign `part` of it."""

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
    """This node's allowance under a grant (pre-approval): the total in sats, and the sats and payments remaining."""

    id: str
    sum_sats: int
    left_sats: int
    left_payments: int
    until_ms: int
    lines: list[str]


class WalletBudgets(Struct, frozen=True, kw_only=True):
    """A wallet's remaining budgets and grants (pre-approvals). `digest` is the policy's hash, or None if no policy."""

    wallet: str
    digest: str | None
    part_of: str | UnsetType = UNSET
    clock_in_doubt: bool
    budgets: list[BudgetShown]
    grants: list[GrantBudget]


class SurpriseShown(Struct, frozen=True):
    """A past request on which a draft policy's verdict (`would`) differs from the actual verdict (`said`)."""

    id: str
    at_ms: int
    pays: list[str]
    said: str
    would: str
    signed: bool
    codes: list[str]
    reasons: list[str]


class Simulated(Struct, frozen=True, kw_only=True):
    """The result of simulating a draft policy on past signing requests.

    `newest` is the limit on how many were replayed. It and `wallet` are unset if a history file was the source.
    """

    wallet: str | UnsetType = UNSET
    newest: int | UnsetType | None = UNSET
    requests: int
    said: dict[str, int]
    would: dict[str, int]
    surprises: list[SurpriseShown]


class Dissent(Struct, frozen=True):
    """A live request on which a draft policy's verdict (`would`) differed from the active policy's verdict (`said`)."""

    id: str
    at_ms: int
    said: str
    would: str
    codes: list[str]
    note: str


class DraftShown(Struct, frozen=True):
    """A draft policy being tried without enforcement. `differences` counts its disagreements with the active one."""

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
    """The draft policies that are evaluated beside the active ones without being enforced (shadow mode)."""

    drafts: list[DraftShown]


class ShadowSet(Struct, frozen=True):
    """The reply to `SetShadow`. `shadow` is True if a draft policy is now evaluated beside the active one."""

    shadow: bool
