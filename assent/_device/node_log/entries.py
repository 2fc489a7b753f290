"""The entries of a node's listing. Their fields are those of `assent node log --json`.

A request is dated when this node signed it, or else when it ended here, or else when it arrived. Its names, approvals
and policy are those of that moment. A change or a reply is dated when this node learned of it.
"""

from __future__ import annotations

from datetime import UTC, datetime
from enum import StrEnum

from msgspec import Struct

__all__ = [
    "Change",
    "Entry",
    "Outcome",
    "Payee",
    "PolicyUsed",
    "Reply",
    "RequestEntry",
    "Uncounted",
    "utc_time",
]

_LAST_SECOND = 253_402_300_799


def utc_time(at_ms: int) -> str:
    """Format a time as the books do. A time after the year 9999, from a wrong clock, reads as that year's end."""
    return datetime.fromtimestamp(min(at_ms // 1000, _LAST_SECOND), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class Outcome(StrEnum):
    """How a request ended, as far as this node knows. None of these says that a transaction was broadcast."""

    SIGNED = "signed"
    SIGNED_BY_OTHERS = "signed-by-others"
    PARTLY_SIGNED = "partly-signed"
    APPROVED = "approved"
    SETTLED = "settled"
    FAILED = "failed"
    REFUSED = "refused"
    REFUSED_BY_OTHERS = "refused-by-others"
    WITHDRAWN = "withdrawn"
    EXPIRED = "expired"
    CLOSED = "closed"
    OPEN = "open"


class Uncounted(StrEnum):
    """Why an approval did not count at this node."""

    WITHDRAWN = "withdrawn"
    OTHER_PSBT = "other-psbt"
    LAPSED = "lapsed"
    FROZEN = "frozen"
    SUSPENDED = "suspended"
    REMOVED = "removed"
    REQUESTER = "requester"
    ROLE = "role"
    NOT_NEEDED = "not-needed"
    NOT_APPROVED = "not-approved"
    UNKNOWN_TIER = "unknown-tier"


class Reply(Struct, frozen=True):
    """An approval or rejection by an approver, or by this node's owner.

    Attributes:
        key: the identity key in hex.
        time: when it reached this node.
        unverified_time: the time that the reply states, if that is more than a minute off.
    """

    name: str
    key: str
    is_owner: bool
    roles: tuple[str, ...]
    time: str
    why: Uncounted | None = None
    unverified_time: str | None = None


class Payee(Struct, frozen=True):
    """An output to others. `name` and `lists` are from this node's policy, and `unverified_name` from the request.

    `own_wallet` names another wallet of this node that has the address.
    """

    address: str
    sats: int
    name: str = ""
    lists: tuple[str, ...] = ()
    unverified_name: str = ""
    swap_to: str = ""
    own_wallet: str = ""


class PolicyUsed(Struct, frozen=True):
    """A policy of this node. `wallet` is "" for the default one, and `name` is "" if it no longer parses."""

    name: str
    version: int
    digest: str
    wallet: str


class _Dated(Struct, frozen=True, kw_only=True, tag_field="type"):
    """`time` is by this node's clock, and `record` is the number of the first record that the entry comes from.

    With `is_dated_by_bundle`, the node is an air-gapped signer, and its times are those at which bundles were made.
    """

    time: str
    record: int
    wallet: str
    kind: str
    is_dated_by_bundle: bool = False


class RequestEntry(_Dated, frozen=True, kw_only=True, tag="request"):
    """A request for a payment or a proof.

    Attributes:
        is_verified: False if only the request says which outputs are change or swaps. `unverified_change` has
            those outputs, and `sats` leaves them out.
        fee_sats: for a payment through channels, the cap.
        left_sats: what a settled payment through channels has cost, with its fee.
        reported_signers: as the coordinator listed them. A FROST signature does not prove who made it.
        replaces: the txids of the earlier signed transactions that spend one of the same coins.
        repeats: the id of an earlier request by which the same transaction was signed.
    """

    outcome: Outcome
    id: str
    txid: str | None
    requested: str
    requester: str
    sats: int | None
    fee_sats: int | None
    payees: tuple[Payee, ...]
    is_verified: bool
    unverified_change: tuple[Payee, ...]
    unverified_note: str
    unverified_origin: str
    approved_by: tuple[Reply, ...]
    not_counted: tuple[Reply, ...]
    rejected_by: tuple[Reply, ...]
    verdict: str
    codes: tuple[str, ...]
    policy: PolicyUsed | None
    grant: str | None = None
    replaces: tuple[str, ...] = ()
    repeats: str | None = None
    reported_signers: tuple[str, ...] = ()
    payment_hashes: tuple[str, ...] = ()
    left_sats: int | None = None
    proof_text: str | None = None
    proof_addresses: tuple[str, ...] = ()


class Change(_Dated, frozen=True, kw_only=True, tag="change"):
    """Anything else that an auditor must know. `by` has those who proposed it, consented to it or ordered it."""

    summary: str
    details: tuple[str, ...] = ()
    by: tuple[str, ...] = ()
    id: str | None = None
    policy: PolicyUsed | None = None


Entry = RequestEntry | Change
