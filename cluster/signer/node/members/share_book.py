"""What a node remembers of its part in resharing, and the rules that keep it from helping two rival changes."""

from __future__ import annotations

from cluster.protocol.members.attempt import Attempt
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import HoldersApproved, ShareCertified, ShareDealt
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.signer.heads import QuarantineRecord
from frost.reshare import ReshareProposal


class ShareBook:
    """The highest proposal that one node has dealt for or signed, by key id. Only records change it."""

    def __init__(self, me: bytes) -> None:
        self._me = me
        self._highest: dict[bytes, tuple[int, bytes]] = {}
        self._certified: set[bytes] = set()
        self._dealt: set[bytes] = set()
        self._approved: list[HoldersApproved] = []
        self.has_forgotten = False
        """True if records may have been lost. The node then deals and pays, but signs and acknowledges no change."""

    def apply(self, entry: Body) -> None:
        """Update the book from a new or replayed record."""
        if isinstance(entry, HoldersApproved):
            self._approved.append(entry)
        elif isinstance(entry, ShareDealt | ShareCertified):
            step = (int.from_bytes(entry.number, "big"), entry.proposal_id)
            self._highest[entry.key_id] = max(step, self._highest.get(entry.key_id, step))
            (self._dealt if isinstance(entry, ShareDealt) else self._certified).add(entry.proposal_id)
        elif isinstance(entry, QuarantineRecord) or (
            isinstance(entry, RecoveredRecord) and not entry.confirmed
        ):
            self.has_forgotten = True

    def has_approved_holders(self, attempt: Attempt) -> bool:
        """Return True if the owner has seen each new holder in an approval, under a threshold that was no higher.

        Changes that were approved separately add up. One might lower the threshold, and another add enough nodes.
        """
        target = attempt.target
        approvals = (
            a for a in self._approved if a.key_id == target.key_id and a.proposal_id in attempt.changes
        )
        return set(target.holders) <= {key for a in approvals if a.t <= target.t for key in a.holders}

    def has_dealt(self, proposal: ReshareProposal) -> bool:
        """Return True if this node has dealt for a proposal."""
        return proposal.id in self._dealt

    def has_certified(self, proposal: ReshareProposal) -> bool:
        """Return True if this node has signed a transcript of a proposal. It never signs a second."""
        return proposal.id in self._certified

    def is_open_to(self, key_id: bytes, proposal: ReshareProposal) -> bool:
        """Return True if a proposal's number is above that of every other one that this node has taken part in."""
        number, proposal_id = self._highest.get(key_id, (0, b""))
        return proposal.number > number or proposal.id == proposal_id

    def may_acknowledge(self, chain: ShareChain) -> bool:
        """Return True unless the epoch that counts could lose to one that this node helped, or has a rival that it
        acknowledged.
        """
        number, _ = self._highest.get(chain.origin.key_id, (0, b""))
        earlier = (epoch for epoch in chain.epochs.values() if self._me in chain.acknowledgers(epoch))
        is_successor = all(chain.current.follows(epoch) for epoch in earlier)
        return not self.has_forgotten and number <= chain.current.public.number and is_successor
