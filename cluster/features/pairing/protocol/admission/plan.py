"""The plan of an admission, the confirmation codes derived from it, and what a pending newcomer stores."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Literal

from mnemonic import Mnemonic
from msgspec import Meta, Struct

from cluster.features.pairing.protocol.admission.policies import (
    Adopt,
    Policies,
    policies_digest,
    policy_records,
)
from cluster.protocol.members.describing import fingerprint
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.history import acknowledgements_last
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import NodeProposal, Proposal, statement_id
from cluster.protocol.messages.changes.members import MAX_LINKS, Link, Statement
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.members import NodeJoined, ProposalAnswered
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import Roster, RosterError, check_roster, digest
from curve import tagged_hash


class Plan(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """All that the codes confirm: the first roster, its links, and the proposal that `inviter` will sign."""

    roster: bytes
    links: Annotated[tuple[Link, ...], Meta(max_length=MAX_LINKS)]
    inviter: Bytes32
    proposal: Proposal
    inviter_commitment: Bytes32
    newcomer_commitment: Bytes32

    @property
    def digest(self) -> bytes:
        """The hash by which the newcomer's messages refer to the plan."""
        return tagged_hash("assent/admission/plan", encode(self))

    @property
    def proposal_id(self) -> bytes:
        """The id that the proposal has once it is signed."""
        return statement_id(Statement(self.inviter, encode(self.proposal), bytes(64)))

    def roster_store(self, me: bytes) -> RosterStore:
        """Verify the roster and the links, and return them as the roster store of `me`. Raise ValueError if invalid."""
        first = decode(self.roster, Roster)
        check_roster(first)
        if encode(first) != self.roster:
            raise RosterError("the member list is not canonically encoded")
        roster_store = RosterStore(first, me)
        accept(roster_store, Offer(acknowledgements_last(self.links)), 0, roster_store.apply)
        roster_store.knows_holders = not roster_store.history.shares
        return roster_store


class NodePlan(Plan, frozen=True):
    """One newcomer's plan in a change of nodes. `policies` are its own, and empty if it runs no node."""

    proposal: NodeProposal
    policies: Policies


@dataclass(frozen=True, slots=True)
class Codes:
    """The three words that both devices show, and each device's two-word confirmation code."""

    common: tuple[str, ...]
    inviter: tuple[str, ...]
    newcomer: tuple[str, ...]

    @classmethod
    def of(cls, plan: Plan, inviter_opening: bytes, newcomer_opening: bytes) -> Codes:
        """Derive the words from the plan and both openings, which the caller has checked against the commitments."""
        secret = tagged_hash("assent/admission/words", plan.digest, inviter_opening, newcomer_opening)
        bits, wordlist = int.from_bytes(secret, "big"), Mnemonic("english").wordlist
        words = tuple(wordlist[bits >> 11 * position & 2047] for position in range(7))
        return cls(words[:3], words[3:5], words[5:])


class Pending(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a newcomer stores until its link counts. A new invitation may replace it, so it is not a record.

    `proposal` is None until the signed proposal has arrived. `words` saves computing the fingerprint again.
    """

    version: Literal[1, 2]
    plan: Plan
    proposal: Statement | None = None
    words: tuple[str, ...] = ()

    @property
    def proposal_id(self) -> bytes:
        """The id of the proposal, from its signed bytes once those have arrived."""
        return statement_id(self.proposal) if self.proposal else self.plan.proposal_id

    def fingerprint(self) -> tuple[str, ...]:
        """Return the twelve words that later approvers compare. Takes about a second unless they are in `words`."""
        return self.words or fingerprint(self.proposal_id, digest(self.plan.roster))

    def records(
        self, me: bytes, links: tuple[Link, ...], wall_ms: int, adopt: Adopt | None = None
    ) -> tuple[Record, ...]:
        """Return the first records of the party `me` if these further links make it a member, and else ().

        A node needs `adopt`. Its records include its policies and its owner's approval, and use up its budgets.
        """
        roster_store = RosterStore(decode(self.plan.roster, Roster), me)
        entries: list[Body] = [RosterRecord(wall_ms, self.plan.roster)]

        def store(entry: Body) -> None:
            entries.append(entry)
            roster_store.apply(entry)

        for offered in (self.plan.links, links):
            accept(roster_store, Offer(acknowledgements_last(offered)), wall_ms, store)
        edits, current = self.plan.proposal.edits, roster_store.history.current
        if current.members.get(me) in edits.added:
            return tuple(map(note, entries))
        node = current.nodes.present.get(me)
        if not isinstance(self.plan, NodePlan) or all(new.entry != node for new in edits.nodes):
            return ()
        policies = policy_records(self.plan.policies, adopt, roster_store.roster.network, wall_ms)
        linked = (new for epoch in current.line() for new in epoch.edits.nodes if new.entry == node)
        if next(linked).policy != policies_digest(self.plan.policies):
            policies = ()  # another invitation's change was made, and its approvers saw another policy
        approval = ProposalAnswered(wall_ms, self.proposal_id, yes=True, is_after_delay=False)
        return (*map(note, (*entries, approval, NodeJoined(wall_ms))), *policies)


class NodePending(Pending, frozen=True):
    """What a newcomer stores in a change of nodes."""

    plan: NodePlan


def pending_of(plan: Plan, proposal: Statement | None) -> Pending:
    """Return the kind of `Pending` that can hold this plan."""
    return NodePending(2, plan, proposal) if isinstance(plan, NodePlan) else Pending(1, plan, proposal)


def read_pending(data: bytes) -> Pending:
    """Decode either kind of `Pending`. Raise ValueError if it is malformed."""
    try:
        return decode(data, NodePending)
    except ValueError:
        return decode(data, Pending)
