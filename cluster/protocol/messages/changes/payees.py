"""The bodies of the statements that change every node's policy: they add a payee, remove one, or change amounts.

A statement names the wallet, or none for the default policies. Replies and reports have its id as their subject.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Code, Count

MAX_ADDRESSES = 8
MAX_NAME_CHARS = 60

MAX_WORDS = 24
"""The most roles, and the most tiers, that a report names."""

MAX_PARTIES = 256
"""The most consents that a report lists."""

MAX_UNNAMED = 128
"""The most stops that a report lists."""

Date = Annotated[int, Meta(ge=0, le=2**43)]
Word = Annotated[str, Meta(min_length=1, max_length=64, pattern=r"^[a-z0-9_-]+\Z")]
Words = Annotated[tuple[Word, ...], Meta(max_length=MAX_WORDS)]
Name = Annotated[str, Meta(max_length=MAX_NAME_CHARS)]
Addresses = Annotated[
    tuple[Annotated[str, Meta(max_length=1_000)], ...], Meta(min_length=1, max_length=MAX_ADDRESSES)
]
Consents = Annotated[tuple[Annotated[bytes, Meta(max_length=8)], ...], Meta(max_length=MAX_PARTIES)]

MAX_PARTS = 8
MAX_ROWS = 128
"""The most rows in all the parts of one proposal."""

MAX_VALUE_CHARS = 48


# The part of a policy whose amounts a proposal changes: one tier, or the limits on every payment.
#
# A part is a flat list of values, so that a machine without the policy and without a YAML parser can show what changes.


class PartRow(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One value of a part, at a path such as `when.velocity.sum`. `new` is "" if it stays.

    An amount is a decimal number of its smallest unit, or `unlimited`.
    """

    path: Annotated[str, Meta(max_length=64, pattern=r"^[a-z0-9_.\[\]-]+\Z")]
    old: Annotated[str, Meta(max_length=MAX_VALUE_CHARS, pattern=r"^[ -~]*\Z")]
    new: Annotated[str, Meta(max_length=16, pattern=r"^[a-z0-9]*\Z")] = ""


class ChangedPart(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A whole tier, or with an empty `tier` the whole `limits`, old and new. The rows are sorted by path."""

    tier: Annotated[str, Meta(pattern=r"^([a-z][a-z0-9_-]{0,31})?\Z")]
    rows: Annotated[tuple[PartRow, ...], Meta(max_length=MAX_ROWS)]


ChangedParts = Annotated[tuple[ChangedPart, ...], Meta(max_length=MAX_PARTS)]


class PayeeState(StrEnum):
    """The state of a proposal at one node.

    `REMOVED` says that the policy has lost the proposal's effect: an added payee is gone, a removed one is back, or
    a lowered amount is higher again.
    """

    PENDING = "pending"
    IN_FORCE = "in-force"
    CANCELLED = "cancelled"
    EXPIRED = "expired"
    NOT_TAKEN = "not-taken"
    REMOVED = "removed"
    UPGRADED = "upgraded"


class ProposedPayee(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The payee of a proposal or of a removal. An address may also be `node:KEY` or a descriptor."""

    addresses: Addresses
    name: Name


class ProposedAmounts(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The old and new amounts of a proposal or of a lowering."""

    parts: ChangedParts


class PayeeName(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The name under which a node has added a payee, and whether it still lists it. It outlasts the proposal.

    `is_removed` tells clients, which read no removals, that one is the reason why it is no longer listed.
    """

    addresses: Addresses
    name: Name
    is_listed: bool
    is_removed: bool = False


class Demand(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A role of nodes or of approvers whose consent a policy demands, and how many such consents are lacking."""

    role: Word
    of_nodes: bool
    lacking: Count


Demands = Annotated[tuple[Demand, ...], Meta(max_length=MAX_WORDS)]


class PayeeReport(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a proposal waits for at a node, or its end there. It can never make another node loosen its policy.

    `why` is a code for an end or a wait, and `by` is who cancelled. `due_ms` is the end of the cooldown, or 0 if that
    is unknown. `cancel` has further roles that may cancel, and `tiers` those that will pay the payee. `consents` has
    the first 8 bytes of each key whose consent is stored. `unnamed` has the stops that the proposal failed to name.
    `missed` has the wallets whose own policies keep a higher amount than a lowering of the default policy.
    """

    state: Code
    why: Code = "none"
    by: Bytes32 | None = None
    due_ms: Date = 0
    needs_owner: bool = False
    demands: Demands = ()
    cancel: Words = ()
    tiers: Words = ()
    consents: Consents = ()
    unnamed: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_UNNAMED)] = ()
    missed: Words = ()
