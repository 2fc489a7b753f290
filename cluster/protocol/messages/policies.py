"""Messages about loosening a policy: a node announces the change, and nodes and approvers consent to it or
cancel it.

Each is signed by its author and relayed unchanged, so the coordinator can drop a change but cannot forge one.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Bytes32, Code, Count, Millis, SignedMessage

MAX_TEXT_BYTES = 256 * 1024
"""The size limit of a profile, or of its base profile, in a record or message."""

MAX_CHANGE_BYTES = 500 * 1024
"""The size limit of all texts of one change together, since they travel in one message."""

CANCELLABLE_MS = 90 * 86_400_000
"""How long after its last announcement has expired an approver can still see and cancel a change."""

MAX_ANNOUNCED = 8
"""The most announced policy changes per node that a coordinator keeps to show to approvers."""

ProfileText = Annotated[str, Meta(max_length=MAX_TEXT_BYTES)]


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
    """The sender's consent to, or cancellation of, a policy change at `node` (an identity key)."""

    node: Bytes32
    change_id: Bytes32
    yes: bool


class PolicyEnded(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's notice that its pending policy change has ended. `code` says how, and `by` who ended it."""

    change_id: Bytes32
    code: Code
    by: Bytes32


class PolicyReceipt(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's confirmation that it has stored an approver's consent to a change of its policy."""

    change_id: Bytes32
    person: Bytes32


class PolicyRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A message about a policy change, relayed unchanged by a coordinator. `kind` is the kind of the inner message."""

    kind: Count
    letter: SignedMessage


class OpenChange(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An entry in the coordinator's list of policy changes for approvers: the change's id, its node and its wallet."""

    change_id: Bytes32
    node: Bytes32
    wallet_id: Bytes32


class ChangeList(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The recently announced policy changes. The announcements themselves are fetched separately."""

    changes: Annotated[tuple[OpenChange, ...], Meta(max_length=MAX_NODES * MAX_ANNOUNCED)]
