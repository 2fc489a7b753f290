"""Which archived records a coordinator may delete."""

from __future__ import annotations

from cluster.features.channels.host.forwarding.earnings import FORWARDED
from cluster.features.channels.host.host import Host
from cluster.features.channels.host.paying import ledger
from cluster.features.channels.host.receiving.invoices import INVOICES, Issued
from cluster.features.channels.host.receiving.receipts import RECEIPTS
from cluster.features.channels.host.records import Reached, StatePiece, Stored
from cluster.features.channels.host.status.bookings import BOOKED, invoice_key, payment_key
from cluster.features.channels.host.wallet import HostedWallet
from cluster.features.channels.protocol.members.orders import MAX_ORDERS
from cluster.protocol.records.channel.channel_pieces import piece_in
from cluster.protocol.records.channel.channels import ChannelHostRecord, ChannelItemRecord, HostPaymentRecord
from cluster.protocol.records.log import Body
from lightning.values import decode


class HostHistory:
    """Judges, oldest first, the records for one deletion. None of them is listed by the last snapshot."""

    def __init__(self, host: Host | None, now_ms: int) -> None:
        self._wallets, self._now_ms = {} if host is None else host.wallets, now_ms
        self._chosen: set[bytes] = set()
        self._in_flight: dict[bytes, set[bytes]] = {}

    def begins_whole(self, entry: Body) -> bool:
        """Return True for the first record of a whole certified state."""
        item = decode(entry.payload, Stored).item if isinstance(entry, ChannelHostRecord) else None
        piece = piece_in(item.data) if isinstance(item, StatePiece) else None
        return isinstance(item, Reached) or (piece is not None and piece.begins_whole)

    def may_delete(self, entry: Body, wallet_id: bytes, *, is_beneath: bool) -> bool:
        """Return True if nothing needs a record. `is_beneath` says that it is older than the last whole state."""
        if (wallet := self._wallets.get(wallet_id)) is None:
            return False
        match entry:
            case ChannelHostRecord():
                return is_beneath
            case HostPaymentRecord():
                return not entry.has_ended or is_known_to_all(wallet, entry)
            case ChannelItemRecord() if entry.shelf == INVOICES:
                return self._may_delete_invoices(wallet, entry)
            case ChannelItemRecord() if entry.shelf == BOOKED:
                return not any(map(wallet.money.bookings.client_of, entry.keys))
            case ChannelItemRecord() if entry.shelf == RECEIPTS:
                invoices, items = (
                    wallet.money.invoices,
                    wallet.parts.shelves[RECEIPTS].payloads_in(entry).items(),
                )
                return not any(
                    invoices.receipts.needs(key, decode(it, bytes), invoices.find) for key, it in items
                )
            case ChannelItemRecord() if entry.shelf == FORWARDED:
                return wallet.money.earnings.may_delete(entry.keys[0])
            case ChannelItemRecord():
                return entry.is_open or not entry.payload
            case _:
                return False

    def _may_delete_invoices(self, wallet: HostedWallet, entry: ChannelItemRecord) -> bool:
        shelf = wallet.parts.shelves[INVOICES]
        payloads = shelf.payloads_in(entry)
        for payment_hash, payload in payloads.items():
            if wallet.money.invoices.find(payment_hash) == (issued := decode(payload, Issued)):
                # An older record that outlived this one would make a paid or cancelled invoice payable.
                versions = set(shelf.archived(payment_hash))
                if versions - self._chosen - {payload} or not self._is_over(wallet, issued, entry.at_ms):
                    return False
        self._chosen.update(payloads.values())
        return True

    def _is_over(self, wallet: HostedWallet, issued: Issued, at_ms: int) -> bool:
        asked, wallet_id = issued.asked, wallet.parts.group.wallet_id
        if wallet_id not in self._in_flight:
            self._in_flight[wallet_id] = _hashes_in_flight(wallet)
        # Until it expires, a client with older records could hand even a paid invoice in again.
        if (
            1000 * (asked.made_s + asked.life_s) > self._now_ms
            or asked.lock.payment_hash in self._in_flight[wallet_id]
        ):
            return False
        return issued.preimage is None or _is_booked(wallet, issued, at_ms)


def _is_booked(wallet: HostedWallet, issued: Issued, at_ms: int) -> bool:
    """Return True if the clients have a receipt. Only a present client confirms one of its own."""
    money, roster = wallet.money, wallet.parts.context.roster
    is_by_client = any(entry.name == roster.name_of(issued.client) for entry in roster.clients)
    if is_by_client and not money.bookings.has(invoice_key(issued.asked.lock.payment_hash)):
        return False
    return money.movements.is_booked(at_ms, issued.client)


def is_known_to_all(wallet: HostedWallet, entry: HostPaymentRecord) -> bool:
    """Return True if the clients and every member have the ends that a record proves."""
    ended, reports = decode(entry.payload, ledger.Stored).item, wallet.parts.members.reports().values()
    if not isinstance(ended, ledger.Ended):
        return True
    informed = sum(
        report.height >= ended.proof.entry.height
        and len(report.unsettled) < MAX_ORDERS  # a full list may leave some out
        and set(report.unsettled).isdisjoint(entry.request_ids)
        for report in reports
    )
    clients = dict(ended.clients)
    payers = {clients.get(end.payment.id, b"") for end in ended.ends() if end.sent_msat}
    if not all(wallet.money.movements.is_booked(entry.at_ms, payer) for payer in payers):
        return False
    keys = map(payment_key, entry.request_ids)
    return informed == wallet.parts.group.n and all(map(wallet.money.bookings.has, keys))


def _hashes_in_flight(wallet: HostedWallet) -> set[bytes]:
    state = wallet.parts.records.state
    balances = [each.balances for channel in state.channels for each in channel.ours]
    balances += [each.balances for channel in state.channels for each in channel.theirs]
    hashes = {htlc.payment_hash for each in balances for htlc in each.htlcs}
    return hashes | {accepted.invoice.payment_hash for accepted in state.accepted}
