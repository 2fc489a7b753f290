"""The request that asks a node about a draft, and its reply: the tier, and who must approve."""

from __future__ import annotations

from typing import Annotated

from msgspec import Struct, ValidationError, convert, field, to_builtins

from cluster.admin.control.request_fields import Flag, Hex, Id, Json, Text
from cluster.admin.control.requests import Request
from cluster.errors import UsageError
from cluster.protocol.messages.spending.payee_facts import ClaimedName, ClaimedNames
from cluster.protocol.payees.shown import Payment
from policy.budget.used_up import UsedUp

__all__ = ["DraftWeighed", "ForbiddenOutput", "Needs", "WeighDraft"]


class Needs(Struct, frozen=True, omit_defaults=True):
    """What one node's policy demands of a draft. Nobody who is suspended there is named, except in `suspended`.

    Attributes:
        nodes: how many nodes must approve, of this one and the `others`.
        required: those of `others` that must be among them, until `or_after_ms` has passed if that is not 0.
        people: the approvers of whom `people_needed` must approve, and among them all of `people_named`.
        own: `approve`, `wait` or `refuse`: what the policy says once the owner and those approvers have approved.
        tier: the tier that decides, or "".
        beyond_budget: the further nodes that the next tier requires, as it may at a node whose budget is used up.
            `people_beyond_budget` is how many approvers that tier asks for, if that is more.
        used_up: the budget of this node because of which it demands more than usual.
        suspended: the suspended nodes that the policy requires all the same.
        own_lasts_ms: how long the owner's approval counts, if the policy limits that.
        is_only_own: this node demands more than the wallet's threshold, and a quorum can do without it. Equal
            policies would prove nothing, since each node has its own budgets, grants and suspensions.
    """

    nodes: int
    others: list[str]
    required: list[str]
    people: list[str]
    people_needed: int
    own: str
    own_codes: list[str]
    me: str = ""
    tier: str = ""
    asks_owner: bool = False
    or_after_ms: int = 0
    people_named: list[str] = []
    beyond_budget: list[str] = []
    people_beyond_budget: int = 0
    used_up: UsedUp | None = None
    suspended: list[str] = []
    own_lasts_ms: int = 0
    is_only_own: bool = False


class ForbiddenOutput(Struct, frozen=True):
    """An output, with its script in hex, that the policy refuses even alone, and the rule's own words."""

    script: str
    sats: int
    reason: str


class DraftWeighed(Struct, frozen=True):
    """What a node's policy and records say about a draft.

    Attributes:
        payees: the result of `payees_of_draft`.
        signed_s: when the node signed the same payment from other coins, or 0.
        earlier_fee_sats: the fee of the transaction that a fee bump replaces.
        forbidden: the first payee for whom the policy refuses the draft, if one alone is the reason.
        refusals: the warnings about who has refused one of its payees before.
    """

    needs: Needs
    payees: list[Payment]
    is_frozen: bool
    signed_s: int
    earlier_fee_sats: int
    forbidden: ForbiddenOutput | None = None
    refusals: tuple[str, ...] = ()


def _names(request: Json, key: str) -> ClaimedNames:
    try:
        return convert(request.get(key, ()), ClaimedNames)
    except ValidationError:
        raise UsageError(f"{key} must be pairs of an output and a name", code="invalid-field") from None


def _contacts(request: Json, key: str) -> dict[str, str]:
    try:
        return convert(request.get(key, {}), dict[str, str])
    except ValidationError:
        raise UsageError(f"{key} must be names keyed by their addresses", code="invalid-field") from None


class WeighDraft(Request[DraftWeighed], frozen=True, tag="weigh-draft"):
    """Judge a PSBT without storing it. Unless `bumps` is empty, it must only raise the fee of that txid.

    `names` are what the draft calls its payees, and `contacts` the names that the owner has given to addresses.
    """

    wallet: Text
    psbt: Hex
    client: Id
    bumps: Text
    everything: Flag
    names: Annotated[tuple[ClaimedName, ...], _names] = ()
    contacts: Annotated[dict[str, str], _contacts] = field(default_factory=dict)

    def to_json(self) -> dict[str, object]:
        """Return the JSON object to send."""
        return super().to_json() | {"names": to_builtins(self.names)}
