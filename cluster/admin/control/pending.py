"""Control socket replies that describe what awaits the owner's decision, such as signing requests.

Field names and order match the JSON, which omits fields that have their default value. A field keeps its
default if, for example, the request has ended.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import UNSET, Struct, UnsetType

from cluster.admin.control.end_replies import ChangeEnd
from cluster.protocol.payees.shown import Payment
from cluster.protocol.requests.changes.destinations_shown import DestinationShown, PayeeFileNeeded
from cluster.protocol.requests.still_needed import StillNeeded

if TYPE_CHECKING:
    from policy.comparing.diff import Diff


class InvoicePaid(Struct, frozen=True):
    """A Lightning invoice paid through a swap, with the provider's fee and the block height that allows a refund."""

    amount_sats: int
    provider_fee_sats: int
    words: str
    refund_height: int


class InvoiceOrdered(Struct, frozen=True, omit_defaults=True):
    """A Lightning invoice to pay through channels, with the most that routing may cost.

    `offer_id` and the `signer` of a blinded invoice are proven. `words` and `issuer` are only the payee's claims.
    """

    amount_msat: int
    max_fee_msat: int
    words: str
    payment_hash: str
    offer_id: str = ""
    signer: str = ""
    issuer: str = ""
    is_blinded: bool = False
    is_amount_chosen: bool = False


class ProofShown(Struct, frozen=True):
    """A text to sign (BIP 322) for `addresses`, which this device has derived from its own wallet.

    `same_text` has the ids of the other open requests in which the same client asks for this text with other
    addresses of the wallet, as in a proof of reserves.
    """

    text: str
    addresses: list[str]
    same_text: list[str]


class RequesterSays(Struct, frozen=True):
    """A request's unverified note and origin (a device's name)."""

    note: str
    origin: str


class ApprovalEnds(Struct, frozen=True):
    """When approvals stop counting, because of a policy's `within`.

    `at_ms` has those that end before the request expires at `request_ms`, by approver or by this node's name.
    `next_lasts_ms` is how long one would count that is given on this device now, unless it has given one.
    """

    at_ms: dict[str, int]
    next_lasts_ms: int | None
    request_ms: int


class Approvals(Struct, frozen=True, omit_defaults=True):
    """The names of a request's nodes and approvers, by their answers.

    `delayed` nodes wait for a policy's delay. The answers of those in `unknown` do not reach this device.
    `can_be_signed` is False if the nodes known to refuse leave no quorum. `still` says who must still act on an
    open request, if this device has seen the verdicts. The people in `lapsed` approved, but must do so again.
    Those who are `suspended` at the other nodes are in no list but that of refusals. If this node's owner has
    refused, `refusal_confirmed` names the other nodes whose receipts for that are here, and `refusal_unconfirmed` the
    rest.
    """

    approved: list[str]
    refused: list[str]
    delayed: list[str]
    missing: list[str]
    unknown: list[str]
    nodes_needed: int
    can_be_signed: bool
    still: StillNeeded | None = None
    lapsed: list[str] = []
    suspended: list[str] = []
    ends: ApprovalEnds | None = None
    refusal_confirmed: list[str] = []
    refusal_unconfirmed: list[str] = []

    def wait_for(self, approver: str) -> bool:
        """Return False only if this approver has approved, or the nodes say that they wait for others alone."""
        if self.still is not None and approver in self.still.names("approve"):
            return True  # also if an earlier approval has lapsed
        is_known = self.still is not None and not self.still.names("unknown", "answer", "connect")
        return not is_known and approver not in self.approved


def is_blocked(approvals: Approvals | None) -> bool:
    """Return True if every quorum needs a node that has refused the request."""
    return bool(approvals and approvals.still and approvals.still.is_blocked)


class BalanceUsed(Struct, frozen=True):
    """The balance by which a policy judged a request. If `is_lower_bound` is True, the real one may be higher."""

    sats: int
    is_lower_bound: bool
    from_oracles: bool


class _Matter(Struct, frozen=True, omit_defaults=True, tag_field="kind"):
    id: str
    wallet: str | None
    state: str

    @property
    def kind(self) -> str:
        """The value of the JSON field `kind`."""
        return str(self.__struct_config__.tag)


class RequestShown(_Matter, frozen=True, kw_only=True, tag="request"):
    """A signing request, as shown to the node's owner.

    `number` is True if the owner, to approve, must type the number displayed on the requesting device. `unlocked` is
    True if a token from `assent unlock` may be used to approve instead of the passphrase. A request with a
    `channel_payment` has no transaction, and its `fee_sats` is the fee cap. One with a `proof` signs a text, and has
    no amount, fee or payee.
    """

    expires_at_ms: int
    lines: list[str]
    warnings: list[str] | None = None
    warning_kinds: list[str] | None = None
    why: list[str]
    reasons: list[str]
    decision: str
    codes: list[str]
    number: bool | None = None
    unlocked: bool | None = None
    client: str
    note: str | None = None
    match_words: str | None = None
    sent_sats: int | None = None
    fee_sats: int | None = None
    change_sats: int | None = None
    payments: list[Payment] | None = None
    invoices: list[InvoicePaid] | None = None
    locked: dict[str, int | None] | UnsetType | None = UNSET
    lock_blocks_ahead: int | UnsetType | None = UNSET  # None if this node cannot tell
    unusual_fee: str | UnsetType | None = UNSET
    replaces: list[dict[str, str | int | None]] | None = None
    requester_says: RequesterSays | None = None
    approvals: Approvals | None = None
    txid: str | None = None
    asked_because: list[dict[str, str | int]] | None = None
    wait_ms: int | None = None  # what is left of the policy's delay
    awaited_roles: list[str] | None = None  # they must sign for another `awaited_ms`
    awaited_nodes: list[str] | None = None  # the names of the nodes with those roles
    awaited_ms: int | None = None
    balance: BalanceUsed | None = None
    channel_payment: InvoiceOrdered | None = None
    payment_progress: str | None = None  # of a channel payment: `sending`, `paid` or `failed`
    may_cancel: bool = False  # all devices have one owner, and this is no rescue
    own_wallets: dict[str, str] | None = None  # by address, our wallets that it pays
    funds_channel: dict[str, int | str] | None = (
        None  # the `sats` and the `peer`, which this node has checked
    )
    proof: ProofShown | None = None


class WalletProposed(_Matter, frozen=True, tag="wallet"):
    """A new wallet awaiting approval. The CLI computes `words`, the fingerprint that owners compare, from `charter`."""

    expires_at_ms: int
    lines: list[str]
    charter: str
    words: list[str] | None = None
    t: int | None = None
    holders: list[str] | None = None
    warnings: list[str] | None = None  # those of the `lines` that warn


class CopyAwaited(_Matter, frozen=True, tag="copy"):
    """A newly generated wallet that is waiting for the node's owner to verify a copy of the wallet's backup."""

    expires_at_ms: int
    lines: list[str]
    charter: str | None = None


class Difference(Struct, frozen=True):
    """One difference between two policy profiles. `line` is its line number in the file, or 0 if there is none."""

    direction: str
    path: str
    line: int
    text: str

    @classmethod
    def all_of(cls, diff: Diff) -> list[Difference]:
        """Return all differences of a comparison, in file order."""
        return [cls(change.direction.value, change.path, change.line, change.text) for change in diff.changes]


class ChangeShown(_Matter, frozen=True, kw_only=True, tag="policy-change"):
    """A summary of a proposed policy change. `own` is True if the policy is this node's rather than a peer's.

    For this node's policy, the summary includes the missing consents, the wait and its `end`. `version` is None
    once the policy change has ended.

    `destinations` has the addresses whose use changes, but for `more_destinations` that did not fit in a node's
    reply. A consent is refused until those, and the addresses in `payee_files_needed`, have been shown.

    Of another node's change, only its rule is known: it `needs` these consents, given or not, and its cooldown ends
    at `earliest_ms` or later. `is_announced` is True until it ends or expires. `cancellers` names those who may
    cancel it, and `cancelled_by` those who have. `heard` is True once its node has confirmed this device's reply.

    `open_at` names the nodes whose part is open: the change's own, until that has ended it.
    """

    version: int | None = None
    digest: str = ""
    base_digest: str = ""
    node: str = ""
    own: bool
    direction: str = ""
    changes: list[Difference] | None = None
    lines: list[str]
    missing_consents: list[str] | None = None
    consents: list[str] | None = None
    suspended: list[str] | None = None  # those who could consent if they were not suspended at this node
    missing: list[str] | None = None
    wait_ms: int | None = None
    announced_until_ms: int | None = None
    heard: bool | None = None
    can: list[str] | None = None
    destinations: list[DestinationShown] | None = None
    more_destinations: int = 0
    payee_files_needed: list[PayeeFileNeeded] | None = None
    needs: list[str] | None = None
    earliest_ms: int | None = None
    end: ChangeEnd | None = None
    cooldown_ms: int | None = None
    is_announced: bool = False
    cancellers: list[str] | None = None
    cancelled_by: list[str] | None = None
    open_at: list[str] | None = None


class PayeeAtNode(Struct, frozen=True):
    """What one node has signed about a proposal. Its `state` is `unknown` until it has signed anything.

    `why` is the node's code for a wait or an end, such as `differs` or `unchanged`, or "".
    """

    node: str
    state: str
    missing: list[str]
    takes_effect_at_ms: int | None
    why: str = ""


class PayeeProposed(_Matter, frozen=True, kw_only=True, tag="payee"):
    """A proposal to add a payee to the policies of all nodes. `wallet` is None for their default policies.

    `state` is `pending` until it ends as `in-force`, `cancelled`, `expired` or `not-taken`. `name` is only the
    proposer's claim. `missing` names whose consent it still needs, and `takes_effect_at_ms` is the earliest date, if
    one is known. `can` holds the replies that this device may give: `consent` and `cancel`. `is_asked` is True if
    the proposal waits for this device's consent. `lines` says all of this in words, and names no command;
    `standing` is the part of them about the replies and the nodes, and `at_nodes` that about the nodes alone.
    `warnings` name an earlier removal, or amounts that do not fit together. An added payee can be paid under `tiers`.
    `timed_by` names the other nodes that have timed the cooldown for this one, if it now asks its owner.
    `open_at` names the nodes whose part is open: it waits there, or they have signed nothing about it.
    `unnamed` describes the removals or lowerings that have ended it at a node, because it did not name them.
    `ended` has the ids of what it has ended at this node, in the result of the command that proposed it.
    """

    proposer: str
    name: str
    addresses: list[str]
    expires_at_ms: int
    consents: list[str]
    missing: list[str]
    takes_effect_at_ms: int | None
    nodes: list[PayeeAtNode]
    can: list[str]
    is_asked: bool
    lines: list[str]
    standing: list[str] = []
    warnings: list[str] = []
    made_at_ms: int = 0
    refusals: list[str] = []
    tiers: list[str] = []
    at_nodes: list[str] = []
    timed_by: list[str] = []
    open_at: list[str] = []
    unnamed: list[str] = []
    ended: tuple[str, ...] = ()


class RemovalProposed(PayeeProposed, frozen=True, kw_only=True, tag="payee-removal"):
    """The removal of a payee from the policies of all nodes. It is `in-force` at a node that no longer lists it.

    `unconfirmed` names the nodes that may still list it, and `is_enough` is True if they cannot sign without another.
    """

    unconfirmed: list[str]
    is_enough: bool


class AmountShown(Struct, frozen=True):
    """One amount of a policy before and after a proposal. `name` is what `assent policy amounts` takes.

    `old_sats` and `new_sats` are None for no limit, and for a count, a rate or a share.
    """

    name: str
    label: str
    old: str
    new: str
    is_raised: bool
    old_sats: int | None = None
    new_sats: int | None = None


class AmountsProposed(PayeeProposed, frozen=True, kw_only=True, tag="amounts"):
    """A proposal to change `amounts`, and nothing else, in the policies of all nodes. It has no name or addresses.

    If it `is_lowering`, it needs no cooldown and never expires.
    """

    amounts: list[AmountShown]
    is_lowering: bool = False


Proposed = PayeeProposed | RemovalProposed | AmountsProposed
Matter = RequestShown | WalletProposed | CopyAwaited | ChangeShown | Proposed


class DecisionResult(Struct, frozen=True):
    """The reply to an owner's decision. `answered` is True for an approval, and `about` is what was decided."""

    answered: bool
    about: Matter


class PolicySet(Struct, frozen=True, omit_defaults=True):
    """The result of proposing a profile: it is either active as `version`, or pending as `change`."""

    digest: str
    direction: str
    changes: list[Difference]
    in_force: bool
    version: int | None = None
    change: ChangeShown | None = None
    replaced: str | None = None  # the id of the pending change that this one has ended
    ended: tuple[str, ...] = ()  # the ids of the waiting changes and proposals that a tightening has ended


class PolicyWeighed(Struct, frozen=True):
    """A preview of switching to a new policy. `waits` is True if the switch would need consents and a delay."""

    digest: str
    waits: bool
    direction: str
    changes: list[Difference]
    ends: dict[str, str] = {}  # the titles, by id, of the waiting changes and proposals that it would end


class PendingMatters(Struct, frozen=True, omit_defaults=True):
    """Everything that waits for the owner's decision."""

    pending: list[Matter]
    left_out: tuple[str, ...] = ()
    """The ids of the signing requests beyond the number that was asked for."""


class FoundMatters(Struct, frozen=True):
    """The requests, wallets and policy changes that match an id prefix."""

    found: list[Matter]


class OpenRequests(Struct, frozen=True, omit_defaults=True):
    """The signing requests that have neither ended nor expired."""

    open: list[RequestShown]
    left_out: tuple[str, ...] = ()


class ChangeList(Struct, frozen=True):
    """This node's pending policy changes, then those of other nodes. An upgrade has ended those in `upgraded`."""

    changes: list[ChangeShown]
    upgraded: list[ChangeShown] = []
