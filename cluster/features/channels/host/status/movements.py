"""Lists all receipts and payments of a wallet. They are read from the record log, so the list stores nothing twice."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.paying.ledger import Ended, Stored
from cluster.features.channels.host.receiving.invoices import INVOICES, Invoices, Issued
from cluster.features.channels.protocol.clients.movements import (
    PAGE,
    ListedMovement,
    MovementCursor,
    MovementPage,
)
from cluster.features.channels.protocol.unstored import read_metadata
from cluster.protocol.records.channel.channels import ChannelItemRecord, HostPaymentRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import read
from lightning.values import decode

MOST_SEARCHED = 2_048
"""How many records one page covers at most, so that payments go on while a client reads a long history."""

NOTE_EVERY_MS = 3_600_000
"""How far a client must have come before its place is stored again."""

_KINDS = "channel-item", "host-payment"


class Movements:
    """Makes the pages, and knows how far each client has come."""

    def __init__(self, wallet: WalletParts, invoices: Invoices) -> None:
        self._wallet = wallet
        self._invoices = invoices
        self._booked = wallet.shelves.add("movements-booked", int)
        """By the name of each client that has asked, the time before which it has booked all."""

    def page(self, after: MovementCursor, client: bytes) -> MovementPage:
        """Return the movements after a cursor. One from before this host was restored gets the first page."""
        log, now_ms = self._wallet.context.past, self._wallet.context.turn.now.wall_ms
        if not after.hash or log.hash_at(after.height) != after.hash:
            after = MovementCursor()
        self._note_booked(client, min(after.at_ms, now_ms))
        end, at_ms = min(log.height, after.height + MOST_SEARCHED), after.at_ms
        movements: list[ListedMovement] = []
        for height, record in log.between(after.height, end, _KINDS, self._wallet.group.wallet_id):
            entry = read(record)
            at_ms = max(at_ms, entry.at_ms)
            movements += self._movements_in(entry, client)
            if len(movements) >= PAGE:
                end = height + 1
                break
        has_more = end < log.height
        cursor = MovementCursor(end, log.hash_at(end), at_ms if has_more else now_ms)
        return MovementPage(tuple(movements), cursor, has_more)

    def is_booked(self, at_ms: int, maker: bytes) -> bool:
        """Return True if the clients that read the list are past a record, and one client has it.

        A set-up has clients that are never used, and they must not keep the history for ever. The client that made
        an invoice or a payment confirms that by itself.
        """
        names, booked = {entry.name for entry in self._wallet.context.roster.clients}, self._booked.open
        others = (name.encode() for name in names - {self._name(maker)})
        places = [booked[name] for name in others if name in booked]
        return all(at_ms < place for place in places) and (bool(places) or self._name(maker) in names)

    def _note_booked(self, client: bytes, at_ms: int) -> None:
        name = self._name(client).encode()
        if name not in self._booked.open or at_ms - self._booked.open[name] >= NOTE_EVERY_MS:
            self._booked.put(at_ms, name, is_open=True)

    def _movements_in(self, entry: Body, client: bytes) -> Iterator[ListedMovement]:
        if isinstance(entry, ChannelItemRecord) and entry.shelf == INVOICES:
            for payload in self._wallet.shelves[INVOICES].payloads_in(entry).values():
                issued = decode(payload, Issued)
                # A client books its own unstored invoices by its MAC, from `AskReceipts`.
                if issued.preimage and not (issued.metadata and issued.client == client):
                    yield self._receipt(issued, client)
        elif isinstance(entry, HostPaymentRecord) and entry.has_ended:
            ended = decode(entry.payload, Stored).item
            if isinstance(ended, Ended):
                yield from self._payments(ended, entry.at_ms)

    def _receipt(self, issued: Issued, client: bytes) -> ListedMovement:
        """List a receipt. A sale's route and comment are for the seller, but only its author reads a client's note."""
        lock = issued.asked.lock
        terms = read_metadata(lock.payment_hash, issued.metadata)
        if terms is not None:
            note = terms.note
        else:
            note = issued.asked.note if self._invoices.is_made_by(issued, client) else ""
        amounts = lock.msat, issued.received_msat
        return ListedMovement(
            lock.payment_hash, issued.paid_at_ms, *amounts, self._name(issued.client), note, issued.preimage
        )

    def _payments(self, ended: Ended, at_ms: int) -> Iterator[ListedMovement]:
        """Yield the payments that moved money. Their preimages stay with the payer, since one may unlock a purchase."""
        clients = dict(ended.clients)
        for end in ended.ends():
            if end.sent_msat:
                payment, member = end.payment, self._name(clients.get(end.payment.id, b""))
                yield ListedMovement(
                    payment.payment_hash, at_ms, payment.msat, end.sent_msat, member, request_id=payment.id
                )

    def _name(self, identity: bytes) -> str:
        return self._wallet.context.roster.name_of(identity) if identity else ""
