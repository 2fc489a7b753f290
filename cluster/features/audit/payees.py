"""The part of audit rule N6 that concerns proposals to all nodes: a payee or amounts need the consents of its policy.

A removal needs none, since it only tightens. Nor does a lowering that is provably no looser.
"""

from __future__ import annotations

from collections.abc import Collection

from cluster.features.audit.record_logs import Entry
from cluster.io.settings.amount_edits import own_parts, with_parts
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.board.board import Board
from cluster.protocol.board.fitted_amounts import parts_to_change, with_changed
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_ends import Decisions
from cluster.protocol.board.statements import check_signed, may_write, parse
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PayeeReport, PayeeState
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.signer.payees import PayeeStatement, ProposalEnded
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.requests.changes.payee_proposals import (
    ACTIONS,
    UNCHANGED,
    Action,
    demands_of,
    needs_owner,
)
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.protocol.roster.roster import Roster
from policy.comparing.diff import Direction, compare
from policy.profile.change_rule import ChangeRule

_KINDS = {*ACTIONS, StatementKind.CONSENT, StatementKind.LOWERING_CONSENT, StatementKind.CANCELLATION}


class AddedPayees:
    """Follows the proposed payees and the policies in one node's log."""

    def __init__(self, me: bytes, roster_store: RosterStore) -> None:
        self._me, self._book = me, PayeeBook(Board(me, lambda: roster_store.roster))
        self._decisions = Decisions(self._book)
        self._policies: dict[bytes, PolicyRecord] = {}
        self._boot_id, self._was_restored = b"", False
        self.decided: set[bytes] = set()
        """The proposals that this log shows the node applying."""
        self.applied: Dossier | None = None
        """The proposal that the node has ended as applied since it last stored a policy."""
        self.taken_back: set[bytes] = set()
        """The additions of which the restored node has only stored its report from an earlier run."""

    def fault(self, entry: Entry, suspended: Collection[bytes]) -> str:
        """Take the next record, and return what is wrong with it, or ""."""
        fault = ""
        try:
            match body := entry.body:
                case PolicyRecord():
                    self._policies[entry.wallet_id] = body
                    self.applied = None
                case BootRecord():
                    self._boot_id = body.boot_id
                case RecoveredRecord():
                    self._was_restored = True
                case StatementKept():
                    self._keep(body)
                case ProposalEnded(state=PayeeState.IN_FORCE) if body.why != UNCHANGED:
                    fault = self._applying(body.proposal_id, suspended)
                case PayeeStatement():
                    fault = self._old_fault(body, suspended)
        except BadMessage as bad:
            return f"stored an invalid statement about a payee: {bad}"
        self._decisions.apply(entry.body, entry.wallet_id)
        return fault

    def _keep(self, record: StatementKept) -> None:
        board, statement = self._book.board, parse(record.signed)[0]
        roster = board.roster()
        if statement.kind in _KINDS and statement.cluster_id == roster.cluster_id:
            check_signed(record.signed, statement)
            if may_write(roster, statement.author, statement.kind):
                board.apply(record)

    def _old_fault(self, record: PayeeStatement, suspended: Collection[bytes]) -> str:
        from assent_migrations.payees import check_statement, read_statement

        header = check_statement(record, self._book.board.roster()).header
        author, said = read_statement(record)
        is_applied = (
            isinstance(said, PayeeReport) and said.state == PayeeState.IN_FORCE and said.why != UNCHANGED
        )
        if author != self._me or not is_applied:
            return ""
        dossier = self._book.dossiers.get(record.proposal_id)
        if dossier and dossier.kind is Action.ADD and self._was_restored and header.boot_id != self._boot_id:
            self.taken_back.add(dossier.id)
            return ""
        return self._applying(record.proposal_id, suspended)

    def _applying(self, proposal_id: bytes, suspended: Collection[bytes]) -> str:
        if (dossier := self._book.dossiers.get(proposal_id)) is None:
            return "added a payee to its policy with no proposal"
        self.decided.add(dossier.id)
        self.applied = dossier
        verb = "changed amounts of" if dossier.kind is Action.AMOUNTS else "added a payee to"
        fault = self._lacks(dossier, self._book.board.roster(), suspended)
        return fault and f"{verb} its policy with {fault}"

    def _lacks(self, dossier: Dossier, roster: Roster, suspended: Collection[bytes]) -> str:
        if dossier.kind is Action.REMOVE:
            return ""
        record = self._policies.get(dossier.wallet_id) or self._policies.get(NO_WALLET)
        try:
            rule = ChangeRule() if record is None else rule_of(profile_of_texts(record.text, record.base))
        except ValueError:
            return "a policy that does not load"
        agreed = {
            who for who in dossier.said(yes=True) if roster.standing(who, dossier.wallet_id).may_consent
        }
        agreed.difference_update(suspended)
        refused = set(roster.acting(dossier.said(yes=False), dossier.wallet_id)).difference(suspended)
        if dossier.kind is Action.ADD and not rule.payees:
            return "no `change.payees`"
        only_tightens = record is not None and _only_tightens(dossier, record)
        if dossier.is_lowering and only_tightens:
            return ""
        if (end := self._decisions.ends.get(dossier.id)) and (end.is_final or not dossier.is_lowering):
            return "a proposal that had already ended"
        if any(
            who in {self._me, dossier.proposer} or may_send(rule, roster, who, yes=False) for who in refused
        ):
            return "a proposal that was cancelled"
        if only_tightens and dossier.replies.get(self._me):
            return ""
        is_for_owner = needs_owner(rule, roster, agreed) or (
            dossier.kind is Action.AMOUNTS and not rule.amounts
        )
        lacks_owner = is_for_owner and self._me not in agreed
        return (
            "too few consents"
            if lacks_owner or any(it.lacking for it in demands_of(rule, roster, agreed))
            else ""
        )


def with_amounts(dossier: Dossier, record: PolicyRecord) -> tuple[str, str]:
    """Return a policy's text and base with a proposal's amounts where they fit. Raise ValueError if it is invalid."""
    text, base = record.text, record.base
    changed, _ = parts_to_change(dossier, own_parts(text, base, dossier.parts))
    return with_changed(text, base, changed, with_parts)


def _only_tightens(dossier: Dossier, record: PolicyRecord) -> bool:
    if dossier.kind is not Action.AMOUNTS:
        return False
    try:
        new = profile_of_texts(*with_amounts(dossier, record))
    except ValueError:
        return False
    direction = compare(profile_of_texts(record.text, record.base), new).direction
    return direction not in {Direction.LOOSER, Direction.BOTH}
