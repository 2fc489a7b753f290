"""The part of audit rule N6 that concerns proposals to all nodes: a payee or amounts need the consents of its policy.

A removal needs none, since it only tightens.
"""

from __future__ import annotations

from collections.abc import Collection

from cluster.features.audit.record_logs import Entry
from cluster.io.settings.amount_edits import with_parts
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.payees import AmountsProposal, PayeeReport, PayeeState, Proposal
from cluster.protocol.records.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.payees import PayeeStatement
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.payee_book import Dossier, PayeeBook, read_proposal
from cluster.protocol.requests.payee_proposals import (
    PROPOSAL_KINDS,
    UNCHANGED,
    Action,
    demands_of,
    needs_owner,
)
from cluster.protocol.requests.policy_changes import rule_of
from cluster.protocol.roster.roster import Roster
from policy.comparing.diff import Direction, compare
from policy.profile.change_rule import ChangeRule


class AddedPayees:
    """Follows the proposed payees and the policies in one node's log."""

    def __init__(self, me: bytes) -> None:
        self._me, self._book = me, PayeeBook()
        self._policies: dict[bytes, PolicyRecord] = {}
        self._boot_id, self._was_restored = b"", False
        self.decided: set[bytes] = set()
        """The proposals that this log shows the node applying."""
        self.applied: Dossier | None = None
        """The proposal that the node has reported as applied since it last stored a policy."""
        self.taken_back: set[bytes] = set()
        """The additions of which the restored node has only stored its report from an earlier run."""

    def fault(self, entry: Entry, roster: Roster, suspended: Collection[bytes]) -> str:
        """Take the next record, and return what is wrong with it, or ""."""
        if isinstance(entry.body, PolicyRecord):
            self._policies[entry.wallet_id] = entry.body
            self.applied = None
        if isinstance(entry.body, BootRecord):
            self._boot_id = entry.body.boot_id
        self._was_restored |= isinstance(entry.body, RecoveredRecord)
        if not isinstance(entry.body, PayeeStatement):
            return ""
        try:
            message = open_inner(entry.body.letter, *PROPOSAL_KINDS, Kind.PAYEE_REPLY, Kind.PAYEE_REPORT)
            if isinstance(message.body, Proposal):
                read_proposal(message.signed, roster, entry.body.at_ms)
        except BadMessage as bad:
            return f"stored an invalid statement about a payee: {bad}"
        body, dossier = message.body, self._book.dossiers.get(message.header.request_id)
        is_applied = (
            isinstance(body, PayeeReport) and body.state == PayeeState.IN_FORCE and body.why != UNCHANGED
        )
        fault = ""
        if is_applied and message.header.sender == self._me:
            is_earlier = self._was_restored and message.header.boot_id != self._boot_id
            if dossier is None:
                fault = "no proposal"
            elif is_earlier and dossier.kind is Action.ADD:
                self.taken_back.add(dossier.id)
            else:
                self.decided.add(dossier.id)
                self.applied = dossier
                fault = self._lacks(dossier, roster, suspended)
        self._book.add(message)
        is_amounts = dossier is not None and dossier.kind is Action.AMOUNTS
        return (
            fault and f"{'changed amounts of' if is_amounts else 'added a payee to'} its policy with {fault}"
        )

    def _lacks(self, dossier: Dossier, roster: Roster, suspended: Collection[bytes]) -> str:
        if dossier.kind is Action.REMOVE:
            return ""
        record = self._policies.get(dossier.wallet_id) or self._policies.get(NO_WALLET)
        try:
            rule = ChangeRule() if record is None else rule_of(profile_of_texts(record.text, record.base))
        except ValueError:
            return "a policy that does not load"
        agreed, refused = (
            {
                who
                for who in dossier.said(yes=yes)
                if who not in suspended and roster.counts_in(who, dossier.wallet_id)
            }
            for yes in (True, False)
        )
        if dossier.kind is Action.ADD and not rule.payees:
            return "no `change.payees`"
        if not dossier.is_open_at(self._me):
            return "a proposal that had already ended"
        if any(
            who in {self._me, dossier.proposer} or may_send(rule, roster, who, yes=False) for who in refused
        ):
            return "a proposal that was cancelled"
        if record is not None and dossier.replies.get(self._me) and _only_tightens(dossier, record):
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


def _only_tightens(dossier: Dossier, record: PolicyRecord) -> bool:
    if not isinstance(dossier.proposal, AmountsProposal):
        return False
    try:
        new = profile_of_texts(*with_parts(record.text, record.base, dossier.proposal.parts))
    except ValueError:
        return False
    direction = compare(profile_of_texts(record.text, record.base), new).direction
    return direction not in {Direction.LOOSER, Direction.BOTH}
