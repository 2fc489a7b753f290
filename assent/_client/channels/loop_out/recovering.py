"""Gets the orders of this client's loop outs from the members, and stores those that its records lack."""

from __future__ import annotations

import math
import time
from contextlib import suppress
from dataclasses import dataclass

from assent._client.channels.loop_secrets import open_from_order, sealing_key
from assent._client.channels.news_line import NewsLine
from assent._client.channels.payments.orders import with_invoice
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import loop_with_hash
from assent._client.payments.order import Order
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.kept_orders import AskKeptOrder, KeptOrder
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Kind, Request
from cluster.protocol.records.client.payments import (
    ChannelOrderRecord,
    ChannelRequestRecord,
    ChannelResultRecord,
    PaymentKind,
)
from cluster.protocol.records.log import Body
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.payment_orders import read_order
from lightning.preimages import hash_of
from taproot.lightning.invoices import read_invoice

__all__ = ["LoopSearch"]

_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS = 10_000, 600_000


@dataclass(slots=True)
class _Asking:
    """How far one member's orders have been read."""

    after: bytes = b""
    call: HostCall | None = None


class LoopSearch:
    """Asks each member until it has given all orders. The next `step` is needed at the monotonic time `due_at`."""

    def __init__(self, ledger: Ledger, line: NewsLine, keys: ConnectionKeys) -> None:
        self._ledger, self._line = ledger, line
        self._client, self._key = keys.identity().public, sealing_key(keys)
        self._members = {member: _Asking() for member in range(group_of(line.wallet).n)}
        self._backoff = Backoff(_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS)
        self.due_at = 0.0

    def step(self) -> None:
        """Store what has arrived, and ask again where that is due. This never waits for the network."""
        for member, asking in list(self._members.items()):
            if (kept := self._answer(asking)) is not None:
                self._take(member, kept)
        if not self._members:
            self.due_at = math.inf
        elif time.monotonic() >= self.due_at:
            for member in self._members:
                self._ask(member)
            self.due_at = time.monotonic() + self._backoff.next_pause_ms() / 1_000

    def _answer(self, asking: _Asking) -> KeptOrder | None:
        with suppress(ClusterError):
            if asking.call is not None and (news := self._line.answer(asking.call)) is not None:
                return news.kept_order
        return None

    def _ask(self, member: int) -> None:
        asking = self._members[member]
        if asking.call is not None:
            asking.call.end()
        asking.call = self._line.send(AskKeptOrder(member, self._client, asking.after))

    def _take(self, member: int, kept: KeptOrder) -> None:
        asking = self._members[member]
        if kept.request is None:
            del self._members[member]
            return
        asking.call = None  # after a false answer, the member is asked again when that is due
        message = self._own_request(kept)
        if message is not None and message.header.request_id > asking.after:
            self._store(message, kept)
            asking.after = message.header.request_id
            self._ask(member)

    def _own_request(self, kept: KeptOrder) -> Message | None:
        assert kept.request is not None
        try:
            message = open_inner(kept.request, Kind.REQUEST)
        except BadMessage:
            return None
        is_own = (message.header.sender, message.header.wallet_id) == (self._client, self._ledger.wallet_id)
        return message if is_own else None

    def _store(self, message: Message, kept: KeptOrder) -> None:
        ledger = self._ledger
        with ledger.locked():
            if records := self._missing_records(message, kept):
                ledger.append(records)
                Reporter(ledger).report_channels()

    def _missing_records(self, message: Message, kept: KeptOrder) -> list[Body]:
        """Return the records of an unknown loop out. They have no instruction, so they never order a payment."""
        assert isinstance(message.body, Request)
        assert kept.request is not None
        now_ms, request_id = self._ledger.now_ms(), message.header.request_id
        try:
            ordered = read_order(message.body.psbt)
        except BadRequest:
            return []
        if ordered.sealed is None:
            return []
        invoice = read_invoice(ordered.invoice, self._line.wallet.public.network)
        if loop_with_hash(self._ledger.book, invoice.payment_hash) is not None:
            return []
        if (loop := open_from_order(ordered, invoice, self._key, now_ms)) is None:
            return []
        order = with_invoice(Order(PaymentKind.INVOICE, note="loop out"), invoice)
        terms = invoice.text, order.description, invoice.amount_msat, ordered.max_fee_msat
        heights = ordered.last_block, ordered.last_height
        records: list[Body] = [
            order.record(loop.payment, now_ms, 0, message.header.expires_at_ms, b""),
            ChannelOrderRecord(now_ms, loop.payment, *terms, b"", None),
            loop,
            ChannelRequestRecord(now_ms, loop.payment, request_id, *heights, kept.request),
        ]
        if kept.preimage is not None and hash_of(kept.preimage) == invoice.payment_hash:
            records.append(
                ChannelResultRecord(now_ms, loop.payment, request_id, kept.preimage, None, False, "")
            )
        return records
