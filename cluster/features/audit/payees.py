"""The part of audit rule N6 that concerns proposed payees: a node adds one only with the consents of its policy."""

from __future__ import annotations

from collections.abc import Collection

from cluster.features.audit.record_logs import Entry
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.payees import PayeeProposal, PayeeReport, PayeeState
from cluster.protocol.records.clocks import RecoveredRecord
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.payees import PayeeStatement
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.payee_book import Dossier, PayeeBook, read_proposal
from cluster.protocol.requests.payee_proposals import demands_of, needs_owner
from cluster.protocol.requests.policy_changes import rule_of
from cluster.protocol.roster.roster import Roster
from policy.profile.change_rule import ChangeRule


class AddedPayees:
    """Follows the proposed payees and the policies in one node's log."""

    def __init__(self, me: bytes) -> None:
        self._me, self._book = me, PayeeBook()
        self._policies: dict[bytes, PolicyRecord] = {}
        self._restored_ms = 0

    def fault(self, entry: Entry, roster: Roster, suspended: Collection[bytes]) -> str:
        """Take the next record, and return what is wrong with it, or ""."""
        if isinstance(entry.body, PolicyRecord):
            self._policies[entry.wallet_id] = entry.body
        if isinstance(entry.body, RecoveredRecord):
            self._restored_ms = max(self._restored_ms, entry.body.at_ms)
        if not isinstance(entry.body, PayeeStatement):
            return ""
        try:
            message = open_inner(entry.body.letter, Kind.PAYEE_PROPOSAL, Kind.PAYEE_REPLY, Kind.PAYEE_REPORT)
            if isinstance(message.body, PayeeProposal):
                read_proposal(message.signed, roster, entry.body.at_ms)
        except BadMessage as bad:
            return f"stored an invalid statement about a payee: {bad}"
        body, dossier = message.body, self._book.dossiers.get(message.header.request_id)
        is_added = isinstance(body, PayeeReport) and body.state == PayeeState.IN_FORCE
        fault = ""
        if is_added and message.header.sender == self._me:
            fault = "no proposal" if dossier is None else self._lacks(dossier, roster, suspended)
        self._book.add(message)
        return fault and f"added a payee to its policy with {fault}"

    def _lacks(self, dossier: Dossier, roster: Roster, suspended: Collection[bytes]) -> str:
        if dossier.proposal.made_at_ms <= self._restored_ms:
            return ""  # a restored node only takes back its earlier report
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
        if not rule.payees:
            return "no `change.payees`"
        if not dossier.is_open_at(self._me):
            return "a proposal that had already ended"
        if any(
            who in {self._me, dossier.proposer} or may_send(rule, roster, who, yes=False) for who in refused
        ):
            return "a proposal that was cancelled"
        lacks_owner = needs_owner(rule, roster, agreed) and self._me not in agreed
        return (
            "too few consents"
            if lacks_owner or any(it.lacking for it in demands_of(rule, roster, agreed))
            else ""
        )
