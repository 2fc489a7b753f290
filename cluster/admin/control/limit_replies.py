"""A node's limits and their changes as numbers and codes, which the phone and the dashboard put into words."""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.control.pending import Difference
from cluster.io.settings.named_amounts import NamedAmount
from cluster.protocol.messages.changes.payees import ChangedPart
from cluster.protocol.requests.changes.amount_changes import AmountChange
from cluster.protocol.requests.changes.destinations_shown import DestinationShown


class Usage(Struct, frozen=True):
    """What is left of this node's part of a limit over time. `whose` is a requester or payee, or ""."""

    whose: str
    left: int
    exhausted: bool
    more_in_ms: int | None


class LimitShown(Struct, frozen=True):
    """A limit of one payment, or of the wallet over time.

    Attributes:
        field: the name under which `edit-limits` changes it, or "".
        measure: `sent`, `total` or `each` for one payment; `sum`, `fees`, `count` or `recipients` over time.
        limit: None if there is none.
        refuses: True if a payment above it is refused, and False if it goes to a later tier.
        period: `rolling` with `window_ms`, `day`, `week`, `month`, `year` or `lifetime`; "" for one payment.
        per: `recipient` or `initiator` if each has a limit of its own.
        part: how much of a limit over time this node may sign.
    """

    field: str
    measure: str
    limit: int | None
    refuses: bool
    may_be_unlimited: bool = False
    period: str = ""
    window_ms: int = 0
    per: str = ""
    part: int | None = None
    usage: tuple[Usage, ...] = ()


class ActionShown(Struct, frozen=True):
    """What a tier does: `approve`, `refuse`, `freeze`, or `demand` approvals, a grant or a wait.

    `people` has the number of approvers by role, and `signers` the nodes that must sign until `or_after_ms`.
    """

    does: str
    owner: bool = False
    number: bool = False
    people: dict[str, int] = {}
    distinct: int = 0
    grant: bool = False
    wait_ms: int = 0
    signers: tuple[str, ...] = ()
    or_after_ms: int | None = None


class TierShown(Struct, frozen=True):
    """A tier, or with an empty `name` the limits on every payment. `base` names the extended policy that has it.

    Attributes:
        payees: `anyone`, `own`, `listed`, or "" if the tier does not ask who is paid.
        has_more: True if it has conditions besides `payees`, `limits` and the fee.
        above: what happens to a payment that exceeds a limit which does not refuse.
        is_above_certain: False if another tier may apply to such a payment instead.
    """

    name: str
    base: str
    limits: tuple[LimitShown, ...]
    payees: str = ""
    action: ActionShown | None = None
    has_more: bool = False
    above: ActionShown | None = None
    is_above_certain: bool = True


class LimitsShown(Struct, frozen=True):
    """A wallet's limits at one node. `evil` of its `n` nodes are assumed malicious, and `t` can sign."""

    digest: str
    t: int
    n: int
    evil: int
    receive_only: bool
    has_deny_rules: bool
    tiers: tuple[TierShown, ...]


class FieldFault(Struct, frozen=True):
    """The error in one field of a form, in the form of an error reply."""

    field: str
    error: str
    code: str
    problem: str


class EditedPolicy(Struct, frozen=True):
    """The arguments for `review-policy` and `set-policy`, unless there are `faults`.

    If the edit can be proposed to all nodes, `parts` is the argument for `propose-amounts`, which makes `changes`.
    `ends` is then as in `AmountsShown`.
    """

    text: str
    base: str
    wallet: str
    faults: tuple[FieldFault, ...] = ()
    parts: tuple[ChangedPart, ...] = ()
    changes: tuple[AmountChange, ...] = ()
    warnings: tuple[str, ...] = ()
    ends: dict[str, str] = {}


class AmountsShown(Struct, frozen=True):
    """A policy's present `amounts`, and the `parts` of a proposal that would make the typed `changes`."""

    amounts: tuple[NamedAmount, ...]
    parts: tuple[ChangedPart, ...] = ()
    changes: tuple[AmountChange, ...] = ()
    warnings: tuple[str, ...] = ()
    ends: dict[str, str] = {}  # the titles, by id, of the waiting changes and proposals that it would end


class LimitChange(Struct, frozen=True):
    """One limit before and after a change of policy."""

    tier: str
    before: LimitShown
    after: LimitShown


class PolicyReview(Struct, frozen=True):
    """A change of policy, as its changed `limits` and all `others` differences.

    Attributes:
        direction: `first`, `same`, `tighter`, `looser` or `both`. The last two wait.
        owners: the other nodes whose owners must consent; `people` has the approvers by role.
        asks_again: True if the owner must approve once more after `cooldown_ms`.
        timed_by: the nodes that have timed this node's pending change.
        replaces: True if a pending change of this node would be dropped.
        ends: the titles, by id, of the waiting changes and proposals that a tightening would end at this node.
        wallets: the wallets to which this node's change applies.
        warnings: about a draft's rules on the chain, and about payments that exceed a total over time.
        destinations: those whose use changes, after the ones to `skip`. `more_destinations` did not fit.
    """

    direction: str
    limits: tuple[LimitChange, ...] = ()
    others: tuple[Difference, ...] = ()
    cooldown_ms: int = 0
    owners: tuple[str, ...] = ()
    people: dict[str, int] = {}
    asks_again: bool = False
    timed_by: tuple[str, ...] = ()
    replaces: bool = False
    wallets: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    destinations: tuple[DestinationShown, ...] = ()
    more_destinations: int = 0
    ends: dict[str, str] = {}
