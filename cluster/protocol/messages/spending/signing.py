"""Messages of signing: the request, verdicts, nonces, the order to sign, partial signatures and the result."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.changes.tags import Tags
from cluster.protocol.messages.spending.payee_facts import ClaimedNames, Recognitions
from cluster.protocol.messages.types import (
    MAX_NODES,
    Bytes32,
    Bytes66,
    Code,
    Count,
    Millis,
    Note,
    Psig,
    SignedMessage,
    TaskSignatures,
)

MAX_INPUTS = 1_700
"""The most inputs in a request, about as many as fit in a standard transaction."""

MAX_PSBT_BYTES = 512 * 1024
"""The size limit of a request's PSBT, in bytes."""

MAX_CODES = 32
"""The most reason codes in a verdict."""

MAX_FINAL_BYTES = MAX_PSBT_BYTES + 250 * 1024
"""The size limit of a finalised transaction, almost twice that of a standard one."""


class Request(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's request to sign the inputs of a PSBT. `note` and `names` are unverified text from the client.

    Some policies require `intent`, a device's signed statement of payees and amounts. `leaf` names the recovery
    script to spend with, or is "" for the main spending path. `tags` name its token and its payments.
    """

    psbt: Annotated[bytes, Meta(max_length=MAX_PSBT_BYTES)]
    note: Note
    client_nonce: Bytes32
    intent: SignedMessage | None = None
    leaf: Annotated[str, Meta(max_length=31)] = ""
    tags: Tags | None = None
    names: ClaimedNames = ()


class Propose(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's Request, relayed by the coordinator."""

    request: SignedMessage


class Decision(IntEnum):
    """A node's decision on a request, ordered from most to least permissive."""

    APPROVE = 0
    ASK = 1
    WAIT = 2
    REFUSE = 3


Role = Annotated[str, Meta(min_length=1, max_length=31, pattern=r"^[a-z0-9-]+\Z")]
MAX_TOLD_SET = 8
"""The most roles of one `never_only` set in a verdict."""

Roles = Annotated[tuple[Role, ...], Meta(max_length=MAX_TOLD_SET)]
Digests = Annotated[tuple[Bytes32, ...], Meta(max_length=4)]


MAX_TOLD_PEOPLE, MAX_TOLD_REFUSALS, MAX_TOLD_OUTPUTS, MAX_TOLD_SUSPENDED = 8, 4, 16, 18
"""The most tallies or named approvers, earlier refusals, forbidden outputs and suspended parties in a `Report`."""

MAX_TOLD_SECONDS, MAX_TOLD_COUNT = 10**10 - 1, 9_999
"""A sender caps what it has from others at these, since nobody could read its verdict otherwise."""

Seconds = Annotated[int, Meta(ge=0, le=MAX_TOLD_SECONDS)]
Few = Annotated[int, Meta(ge=0, le=MAX_TOLD_COUNT)]
Bytes4 = Annotated[bytes, Meta(min_length=4, max_length=4)]
Bytes8 = Annotated[bytes, Meta(min_length=8, max_length=8)]


class SignerWait(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's wait for the nodes that its policy names (`quorum.or_after`). The age is rounded down.

    `is_reported` is True if the node cannot count the age itself.
    """

    age_s: Seconds
    delay_s: Seconds
    is_reported: bool = False

    @property
    def left_s(self) -> int:
        """The time until others may sign in their place, or 0."""
        return max(0, self.delay_s - self.age_s)


class RoleCount(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """How many approvals by people of `role` a node has and needs (`policy.verdict.Tally`)."""

    role: Annotated[str, Meta(max_length=31, pattern=r"^[a-z0-9-]*\Z")]
    have: Few
    need: Few
    of_anybody: bool = False


class PayeeRefused(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An earlier refusal of `sats` to the payee of a request's `output`, and of `more` of its other payees.

    `party` is the start of the identity key of an approver, or of a node whose owner refused.
    """

    output: Few
    more: Few
    at_s: Seconds
    sats: Annotated[int, Meta(ge=0, le=10**16)]
    party: Bytes8


class PayeeRemoved(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The removal of the payee of a request's `output`, and of `more` of its other payees, from the policies."""

    output: Few
    more: Few
    at_s: Seconds
    party: Bytes8


class Remaining(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Which of a verdict's demands will remain once the owner approves. `roles` has indexes into its roles.

    `wait_left_s` is what will be left of the wait for those roles, if that is more than the verdict reports, or 0.
    """

    need_nodes: Few
    roles: Annotated[tuple[Few, ...], Meta(max_length=16)]
    asks_people: bool
    has_delay: bool
    wait_left_s: Seconds = 0


class Report(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a verdict tells screens. No signer acts on it. It reveals no limit, and of the lists only what it pays.

    Attributes:
        tallies: the approvals of the tiers that lack some.
        people: the approvers who must answer, because they have rejected a payment to these payees.
        needs_owner: the node waits, and lacks its owner's approval too.
        is_catching_up: the time of a wait is over, but the node may have missed a cancellation.
        delay_ends_s: the Unix time at which a delay ends, or 0.
        approval_lasts_s: how long the node counts an approver's approval, or 0 if there is no limit.
        forbidden: in a refusal, the outputs whose payees the node refuses at any amount.
        repeat_of: the start of the id of a signed request that paid the same.
        suspended: the start of the identity key of each suspended node or approver.
        used_up: the fields of a `UsedUp`, with the times in seconds.
        remaining: the demands that will remain once the owner approves, unless all will.
        payees: what the node knows about each output that pays somebody, as far as that fits into the verdict.
    """

    tallies: Annotated[tuple[RoleCount, ...], Meta(max_length=MAX_TOLD_PEOPLE)] = ()
    people: Annotated[tuple[Role, ...], Meta(max_length=MAX_TOLD_PEOPLE)] = ()
    needs_owner: bool = False
    is_catching_up: bool = False
    delay_ends_s: Seconds = 0
    approval_lasts_s: Seconds = 0
    forbidden: Annotated[tuple[Few, ...], Meta(max_length=MAX_TOLD_OUTPUTS)] = ()
    repeat_of: Bytes4 | None = None
    refusals: Annotated[tuple[PayeeRefused, ...], Meta(max_length=MAX_TOLD_REFUSALS)] = ()
    removal: PayeeRemoved | None = None
    suspended: Annotated[tuple[Bytes4, ...], Meta(max_length=MAX_TOLD_SUSPENDED)] = ()
    used_up: tuple[bool, Seconds, Seconds] | None = None
    remaining: Remaining | None = None
    payees: Recognitions = ()

    @property
    def asks_people(self) -> bool:
        """True if the node says which approvers it lacks."""
        return bool(self.tallies or self.people)

    @property
    def least_wait_s(self) -> int:
        """What the owner's approval will leave of a wait for other nodes, if it sets the wait back, or 0."""
        return self.remaining.wait_left_s if self.remaining else 0


NO_REPORT = Report()


SMALL_VERDICT_BYTES, LARGE_VERDICT_BYTES = 5 * 1024, 48 * 1024


def verdict_limit(decision: Decision, members: int) -> int:
    """Return the size limit of a verdict. One that waits has room for a batch's payees, which all members' share.

    An approval or a refusal stays small, since it is stored and passed on.
    """
    if decision in (Decision.APPROVE, Decision.REFUSE):
        return SMALL_VERDICT_BYTES
    return max(SMALL_VERDICT_BYTES, min(LARGE_VERDICT_BYTES, 5 * LARGE_VERDICT_BYTES // members))


class Verdict(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's decision on a signing request. An approval lasts until `expires_at_ms`, at most 15 minutes
    ahead.

    `codes` are short reason tags, as the full reasons stay on the node. `need_nodes`, `roles`, `never_only` and
    `policies` limit the acceptable co-signers (`policy.Conditions`). So that peers can detect lost records,
    `lineage`, `chain_height` and `chain_head` give the generation number, length and hash of the node's record
    log. `is_rescue` marks the approval of a spend that the node's policy defines as a rescue. Only screens read
    `report`.
    """

    decision: Decision
    codes: Annotated[tuple[Code, ...], Meta(max_length=MAX_CODES)]
    spend_id: Bytes32
    policy_digest: Bytes32
    lineage: Count
    chain_height: Millis
    chain_head: Bytes32
    need_nodes: Count
    roles: Annotated[tuple[Role, ...], Meta(max_length=16)]
    never_only: Annotated[tuple[Roles, ...], Meta(max_length=4)]
    policies: Annotated[tuple[tuple[Role, Digests], ...], Meta(max_length=4)]
    expires_at_ms: Millis
    signer_wait: SignerWait | None = None
    is_rescue: bool = False
    report: Report = NO_REPORT


class NonceRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's request for fresh nonces from a node that has already approved."""

    attempt: Count


class Nonces(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's public nonces for one signing session, one per input that needs one. They expire at
    `expires_at_ms`.

    An air-gapped signer sends nonces and signatures together, so its header already names the session.
    """

    pubnonces: Annotated[tuple[Bytes66, ...], Meta(max_length=MAX_INPUTS)]
    expires_at_ms: Millis


class OrderEntry(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One chosen signer's signed approval and nonces, which the coordinator shows to the other signers."""

    verdict: SignedMessage
    nonces: SignedMessage


class Order(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's request for partial signatures. `entries` has each chosen node's approval and nonces.

    `outsiders` lists the chosen signers that are not nodes. Their nonces are in the request's PSBT.
    """

    entries: Annotated[tuple[OrderEntry, ...], Meta(min_length=1, max_length=MAX_NODES)]
    outsiders: Annotated[tuple[Count, ...], Meta(max_length=16)] = ()


class PartialSignatures(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's partial signatures for one session, one per input, and the digest of the policy it signed under.

    Each signature is 32 bytes, or a complete 64-byte signature for a single key in a script leaf.
    """

    psigs: Annotated[tuple[Psig, ...], Meta(min_length=1, max_length=MAX_INPUTS)]
    policy_digest: Bytes32


class Gone(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's reply that it will not sign, usually because its nonces were used, expired or lost in a restart.

    If the reason is an unacceptable co-signer, `about` identifies that co-signer. Otherwise `about` is zeros.
    """

    code: Code
    about: Bytes32 = bytes(32)


class Busy(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A reply that the sender cannot handle the message now, and that it should be resent after `retry_after_ms`."""

    retry_after_ms: Millis


class Withdraw(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's withdrawal of its earlier approval of a signing request. `code` gives the reason."""

    code: Code


class Final(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The result of signing: each input's signatures, the signers and the finalised transaction.

    The receiver verifies all of it. An input has one signature or, for a leaf with several keys, one per key
    (empty for a key that did not sign).
    """

    signatures: Annotated[tuple[TaskSignatures, ...], Meta(min_length=1, max_length=MAX_INPUTS)]
    signers: Annotated[tuple[Count, ...], Meta(min_length=1, max_length=MAX_NODES)]
    transaction: Annotated[bytes, Meta(max_length=MAX_FINAL_BYTES)]


class SignerPart(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One participant's nonces and partial signatures in a session. A field is empty until it has been provided."""

    participant: Count
    pubnonces: Annotated[tuple[Bytes66, ...], Meta(max_length=MAX_INPUTS)]
    psigs: Annotated[tuple[Psig, ...], Meta(max_length=MAX_INPUTS)]


class PartlySigned(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's notice that the nodes have signed and that only external (non-node) signers are missing."""

    parts: Annotated[tuple[SignerPart, ...], Meta(min_length=1, max_length=MAX_NODES)]


class Cosigned(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The signatures that external (non-node) signers add to a request after the nodes have signed.

    `parts` holds partial signatures. If the last signer aggregated them, `signatures` holds the result instead.
    """

    parts: Annotated[tuple[SignerPart, ...], Meta(max_length=16)] = ()
    signatures: Annotated[tuple[TaskSignatures, ...], Meta(max_length=MAX_INPUTS)] = ()
