"""Records of pending policy changes, a node's own and those of its peers (see `cluster.signer.node.policies`)."""

from __future__ import annotations

from cluster.protocol.messages.changes.policies import ProfileText
from cluster.protocol.messages.kinds import Bytes32, Code, Count, Millis, SignedMessage
from cluster.protocol.records.log import Body

Payees = tuple[tuple[Bytes32, bytes], ...]
"""Payee lists, each as its digest and packed content (`policy.profile.payee_lists`)."""


class ChangeProposed(Body, frozen=True):
    """The owner proposed loosening the policy. The record holds the new text and the inputs to the change's id.

    `since_ms` is the time of the proposal. `sure` is True if peers, not just the owner, had confirmed the
    clock.
    """

    version: Count
    base_digest: Bytes32
    digest: Bytes32
    since_ms: Millis
    nonce: Bytes32
    text: ProfileText
    base: ProfileText
    sure: bool = False


class ChangeListsProposed(ChangeProposed, frozen=True):
    """The owner proposed a looser policy that loads payee lists from files. `payees` holds those lists."""

    payees: Payees = ()


class ChangeDelayed(Body, frozen=True):
    """The cooldown of a policy change, of this node or a peer, counts from `since_ms` on this node's policy clock."""

    change_id: Bytes32
    since_ms: Millis
    sure: bool


class ChangeConsented(Body, frozen=True):
    """This node has counted a consent to its own change. The proof is the statement on its board."""

    change_id: Bytes32
    who: Bytes32


class ChangeHeard(Body, frozen=True):
    """This node has read a peer's change on its board, and shown it to its owner."""

    change_id: Bytes32


class ChangeEnded(Body, frozen=True):
    """A pending policy change, of this node or a peer, ended. `code` says how, and `by` who ended it, if anyone."""

    change_id: Bytes32
    code: Code
    by: Bytes32


# Only releases up to 15 wrote the records below.


class ConsentRecord(Body, frozen=True):
    """A node or approver consented to (`yes`) or cancelled a change of this node's policy. `letter` is the proof."""

    change_id: Bytes32
    who: Bytes32
    yes: bool
    letter: SignedMessage


class ChangeAnnounced(Body, frozen=True):
    """A peer's signed announcement of a change to its policy. A coordinator also stored that of its end."""

    letter: SignedMessage


class ChangeAnswered(Body, frozen=True):
    """This node's owner consented to (`yes`) or cancelled a change of a peer's policy."""

    change_id: Bytes32
    yes: bool
