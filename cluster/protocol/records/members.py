"""Records about changes of the roster."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.changes.device_notes import SignedNote
from cluster.protocol.messages.changes.members import Link, Statement
from cluster.protocol.messages.types import Bytes32, Count, Millis
from cluster.protocol.records.log import Body


class LinkRecord(Body, frozen=True):
    """A verified roster link or share link. A later record of the same link has more signatures or acknowledgements."""

    link: Link


class RosterSplit(Body, frozen=True):
    """The verified link of a rival of this device's final epoch, with all acknowledgements. It is never obeyed."""

    link: Link


class StatementRecord(Body, frozen=True):
    """A verified proposal to change the roster, a vote on one, or a step of dealing."""

    statement: Statement


class ProposalSeen(Body, frozen=True):
    """This node's delay for a proposal begins, at `policy_ms` on the policy clock (`policy.budget.elapsed`)."""

    proposal_id: Bytes32
    policy_ms: Millis
    sure: bool


class ProposalAnswered(Body, frozen=True):
    """The owner approved or refused a proposal. `is_after_delay` is True if the delay had already passed."""

    proposal_id: Bytes32
    yes: bool
    is_after_delay: bool


class LinkSigned(Body, frozen=True):
    """This node signed the link that applies a proposal to the epoch `parent`."""

    proposal_id: Bytes32
    parent: Bytes32
    number: Count


class HoldersApproved(Body, frozen=True):
    """When the owner approved the change `proposal_id`, it showed these holders of a key, with the threshold `t`."""

    proposal_id: Bytes32
    key_id: Bytes32
    t: Count
    holders: tuple[Bytes32, ...]


class ShareDealt(Body, frozen=True):
    """This node dealt its share of a key for the resharing proposal with this id and big-endian number."""

    key_id: Bytes32
    proposal_id: Bytes32
    number: Annotated[bytes, Meta(min_length=8, max_length=8)]


class ShareCertified(Body, frozen=True):
    """This node signed a transcript of the resharing proposal with this id and big-endian number."""

    key_id: Bytes32
    proposal_id: Bytes32
    number: Annotated[bytes, Meta(min_length=8, max_length=8)]


class SharesKept(Body, frozen=True):
    """This machine uses a channel wallet in the share epoch that its log has reached, whichever counts.

    `retiring` is the epoch before, while its holders have yet to retire. The first epoch has an empty id.
    """

    wallet_id: Bytes32
    epoch: Annotated[bytes, Meta(max_length=32)]
    retiring: Annotated[bytes, Meta(max_length=32)] | None


class NodeJoined(Body, frozen=True):
    """This node joined a running cluster. Earlier spending is unknown here, so budgets start out used up."""


class SeatTaken(Body, frozen=True):
    """This node got the share of a retired node, which may have signed until now. So budgets are used up again."""


class LaneRecord(Body, frozen=True):
    """This later client or viewer may hand out the address indexes that are `slot` modulo `count`, from `start` on.

    `is_unannounced` marks a lane that an owner gave to a reserve client, which the first client does not know yet.
    """

    slot: Count
    count: Count
    start: Count
    is_unannounced: bool = False


class Suspended(Body, frozen=True):
    """This node no longer accepts requests or approvals from `member`."""

    member: Bytes32


class Resumed(Body, frozen=True):
    """The suspension of `member` at this node ended."""

    member: Bytes32


class SettingsKept(Body, frozen=True):
    """This node's suspensions and its device's settings from now on, sealed by its seed, for a recovery."""

    sealed: bytes


class NoteKept(Body, frozen=True):
    """A node's verified note about its device and policy, from a backup. It is not passed on."""

    note: SignedNote
