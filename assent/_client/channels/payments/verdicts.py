"""Follows the nodes' signed verdicts on the payments through channels that wait for people or a delay."""

from __future__ import annotations

import os
from collections.abc import Sequence

from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.database.channel_index import Requested
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.rules.by_channel import UNDECIDED
from assent._client.signing.phones import known_phones
from assent._client.signing.verdicts import Verdicts
from assent._client.syncing.state import SyncedWallet
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.process.device_connection import now
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.service.payment_results import NodeVerdict
from cluster.protocol.requests.subject import parse_request

__all__ = ["VerdictWatch"]


class VerdictWatch:
    """Stores the verdicts for `assent payments` and the events. With `reports`, it also tells a waiting user."""

    def __init__(self, wallet: SyncedWallet, line: NewsLine, *, reports: bool) -> None:
        self._wallet, self._line, self._reports = wallet, line, reports
        self._verdicts: dict[bytes, Verdicts] = {}
        self._stored: dict[bytes, tuple[NodeVerdict, ...]] = {}
        self._payments: dict[bytes, bytes] = {}

    def step(self, requested: Sequence[Requested]) -> None:
        """Follow the undecided ones among the open requests, and store their new verdicts."""
        inbox = self._line.inbox
        followed = {row.request_id: row for row in requested if _may_be_undecided(row)}
        if new := followed.keys() - inbox.undecided.keys():
            for request_id in new:
                self._follow(followed[request_id].payment)
            connection = self._line.connection
            connection.send(connection.client.ask_host_news(now(), os.urandom(32)))
        if inbox.has_verdicts:
            inbox.has_verdicts = False
            self._store({key for key, row in followed.items() if row.progress == UNDECIDED})
        for request_id in inbox.undecided.keys() - followed.keys():
            # The result can arrive before the answer that says who approved.
            is_unanswered = inbox.undecided[request_id].state == StatusState.ASKED_BEFORE
            if not (is_unanswered and self._stands(request_id)):
                for table in (inbox.undecided, self._verdicts, self._stored, self._payments):
                    del table[request_id]

    def _store(self, undecided: set[bytes]) -> None:
        ledger = self._wallet.ledger
        changed = [
            request_id
            for request_id, view in self._line.inbox.undecided.items()
            if (self._update(view) if request_id in undecided else self._add_approvals(view))
        ]
        if changed:
            with ledger.locked():
                for request_id in changed:
                    ledger.index.channels.store_verdicts(self._payments[request_id], self._stored[request_id])
                ledger.record_facts()
                Reporter(ledger).report_channels()

    def _stands(self, request_id: bytes) -> bool:
        """Return False if a request has lapsed, or its payment is stopped."""
        payment = self._wallet.ledger.index.load(self._payments[request_id])
        if payment is None or payment.stop or payment.channel is None or payment.channel.request is None:
            return False
        return payment.channel.request.request_id == request_id

    def _follow(self, payment_id: bytes) -> None:
        channel, party = self._wallet.ledger.index.channels.load(payment_id), self._wallet.ledger.party
        if channel is None or channel.request is None or party is None:
            return
        signed, request_id = channel.request.request, channel.request.request_id
        message = open_inner(signed, Kind.REQUEST)
        asked = ClientRequest(parse_request(self._line.wallet, message), signed, message.header.expires_at_ms)
        self._line.inbox.undecided[request_id] = SigningView(asked, state=StatusState.ASKED_BEFORE)
        self._verdicts[request_id] = Verdicts(party.need_roster(), known_phones(party.datadir))
        self._stored[request_id] = channel.verdicts
        self._payments[request_id] = payment_id

    def _update(self, view: SigningView) -> bool:
        """Take a request's latest verdicts, and return True if they differ from the stored ones."""
        request_id = view.subject.request_id
        verdicts = self._verdicts[request_id]
        for event in verdicts.events(view):
            if self._reports:
                self._wallet.progress(event)
        answers = verdicts.answers()
        if not answers or answers == self._stored[request_id]:
            return False
        self._stored[request_id] = answers
        return True

    def _add_approvals(self, view: SigningView) -> bool:
        """Act as `_update` for a request that may be decided, of which the host reports only a part."""
        request_id = view.subject.request_id
        verdicts = Verdicts(self._line.connection.client.roster)
        verdicts.events(view)
        stored = self._stored[request_id]
        approvals = [
            said for said in (*verdicts.summary(), *verdicts.replies()) if said.decision == "approve"
        ]
        if all(said in stored for said in approvals) or not self._stands(request_id):
            return False
        newest = {(said.approver, said.node): said for said in (*stored, *approvals)}
        self._stored[request_id] = tuple(sorted(newest.values(), key=lambda said: said.approver))
        return True


def _may_be_undecided(row: Requested) -> bool:
    """The progress is in no record, so after a takeover only its verdicts show that a request waited for people."""
    has_waited = row.progress == UNDECIDED or (row.has_verdicts and not row.progress)
    return has_waited and not (row.is_stopped or row.is_paid)
