"""Finds the open invoices that could not be paid without a channel. No hint can be added to them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from assent._client.channels.invoices.invoices import InvoiceStatus, OwnInvoice, find_invoice
from assent._client.syncing.state import SyncedWallet
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.requests.service.channel_results import Channel, ChannelCondition
from lightning.invoices import read_payable
from lightning.log.queries import receivable_msat
from taproot.lightning.invoices import NotProven

__all__ = ["in_words", "naming", "others_until_s"]

_PAGE, _MOST_NAMED = 1_000, 10


def naming(
    wallet: SyncedWallet, status: Status, channels: Sequence[Channel], old: Channel
) -> tuple[list[OwnInvoice], list[OwnInvoice]]:
    """Return this client's open invoices that name `old`: those that it can help to pay, and the rest."""
    scids = {it.channel.hex(): int.from_bytes(it.facts.scid) for it in status.channels if it.facts}
    others = {(it.peer, scids.get(it.id)): it.receivable_msat for it in channels if it.id != old.id}
    rooms = {it.id: _room_msat(status, it) for it in (*channels, old)}
    other_rooms = {(it.peer, scids.get(it.id)): rooms[it.id] for it in channels if it.id != old.id}
    needing, covered = list[OwnInvoice](), list[OwnInvoice]()
    for invoice in _open(wallet):
        with suppress(NotProven):
            paths = read_payable(invoice.invoice, wallet.known.wallet.charter.network).hints
            named = {(path[-1].source.hex(), path[-1].scid) for path in paths if path}
            is_covered = sum(others.get(key, 0) for key in named) >= invoice.amount_msat
            fits = rooms[old.id] + sum(other_rooms.get(key, 0) for key in named) >= invoice.amount_msat
            # A new host may not know the short id yet.
            names_old = any(peer == old.peer and scids.get(old.id) in {None, 0, scid} for peer, scid in named)
            if names_old:
                (needing if fits and not is_covered else covered).append(invoice)
    return needing, covered


def in_words(invoices: Sequence[OwnInvoice]) -> str:
    """Return their number, and the ids of those that expire last."""
    names = [it.payment_hash[:12] for it in sorted(invoices, key=lambda it: -it.expires_ms)[:_MOST_NAMED]]
    more = " and more" if len(invoices) > len(names) else ""
    return f"{len(invoices):,} open invoice{'s' if len(invoices) > 1 else ''} ({', '.join(names)}{more})"


def others_until_s(status: Status, old: Channel, client: bytes) -> int:
    """Return the Unix time until which the host says that invoices of other clients may need `old`, or 0."""
    facts = (it.facts for it in status.channels if it.facts and it.channel.hex() == old.id)
    return max((until_s for it in facts for until_s, key in it.invoiced if key != client), default=0)


def _room_msat(status: Status, channel: Channel) -> int:
    """Return what the peer can still send by the certified log, or the whole capacity while that is unsettled."""
    certified = status.state.channel(bytes.fromhex(channel.id))
    if certified is None or channel.htlcs or channel.condition is not ChannelCondition.READY:
        return 1000 * channel.sats
    return receivable_msat(certified)


def _open(wallet: SyncedWallet) -> Iterator[OwnInvoice]:
    after = 0
    while page := wallet.ledger.index.invoices.watched(after, _PAGE):
        after = page[-1][0]
        invoices = (find_invoice(wallet, payment_hash.hex()) for _, payment_hash in page)
        yield from (invoice for invoice in invoices if invoice.status is InvoiceStatus.OPEN)
