"""Stores what the host proves about payments. Nothing here makes or sends a payment's request."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from assent._client.channels.accounting.forwards import ForwardWatch
from assent._client.channels.accounting.history import HistoryUpkeep
from assent._client.channels.accounting.movements import MovementWatch
from assent._client.channels.capacity import refresh_capacity
from assent._client.channels.news_line import NewsLine
from assent._client.channels.payments.proofs import Proofs, result_records, trouble_of
from assent._client.payment_state.database.channel_index import Requested
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.by_channel import SENDING, UNDECIDED, ByChannel
from assent._client.payments.driving.waiting import has_service
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.payments import AskPayments, News, PaymentNews
from cluster.features.channels.protocol.clients.requests import Status
from cluster.features.channels.protocol.group import group_of
from cluster.protocol.records.log import Body

__all__ = ["catch_up", "has_results", "refresh_books", "store_results"]

_ANSWER_S = 5.0


def refresh_books(wallet: SyncedWallet, line: NewsLine) -> Status | None:
    """Store the channels' figures and the payments' results, and return the status. A failure keeps the old ones."""
    status = refresh_capacity(wallet, line)
    if not has_service(wallet):
        with suppress(ClusterError):
            catch_up(wallet.ledger, line, _ANSWER_S)
            HistoryUpkeep(wallet.ledger, line).run_once(_ANSWER_S)
            if status is not None and status.forwards is not None:
                ForwardWatch(wallet.ledger, line).catch_up(status, _ANSWER_S)
            if status is not None and MovementWatch(wallet.ledger, line).catch_up(status, _ANSWER_S):
                refresh_capacity(wallet, line)
    return status


def catch_up(ledger: Ledger, line: NewsLine, timeout_s: float) -> None:
    """Ask a host that has answered on this connection about the open payments."""
    for row in ledger.index.channels.requested() if line.has_greeted else ():
        news = line.ask(AskPayments((row.request_id,)), timeout_s)  # several proofs may not fit one answer
        with ledger.locked():
            store_results(ledger, line, [row], [news])
            Reporter(ledger).report_channels()


def has_results(ledger: Ledger, requested: Sequence[Requested], arrived: Sequence[News]) -> bool:
    """Return False if `store_results` would store nothing. This takes no lock."""
    by_request = {row.request_id: row.payment for row in requested}
    items = [item for news in arrived for item in news.payments if item.id in by_request]
    if items and any(news.proofs for news in arrived):
        return True
    load = ledger.index.channels.load
    return any(it.preimage or it.lapsed or _new_account(load(by_request[it.id]), it) for it in items)


def store_results(
    ledger: Ledger, line: NewsLine, requested: Sequence[Requested], arrived: Sequence[News]
) -> bool:
    """Store the news of these requests, under the client's lock. Return True if a record was added."""
    by_request = {row.request_id: row.payment for row in requested}
    records: dict[bytes, list[Body]] = {}
    accounts: dict[bytes, tuple[str, str, bytes]] = {}
    has_stored = False
    for news in arrived:
        proofs = Proofs(group_of(line.wallet), news)
        for said in {said.id: said for said in news.payments if said.id in by_request}.values():
            if said.id in records:  # the next result builds on this one
                has_stored |= _append(ledger, records)
            payment = ledger.index.load(by_request[said.id])
            assert payment is not None
            if proven := result_records(payment, said, proofs, ledger.now_ms()):
                records[said.id] = proven
                accounts.pop(said.id, None)
            elif (account := _new_account(payment.channel, said)) is not None:
                accounts[said.id] = (*account, payment.id)
    ledger.index.channels.store_accounts(accounts.values())
    return _append(ledger, records) or has_stored


def _append(ledger: Ledger, records: dict[bytes, list[Body]]) -> bool:
    bodies = [body for proven in records.values() for body in proven]
    records.clear()
    if bodies:
        ledger.append(bodies)
    return bool(bodies)


def _new_account(channel: ByChannel | None, said: PaymentNews) -> tuple[str, str] | None:
    """Return the progress and the trouble, or None if the host says nothing new about an open request."""
    if channel is None or channel.request is None or channel.result is not None:
        return None
    # Progress never goes back, or a host could fill the event log.
    claimed = (channel.progress, said.progress.value)
    progress = next((stage for stage in (SENDING, UNDECIDED) if stage in claimed), "")
    account = progress, trouble_of(said.trouble)
    return None if account == (channel.progress, channel.trouble) else account
