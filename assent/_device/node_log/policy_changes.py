"""Describes the changes of a node's policies, payees and limits, with those who consented to them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice

from msgspec import Struct

from assent._device.node_log.entries import Change, utc_time
from assent._device.node_log.scratch import Scratch
from assent._device.node_log.state import NodeState, PastPolicy
from cluster.protocol.board.payee_words import amount_line
from cluster.protocol.board.statements import parse, statement_id
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import (
    ChangedPart,
    PayeeReport,
    PayeeState,
    ProposedAmounts,
    ProposedPayee,
)
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.changes import ChangeConsented, ChangeEnded, ChangeProposed, ConsentRecord
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.payees import PayeeStatement, PayeeTimed, ProposalEnded
from cluster.protocol.requests.changes.amount_changes import amount_changes
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.payee_proposals import ACTIONS, Action
from cluster.protocol.requests.changes.policy_changes import Terms
from policy.comparing.edits import edits

__all__ = ["PolicyChanges"]

MAX_DESTINATIONS = 100
"""The most added or removed destinations that one entry names. A payee file can have 100,000."""

_REPLIES = {StatementKind.CONSENT, StatementKind.LOWERING_CONSENT, StatementKind.CANCELLATION}


class _Proposal(Struct):
    """A proposal to all nodes, or a looser policy of this one. `agreed` starts with the proposer."""

    kind: str
    what: str
    wallet_id: bytes
    agreed: list[bytes]
    details: tuple[str, ...] = ()


class PolicyChanges:
    """The proposals in the records so far."""

    def __init__(self, state: NodeState, scratch: Scratch) -> None:
        self._state = state
        self._proposals = scratch.table("proposal", _Proposal)
        self._cause: tuple[int, bytes] | None = None
        """The time and the id of the proposal that a policy in the next record comes from."""

    def apply(self, number: int, entry: Body, wallet_id: bytes, *, is_listed: bool) -> Change | None:
        """Take the next record before the state does, and return its entry if it has one."""
        cause, self._cause = self._cause, None
        match entry:
            case PolicyRecord() if is_listed:
                proposal_id = cause[1] if cause is not None and cause[0] == entry.at_ms else b""
                return self._policy(number, entry, wallet_id, proposal_id)
            case ChangeProposed():
                self._propose_own(entry, wallet_id)
            case ChangeConsented():
                self._reply(entry.change_id, entry.who, yes=True)
            case ConsentRecord():
                self._reply(entry.change_id, entry.who, yes=entry.yes)
            case ChangeEnded(code=ChangeState.IN_FORCE):
                self._cause = entry.at_ms, entry.change_id
            case ChangeEnded():
                return self._ended(number, entry.at_ms, entry.change_id, entry.code, entry.by)
            case PayeeStatement():
                return self._old_statement(number, entry)
            case StatementKept():
                self._kept(entry)
            case ProposalEnded():
                return self._ended(number, entry.at_ms, entry.proposal_id, entry.state, entry.by or NO_ID)
            case PayeeTimed():
                proposal = self._proposals.get(entry.proposal_id)
                # A node writes this record directly before the policy that a removal leads to.
                if proposal is not None and proposal.kind == "payee-removed":
                    self._cause = entry.at_ms, entry.proposal_id
            case _:
                pass
        return None

    def _propose_own(self, entry: ChangeProposed, wallet_id: bytes) -> None:
        me = self._state.me
        terms = Terms.of(wallet_id, me, entry)
        what = f"loosen the policy to digest {entry.digest.hex()[:16]}"
        self._proposals.put(terms.id, _Proposal("policy", what, wallet_id, [me]))

    def _reply(self, proposal_id: bytes, party: bytes, *, yes: bool) -> None:
        if (proposal := self._proposals.get(proposal_id)) is not None:
            others = [key for key in proposal.agreed if key != party]
            proposal.agreed = list(dict.fromkeys([*proposal.agreed, party])) if yes else others
            self._proposals.put(proposal_id, proposal)

    def _kept(self, entry: StatementKept) -> None:
        (statement, body), key = parse(entry.signed), statement_id(entry.signed)
        if statement.kind in _REPLIES:
            if self._proposals.get(statement.subject) is None:  # its proposal may come later
                self._proposals.put(statement.subject, _Proposal("", "", NO_ID, []))
            self._reply(
                statement.subject, statement.author, yes=statement.kind is not StatementKind.CANCELLATION
            )
        elif isinstance(body, ProposedPayee):
            proposal = _of_payee(ACTIONS[statement.kind], body.addresses, body.name)
            self._put(key, proposal, statement.wallet_id, statement.author)
        elif isinstance(body, ProposedAmounts):
            with suppress(ValueError):  # a node ignores invalid amounts
                self._put(key, _of_amounts(body.parts), statement.wallet_id, statement.author)

    def _put(self, key: bytes, proposal: _Proposal, wallet_id: bytes, proposer: bytes) -> None:
        early = self._proposals.get(key)
        proposal.wallet_id = wallet_id
        proposal.agreed = list(dict.fromkeys([proposer, *(early.agreed if early else ())]))
        self._proposals.put(key, proposal)

    def _old_statement(self, number: int, entry: PayeeStatement) -> Change | None:
        from assent_migrations.payees import read_statement

        author, said = read_statement(entry)
        if isinstance(said, bool):
            self._reply(entry.proposal_id, author, yes=said)
        elif not isinstance(said, PayeeReport):
            proposal = (
                _of_amounts(said.parts) if said.parts else _of_payee(said.kind, said.addresses, said.name)
            )
            self._put(said.id, proposal, said.wallet_id, author)
        elif author == self._state.me:
            return self._ended(number, entry.at_ms, entry.proposal_id, said.state, said.by or NO_ID)
        return None

    def _ended(self, number: int, at_ms: int, proposal_id: bytes, end: str, by: bytes) -> Change | None:
        proposal = self._proposals.get(proposal_id)
        if proposal is None or not proposal.kind:  # a change of another node's policy
            return None
        is_in_force = end == PayeeState.IN_FORCE
        if is_in_force and proposal.kind != "payee-removed":
            self._cause = at_ms, proposal_id
        words = "was undone" if end == PayeeState.REMOVED else f"was {end.replace('-', ' ')}"
        words = "was ended by the upgrade" if end == PayeeState.UPGRADED else words
        if by != NO_ID and end == PayeeState.CANCELLED:
            words += f" by {self._state.roster.name_of(by)}"
        return Change(
            time=utc_time(at_ms),
            record=number,
            wallet=self._state.wallet_name(proposal.wallet_id),
            kind=proposal.kind if is_in_force else "proposal-ended",
            summary=f"the proposal to {proposal.what} {'took effect' if is_in_force else words}",
            details=proposal.details,
            by=self._state.consenting(proposal.agreed, proposal.wallet_id) if is_in_force else (),
            id=proposal_id.hex(),
        )

    def _policy(self, number: int, entry: PolicyRecord, wallet_id: bytes, proposal_id: bytes) -> Change:
        old, new = self._state.policy_for(wallet_id), PastPolicy(entry, self._state.wallet_name(wallet_id))
        proposal = self._proposals.get(proposal_id)
        if proposal is not None:
            summary = f"a new policy took effect, by the proposal to {proposal.what}"
        else:
            summary = (
                f"{'the first' if old is None else 'a new'} policy took effect at once, without consents"
            )
        return Change(
            time=utc_time(entry.at_ms),
            record=number,
            wallet=new.wallet,
            kind="policy",
            summary=summary,
            details=tuple(_differences(old, new)),
            by=() if proposal is None else self._state.consenting(proposal.agreed, wallet_id),
            id=proposal_id.hex() or None,
            policy=new.used,
        )


def _of_payee(action: Action, addresses: tuple[str, ...], name: str) -> _Proposal:
    verb, kind = ("add", "payee-added") if action is Action.ADD else ("remove", "payee-removed")
    return _Proposal(kind, f"{verb} the payee “{name}”" if name else f"{verb} a payee", NO_ID, [], addresses)


def _of_amounts(parts: Sequence[ChangedPart]) -> _Proposal:
    return _Proposal("limits", "change the limits", NO_ID, [], tuple(map(amount_line, amount_changes(parts))))


def _differences(old: PastPolicy | None, new: PastPolicy) -> Iterator[str]:
    before = None if old is None else old.profile
    if new.profile is None or (old is not None and before is None):
        yield "this release cannot parse both policies to compare them; read their texts"
        return
    if before is not None:
        yield from (edit.text for edit in edits(before, new.profile))
    destinations = ChangedDestinations(before, new.profile, "" if old is None else old.text, new.text)
    changed = destinations.without_keywords()
    for payee in islice(changed, MAX_DESTINATIONS):
        name = f" “{payee.unverified_name}”" if payee.unverified_name else ""
        yield f"{payee.change}: {payee.to}{name}, in {', '.join(payee.now_in or payee.no_longer_in)}"
    if more := sum(1 for _ in changed):
        yield f"and {more:,} more destinations"
