"""The bodies of the statements by which a node proposes a looser policy and says how that has ended."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Bytes33, Code, Count, Millis, SignedMessage

MAX_TEXT_BYTES = 256 * 1024
"""The size limit of a profile, or of its base profile, in a record or message."""

MAX_CHANGE_BYTES = 500 * 1024
"""The size limit of all texts of one change together, since they travel in one message."""

MAX_WAIT_MS = 90 * 86_400_000
"""How long a change may wait beyond its cooldown before it expires."""

OUTLASTS_MS = 7 * 86_400_000
"""How long the statements about a change outlast it, so that no machine drops a cancellation that still matters."""

CHANGE_LIFE_MS = 36_500 * 86_400_000
"""The longest life of those statements. It depends on the cooldown, which a policy may make as long as it likes."""

ProfileText = Annotated[str, Meta(max_length=MAX_TEXT_BYTES)]

MAX_SEALED_BYTES = 2 * MAX_TEXT_BYTES + 1024


class PolicyChange(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's announcement that it wants to loosen its policy. Receivers compare the old and new texts
    themselves.

    The change's id hashes the node, wallet, both digests, `version`, `since_ms` and `nonce`. The mandatory
    waiting period began at `counts_from_ms` on the node's clock. While that clock is untrusted (`in_doubt`),
    only the node's running time counts.
    """

    version: Count
    base_digest: Bytes32
    digest: Bytes32
    since_ms: Millis
    nonce: Bytes32
    text: ProfileText
    base: ProfileText
    old_text: ProfileText
    old_base: ProfileText
    counts_from_ms: Millis
    in_doubt: bool


class PolicyConsent(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A reply to a policy change at `node`. Only the records of releases up to 15 have it."""

    node: Bytes32
    change_id: Bytes32
    yes: bool


class PolicyEnded(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's notice that its pending policy change has ended. `code` says how, and `by` who ended it.

    About another party's proposal, it only vouches that the cancellation of `by` counted.
    """

    change_id: Bytes32
    code: Code
    by: Bytes32


# Messages with which an approver reads a node's active policy.


class PolicyQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An approver's request for the policy that `node` applies to a wallet. `key` is a new public key."""

    node: Bytes32
    key: Bytes33


class PolicyAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's answer to `person`, encrypted under the ECDH secret of `key` and the query's key."""

    person: Bytes32
    key: Bytes33
    sealed: Annotated[bytes, Meta(max_length=MAX_SEALED_BYTES)]


class PolicyQueryRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A query for `node` or its answer, relayed unchanged. With neither, the coordinator cannot ask that node."""

    node: Bytes32
    letter: SignedMessage | None
