"""Follows the replies of a node's owner and of approvers, and tells which of them counted for a request.

The rules are those of `cluster.signer.node.requests.tickets.Tickets.words` and `cluster.signer.judge.replies`.
"""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple

from msgspec import Struct

from assent._device.node_log.entries import PolicyUsed, Reply, Uncounted, utc_time
from assent._device.node_log.scratch import Scratch
from assent._device.node_log.state import NodeState
from assent._device.node_log.tiers import why_unasked
from assent._device.node_log.trail import Trail
from cluster.protocol.board.rejections import payee_hash
from cluster.protocol.board.statements import statement_id
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import NO_ID, ApproverReply, Decision
from cluster.protocol.records.journal import AnswerRecord, ApproverReplyRecord
from cluster.protocol.records.rejections import RejectionLifted, RejectionRecord
from cluster.protocol.records.signer.precedents import RefusalRecord
from cluster.protocol.requests.precedents import BINDS_MS, payments_in
from cluster.protocol.requests.proof_requests import text_id
from cluster.protocol.roster.roster import PersonEntry
from policy.budget.clock import ClockReading
from policy.judging import tags
from policy.judging.facts import Facts, PersonSaid, WalletFacts
from policy.judging.rescuing import is_rescue

__all__ = ["Counted", "Replies", "When"]

_SAME_TIME_MS = 60_000


class When(NamedTuple):
    """When a reply reached this node, and the time that its sender stated. The node orders replies by the latter."""

    arrived_ms: int
    stated_ms: int


class _Said(Struct):
    """One party's last approval and last rejection of a spend.

    Attributes:
        freezes: the number of freezes before the approval.
        asked_under: the policy under which the node had asked its owner for the approval.
        unreleased: the id and the expiry of each rejection that no approval has lifted.
    """

    party: bytes
    approved: When | None = None
    policy_ms: int = 0
    until_ms: int = 0
    psbt_id: bytes = b""
    freezes: int = 0
    asked_under: PolicyUsed | None = None
    rejected: When | None = None
    is_rejecting: bool = False
    unreleased: tuple[tuple[bytes, int], ...] = ()

    @property
    def refuses(self) -> bool:
        """True while a rejection stands."""
        return self.is_rejecting or bool(self.unreleased)


class Counted(NamedTuple):
    """The replies to a request."""

    approved_by: tuple[Reply, ...] = ()
    not_counted: tuple[Reply, ...] = ()
    rejected_by: tuple[Reply, ...] = ()


class Replies:
    """The replies in the records so far, by spend id and party."""

    def __init__(self, state: NodeState, scratch: Scratch) -> None:
        self._state = state
        self._said = scratch.table("said", _Said)
        self._refusals = defaultdict[bytes, dict[tuple[bytes, bool], RefusalRecord]](dict)
        """By party and PSBT, the refusals that may still bind their payees. A node records a limited number."""
        self._rejections = scratch.table("rejection", RejectionRecord)
        self._rejected_payees = scratch.table("rejected-payee", bytes)
        """By approver and hash of a payee, the ids of the standing rejections."""

    def add_owner(self, answer: AnswerRecord, trail: Trail) -> None:
        """Take the owner's reply to a request."""
        said = self._of(answer.spend_id, self._state.me)
        said.is_rejecting = not answer.yes
        when = When(answer.at_ms, answer.at_ms)
        if answer.yes:
            self._approve(said, trail, when, answer.policy_ms)
            said.asked_under = trail.asked_under or said.asked_under
            said.freezes = len(self._state.frozen_ms[trail.wallet_id])
        else:
            said.rejected = when
        self._said.put(answer.spend_id + said.party, said)

    def add_approver(self, message: Message, record: ApproverReplyRecord, trail: Trail) -> None:
        """Take an approver's reply to a request."""
        reply, party = message.body, message.header.sender
        assert isinstance(reply, ApproverReply)
        when = When(record.at_ms, reply.said_at_ms)
        if not reply.yes:
            self.add_rejection(reply.spend_id, party, when)
            return
        said = self._of(reply.spend_id, party)
        self._approve(said, trail, when, record.policy_ms)
        said.until_ms = min(said.until_ms, message.header.expires_at_ms)
        said.freezes = sum(at_ms < reply.said_at_ms for at_ms in self._state.frozen_ms[trail.wallet_id])
        said.is_rejecting = said.rejected is not None and said.rejected.stated_ms >= when.stated_ms
        said.unreleased = tuple(it for it in said.unreleased if reply.said_at_ms < it[1])
        self._said.put(reply.spend_id + party, said)

    def add_statement(self, record: RejectionRecord) -> None:
        """Take an approver's rejection, which stands until its release."""
        key, (statement, body) = statement_id(record.signed), record.opened()
        said = self._of(body.spend_id, statement.author)
        said.rejected = When(record.at_ms, min(body.said_at_ms, record.at_ms))
        said.unreleased = (*said.unreleased, (key, statement.until_ms))
        self._said.put(body.spend_id + statement.author, said)
        self._rejections.put(key, record)
        for hashed, _ in body.payments:
            self._rejected_payees.put(statement.author + hashed + key, key)

    def add_release(self, lifted: RejectionLifted) -> None:
        """Take the release of a rejection."""
        if (record := self._rejections.get(lifted.rejection_id)) is None:
            return
        statement, body = record.opened()
        said = self._of(body.spend_id, statement.author)
        said.unreleased = tuple(it for it in said.unreleased if it[0] != lifted.rejection_id)
        said.is_rejecting = False
        self._said.put(body.spend_id + statement.author, said)
        for hashed, _ in body.payments if lifted.psbt_id == body.psbt_id else ():
            self._rejected_payees.remove(statement.author + hashed + lifted.rejection_id)

    def add_refusal(self, refusal: RefusalRecord) -> None:
        """Take the record of whom a rejected request pays, which has no payments if the rejection is taken back."""
        earlier = self._refusals[refusal.party].items()
        recent = {key: it for key, it in earlier if refusal.at_ms < it.said_at_ms + BINDS_MS}
        self._refusals[refusal.party] = recent | {(refusal.psbt_id, refusal.is_proof): refusal}
        if refusal.payments:
            self.add_rejection(refusal.spend_id, refusal.party, When(refusal.at_ms, refusal.said_at_ms))

    def add_rejection(self, spend_id: bytes, party: bytes, when: When) -> None:
        """Take a rejection by an approver or by another node's owner, which may have arrived late."""
        said = self._of(spend_id, party)
        if said.rejected is None or said.rejected.stated_ms < when.stated_ms:
            said.rejected = when
        said.is_rejecting = said.approved is None or said.rejected.stated_ms >= said.approved.stated_ms
        self._said.put(spend_id + party, said)

    def end_approvals(self, trail: Trail) -> None:
        """Let the approvals of a request's PSBT lapse now."""
        for said in self._said.under(trail.spend_id):
            if said.psbt_id == trail.psbt_id:
                said.until_ms = 0
                self._said.put(trail.spend_id + said.party, said)

    def counted(self, trail: Trail, at_ms: int, policy_ms: int | None) -> Counted:
        """Sort the replies to a request as they stood at `at_ms`, which was `policy_ms` on the policy clock."""
        everybody = self._said.under(trail.spend_id) if trail.spend_id else []
        if not everybody:
            return Counted()
        approving = [said for said in everybody if said.approved is not None]
        why = {said.party: self._why_void(said, trail, at_ms) for said in approving}
        valid = [said for said in approving if why[said.party] is None]
        why |= self._why_unused(valid, trail, at_ms, policy_ms)
        approvals = [self._reply(it.party, it.approved, why[it.party]) for it in everybody if it.approved]
        rejections = (self._reply(it.party, it.rejected) for it in everybody if it.refuses and it.rejected)
        return Counted(
            tuple(reply for reply in approvals if reply.why is None),
            tuple(reply for reply in approvals if reply.why is not None),
            tuple(rejections),
        )

    def _of(self, spend_id: bytes, party: bytes) -> _Said:
        return self._said.get(spend_id + party) or _Said(party)

    @staticmethod
    def _approve(said: _Said, trail: Trail, when: When, policy_ms: int) -> None:
        said.approved = when
        said.policy_ms = policy_ms
        said.until_ms = trail.expires_ms
        said.psbt_id = trail.psbt_id

    def _why_void(self, said: _Said, trail: Trail, at_ms: int) -> Uncounted | None:
        state, roster = self._state, self._state.roster
        requester = roster.person_of(trail.client)
        is_approver = said.party != state.me
        faults = {
            Uncounted.WITHDRAWN: said.refuses,
            Uncounted.OTHER_PSBT: said.psbt_id != trail.psbt_id,
            Uncounted.FROZEN: said.freezes < len(state.frozen_ms[trail.wallet_id])
            and not self._is_rescue(trail),
            Uncounted.LAPSED: at_ms > said.until_ms,
            Uncounted.REMOVED: is_approver and not roster.standing(said.party, trail.wallet_id).may_act,
            Uncounted.SUSPENDED: is_approver and said.party in state.suspended,
            Uncounted.REQUESTER: requester is not None
            and requester.identity == said.party
            and not self._had_rejected(said, trail, at_ms),
        }
        return next((why for why, applies in faults.items() if applies), None)

    def _had_rejected(self, said: _Said, trail: Trail, at_ms: int) -> bool:
        """Return True if an approval lifts the party's rejection of this spend, or of its payee or text."""
        if said.rejected is not None:
            return True
        if (spend := trail.spend) is None or trail.overlap.is_bump:
            return False
        alike = (it for it in self._refusals[said.party].values() if it.is_proof == (spend.proof is not None))
        refusals = [it for it in alike if at_ms < it.said_at_ms + BINDS_MS]
        payees = (
            {payee for payee, _ in payments_in(spend)}
            if spend.proof is None
            else {text_id(trail.wallet_id, spend.proof)}
        )
        if any(self._has_running(said.party, payee, at_ms) for payee in payees):
            return True
        refused = {payee for refusal in refusals for payee, _ in refusal.payments}
        return bool(payees) and (bool(payees & refused) or any(it.psbt_id == NO_ID for it in refusals))

    def _has_running(self, party: bytes, payee: bytes, at_ms: int) -> bool:
        records = map(self._rejections.get, self._rejected_payees.under(party + payee_hash(payee)))
        return any(record is not None and at_ms < record.opened()[0].until_ms for record in records)

    def _is_rescue(self, trail: Trail) -> bool:
        policy = self._state.policy_for(trail.wallet_id)
        return bool(policy and policy.profile and trail.spend and is_rescue(policy.profile, trail.spend))

    def _why_unused(
        self, valid: list[_Said], trail: Trail, at_ms: int, policy_ms: int | None
    ) -> dict[bytes, Uncounted | None]:
        """Return, by party, why a valid approval played no part in the node's verdict."""
        if trail.decision is not Decision.APPROVE:
            return {said.party: Uncounted.NOT_APPROVED for said in valid}
        me, policy = self._state.me, self._state.policy_for(trail.wallet_id)
        people = {it.party: self._person_said(it, at_ms, policy_ms) for it in valid if it.party != me}
        why = {it.party: _why_owner_unasked(it, trail) for it in valid if it.party == me}
        if policy is None or policy.profile is None or trail.spend is None:
            return why | dict.fromkeys(people, Uncounted.UNKNOWN_TIER)
        refusers = (
            people[it.party] for it in valid if it.party != me and self._had_rejected(it, trail, at_ms)
        )
        facts = self._facts(trail, tuple(people.values()), tuple(refusers), at_ms)
        return why | {
            party: why_unasked(person, policy.profile, facts, trail.codes, knows_change=trail.is_verified)
            for party, person in people.items()
        }

    def _person_said(self, said: _Said, at_ms: int, policy_ms: int | None) -> PersonSaid:
        assert said.approved is not None  # only approvals are valid
        reply = self._reply(said.party, said.approved)
        given_ms = said.approved.arrived_ms if policy_ms is None else at_ms - (policy_ms - said.policy_ms)
        return PersonSaid(reply.name, reply.roles, True, given_ms)

    def _facts(
        self, trail: Trail, people: tuple[PersonSaid, ...], refusers: tuple[PersonSaid, ...], at_ms: int
    ) -> Facts:
        assert trail.spend is not None  # checked by the caller
        roster, charter = self._state.roster, self._state.roster_store.charters[trail.wallet_id]
        requester = roster.person_of(trail.client)
        return Facts(
            trail.spend,
            trail.spend_id,
            WalletFacts(True, charter.name, self._state.network, charter.n, charter.t, 0, ()),
            initiator=roster.name_of(trail.client),
            initiator_person="" if requester is None else requester.name,
            initiator_roles=() if requester is None else requester.roles,
            clock=ClockReading(at_ms, in_doubt=False),
            people=people,
            refusers=refusers,
        )

    def _reply(self, party: bytes, when: When, why: Uncounted | None = None) -> Reply:
        roster = self._state.roster
        entry = roster.entry(party)
        roles = entry.roles if isinstance(entry, PersonEntry) else ()
        is_owner = roster.node_ever(party) is not None
        stated = utc_time(when.stated_ms) if abs(when.stated_ms - when.arrived_ms) > _SAME_TIME_MS else None
        return Reply(
            roster.name_of(party), party.hex(), is_owner, roles, utc_time(when.arrived_ms), why, stated
        )


def _why_owner_unasked(said: _Said, trail: Trail) -> Uncounted | None:
    """Return why the owner's approval played no part. `always_ask` and offers leave no tag in the last verdict."""
    if tags.ASK in trail.codes or said.rejected is not None:
        return None
    if said.asked_under is None or trail.grant:
        return Uncounted.NOT_NEEDED
    return None if said.asked_under == trail.policy else Uncounted.UNKNOWN_TIER
