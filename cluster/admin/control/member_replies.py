"""The members of a cluster and the open changes to them, as every device shows them. Keys and ids are in hex."""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.control.end_replies import ChangeEnd
from cluster.admin.control.resharing_replies import NodeChange, ResharingShown

SPLIT_ADVICE = (
    "a node may be stolen, and each side ignores the other's removals; run `assent member suspend NAME` for any "
    "stolen device at every node, and move the coins to a new cluster"
)
"""What to do once two rival epochs are final."""


class MemberShown(Struct, frozen=True):
    """A party that is or was in the roster. `kind` is node, coordinator, client, person or viewer.

    `not_counted_in` names this device's wallets in which a newcomer does not count yet, and `kept_in` those that
    still obey a removed party. In both cases too few of the wallet's nodes have signed the change, or it
    cannot do without a removed node yet. A node `holds` a share that counts of these wallets, and a removed one has
    `left` as retired, renewed, lost or stolen. A viewer that is a receiver `receives_for` one wallet.
    `parts` has the identities of the clients and coordinators on a node's device, or of a person's clients.
    """

    name: str
    kind: str
    identity: str
    roles: tuple[str, ...] = ()
    person: str = ""
    endpoint: str = ""
    suspended: bool = False
    not_counted_in: tuple[str, ...] = ()
    kept_in: tuple[str, ...] = ()
    holds: tuple[str, ...] = ()
    left: str = ""
    receives_for: str = ""
    parts: tuple[str, ...] = ()


class MemberDelay(Struct, frozen=True):
    """A node's delay for a change: `short_ms` once no `reasons` remain, and otherwise `long_ms`.

    `wait_ms` is what is left of it, and `until_ms` the wall time at which it ends if nobody answers any more.
    The change itself ends as `MemberChange.end` says.
    """

    short_ms: int
    long_ms: int
    reasons: tuple[str, ...]
    age_ms: int
    wait_ms: int
    until_ms: int


class MemberChange(Struct, frozen=True):
    """An open change of members. Parties are given by name.

    In `approved`, `refused` and `no_receipt`, one whose name passes to its successor is `NAME (old)`.

    Attributes:
        lines: one sentence for each edit.
        signed: the nodes whose delay has passed and that have signed.
        no_receipt: the nodes that are not known to have heard of the change.
        in_force: True if the roster has changed, and only the wallets in `waits_for` lack signatures.
        answer: this device's own answer: `approved`, `refused` or "".
        needs_answer: True if this device's owner is asked to answer, or to approve again after the delay.
        void: why this node will not sign the change, or "".
        delay: None unless this device is a running node, because each node counts its own delay.
        nodes: None unless this is a change of nodes.
        end: when enough nodes will have signed, or who must act first. It is None once they have.
        may_be_spares: the nodes without a receipt that the delay waits for, if enough others can sign.
    """

    id: str
    proposer: str
    own: bool
    lines: tuple[str, ...]
    adds: tuple[str, ...]
    removes: tuple[str, ...]
    resumes: tuple[str, ...]
    spares: tuple[str, ...]
    approved: tuple[str, ...]
    refused: tuple[str, ...]
    signed: tuple[str, ...]
    no_receipt: tuple[str, ...]
    in_force: bool
    waits_for: tuple[str, ...]
    answer: str
    needs_answer: bool
    void: str
    delay: MemberDelay | None
    nodes: NodeChange | None = None
    end: ChangeEnd | None = None
    may_be_spares: tuple[str, ...] = ()


class MembersShown(Struct, frozen=True):
    """The roster as the device `me` knows it.

    Attributes:
        final: True if every node has acknowledged the epoch.
        quorum: how many nodes must sign a change.
        removed: True if this device has been removed.
        suspended: the parties suspended at this node, or None if this device is no node.
        unacknowledged: the nodes that are not known to have entered the epoch.
        older_nodes: the nodes that run another release, as the coordinators report them.
        older_coordinators: the coordinators that run another release.
        other_releases: for each machine of another release, the line that names both releases.
        unanswered_signers: the air-gapped signers that have answered no bundle under this release. Only a node knows.
        can_change: False if only such coordinators have greeted this device.
        delivered: True if a coordinator is known to hold the same changes and votes as this device.
        resharings: the proposed, running and last finished dealing of each wallet's key.
        limit: what a screen that shows `resharings` must say, or "" if there are none.
        bound_to_rival: the nodes that have acknowledged a rival, and acknowledge this epoch only on command.
        split: True if a rival of this device's final epoch is final too.
    """

    me: str
    epoch: int
    epoch_id: str
    final: bool
    quorum: int
    removed: bool
    members: tuple[MemberShown, ...]
    former: tuple[MemberShown, ...]
    suspended: tuple[str, ...] | None
    unacknowledged: tuple[str, ...]
    changes: tuple[MemberChange, ...]
    older_nodes: tuple[str, ...]
    older_coordinators: tuple[str, ...]
    can_change: bool
    delivered: bool
    resharings: tuple[ResharingShown, ...] = ()
    limit: str = ""
    bound_to_rival: tuple[str, ...] = ()
    split: bool = False
    other_releases: tuple[str, ...] = ()
    unanswered_signers: tuple[str, ...] = ()

    @property
    def suspended_names(self) -> tuple[str, ...]:
        """`suspended` for a screen: a party whose name has passed to one that is not suspended is `NAME (old)`."""
        free = {member.name for member in self.members if not member.suspended}
        return tuple(f"{name} (old)" if name in free else name for name in self.suspended or ())


class MembersProposal(Struct, frozen=True):
    """The id of a change that has been proposed."""

    id: str


class InvitationSent(Struct, frozen=True):
    """`sent` is False if the coordinator is not connected, or runs another release."""

    sent: bool


class RosterStoreCopy(Struct, frozen=True):
    """What rebuilds a roster store: its device's identity key, the first roster, the charters, and a members file.

    `origins` has the encoded `Origin` of each finished wallet that a node could deal again.
    """

    me: str
    roster: str
    charters: tuple[str, ...]
    file: str
    removed_before: dict[str, tuple[str, ...]] = {}
    origins: tuple[str, ...] = ()
