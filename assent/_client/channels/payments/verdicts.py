"""Follows the nodes' signed verdicts on the payments through channels that wait for people or a delay."""

from __future__ import annotations

import os
from collections.abc import Sequence

from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.by_channel import UNDECIDED
from assent._client.payment_state.channel_index import Requested
from assent._client.payment_state.reporting import Reporter
from assent._client.signing.phones import known_phones
from assent._client.signing.verdicts import NodeVerdict, Verdicts
from assent._client.state import SyncedWallet
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.process.device_connection import now
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.subject import parse_request

__all__ = ["VerdictWatch"]


class VerdictWatch:
    """Stores the verdicts for `assent payments` and the events. With `reports`, it also tells a waiting user."""

    def __init__(self, wallet: SyncedWallet, line: NewsLine, *, reports: bool) -> None:
        self._wallet, self._line, self._reports = wallet, line, reports
        self._verdicts: dict[bytes, Verdicts] = {}
        self._stored: dict[bytes, tuple[NodeVerdict, ...]] = {}

    def step(self, requested: Sequence[Requested]) -> None:
        """Follow exactly the undecided ones among the open requests, and store their new verdicts."""
        inbox, index = self._line.inbox, self._wallet.ledger.index
        undecided = {
            row.request_id: row.payment
            for row in requested
            if row.progress == UNDECIDED and not (row.is_stopped or row.is_paid)
        }
        for request_id in inbox.undecided.keys() - undecided.keys():
            del inbox.undecided[request_id], self._verdicts[request_id], self._stored[request_id]
        if new := undecided.keys() - inbox.undecided.keys():
            for request_id in new:
                self._follow(undecided[request_id])
            connection = self._line.connection
            connection.send(connection.client.ask_host_news(now(), os.urandom(32)))
        if not inbox.has_verdicts:
            return
        inbox.has_verdicts = False
        if changed := [request_id for request_id, view in inbox.undecided.items() if self._update(view)]:
            with self._wallet.ledger.locked():
                for request_id in changed:
                    index.channels.store_verdicts(undecided[request_id], self._stored[request_id])
                self._wallet.ledger.record_facts()
                Reporter(self._wallet.ledger).report_channels()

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
