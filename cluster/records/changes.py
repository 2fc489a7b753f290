"""The records of looser policies on their way: a node's own, and those it hears of (`cluster.node.own_changes`)."""

from __future__ import annotations

from cluster.messages.kinds import Bytes32, Code, Count, Millis, SignedMessage
from cluster.messages.policies import ProfileText
from cluster.records.log import Body

Payees = tuple[tuple[Bytes32, bytes], ...]
"""Lists of payees, each with its digest and packed (`policy.profile.payee_lists`)."""


class ChangeProposed(Body, frozen=True):
    """The owner wants a looser profile: what binds its id, and the texts that would be in force.

    `sure` says that its time is not the owner's word alone (`cluster.node.own_changes`).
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
    """The same of a profile that names files of payees, with their content."""

    payees: Payees = ()


class ChangeDelayed(Body, frozen=True):
    """The clock was set anew while a change waited: its cooldown counts from `since_ms`, so it got no shorter."""

    change_id: Bytes32
    since_ms: Millis
    sure: bool


class ConsentRecord(Body, frozen=True):
    """Somebody agreed to a change of this node's, or cancelled it; their letter proves it."""

    change_id: Bytes32
    who: Bytes32
    yes: bool
    letter: SignedMessage


class ChangeEnded(Body, frozen=True):
    """A change ended (this node's own, or one it was told of): how, and by whom if by somebody."""

    change_id: Bytes32
    code: Code
    by: Bytes32


class ChangeHeard(Body, frozen=True):
    """Another node announced a change of its policy, in the letter that it signed."""

    letter: SignedMessage


class ChangeAnswered(Body, frozen=True):
    """This node's owner agreed to another node's change, or cancelled it."""

    change_id: Bytes32
    yes: bool
