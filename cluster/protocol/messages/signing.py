"""Messages of signing: the request, verdicts, nonces, the order to sign, partial signatures and the result."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.tags import Tags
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
    """A client's request to sign the inputs of a PSBT. `note` is unverified text from the client.

    Some policies require `intent`, a device's signed statement of payees and amounts. `leaf` names the recovery
    script to spend with, or is "" for the main spending path. `tags` name its token and its payments.
    """

    psbt: Annotated[bytes, Meta(max_length=MAX_PSBT_BYTES)]
    note: Note
    client_nonce: Bytes32
    intent: SignedMessage | None = None
    leaf: Annotated[str, Meta(max_length=31)] = ""
    tags: Tags | None = None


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


class Verdict(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's decision on a signing request. An approval lasts until `expires_at_ms`, at most 15 minutes
    ahead.

    `codes` are short reason tags, as the full reasons stay on the node. `need_nodes`, `roles`, `never_only` and
    `policies` limit the acceptable co-signers (`policy.Conditions`). So that peers can detect lost records,
    `lineage`, `chain_height` and `chain_head` give the generation number, length and hash of the node's record
    log.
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
