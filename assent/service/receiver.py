"""Serves the one channel wallet of a receiver: it has invoices signed, and books its own receipts."""

from __future__ import annotations

from assent._client.channels.capacity import CapacityWatch
from assent._client.channels.invoices.receipts import ReceiptWatch
from assent._client.channels.news_line import NewsLine
from assent._client.channels.offer_replies import OfferDesk
from assent._client.channels.receivable import theft_warning
from assent._client.channels.sales import configured_sales
from assent._client.channels.status.health import receiver_health
from assent._client.payment_state.events.reporting import Reporter
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.service.events import ChannelsChecked
from cluster.features.channels.protocol.clients.requests import Status

__all__ = ["ReceiverWorker"]


class ReceiverWorker:
    """Takes the place of `ChannelWorker`, most of whose requests a host refuses to a receiver."""

    busy_pause_s = 0.03

    def __init__(
        self,
        client: ClientSession,
        wallet: SyncedWallet,
        line: NewsLine,
        desk: OfferDesk | None = None,
    ) -> None:
        datadir = client.party.datadir
        self._wallet, self._line, self._progress = wallet, line, client.progress
        self._desk = desk or OfferDesk(datadir)
        self._receipts = ReceiptWatch(wallet.ledger, line, client.keys)
        self._status = CapacityWatch(wallet, line, self._check)
        self._sales = configured_sales(datadir, wallet.known.wallet.charter.name)
        with wallet.ledger.locked():  # a killed process may have booked a receipt without its event
            Reporter(wallet.ledger).report_channels()

    def step(self) -> bool:
        """Take a round without waiting for the network. Return True while an invoice is awaited."""
        self._line.connection.poll()
        arrived, was_asked = self._line.take(), self._desk.is_busy
        self._desk.step(self._line, lambda: theft_warning(self._wallet))
        if self._desk.take_silence():
            self._status.note_silence()
        self._status.step(has_changed=self._receipts.step(arrived) | self._desk.take_change())
        return self._desk.is_busy or was_asked

    def rests_until(self) -> float:
        """Return the monotonic time until which only a message or a request for an invoice can make a step due."""
        return min(self._status.due_at, self._line.due_at)

    def _check(self, status: Status | None) -> None:
        self._desk.note_status(status)
        if status is not None:
            self._receipts.ask(status.receipts_end)
        self._progress(
            ChannelsChecked(receiver_health(self._line.wallet, status, self._sales), is_receiver=True)
        )
