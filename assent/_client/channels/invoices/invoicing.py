"""Locks the preimages of new invoices, has the host sign them, and verifies what it has signed."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import ExitStack
from functools import cache

from assent._client.channels.host_link import refusal_error
from assent._client.channels.invoices.wish import InvoiceWish
from assent._client.channels.news_line import NewsLine, news_line
from assent._client.channels.payments.results import refresh_books
from assent._client.channels.receivable import has_recent_warnings, shortfall_error, warnings_for
from assent._client.payment_state.database.channel_index import StoredInvoice
from assent._client.payments.driving.waiting import has_service
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from cluster.errors import Misbehaviour, Refused, UsageError
from cluster.features.channels.protocol.clients.payments import (
    MAX_BATCH,
    AddInvoices,
    InvoiceNews,
    NewInvoice,
)
from cluster.features.channels.protocol.clients.receivable import Shortfall
from cluster.features.channels.protocol.group import group_of
from cluster.protocol.records.client.payments import InvoiceRecord
from lightning.invoices import FINAL_DELTA, read_payable
from lightning.preimages import make_invoice_lock
from policy.profile.wording import shown
from taproot.lightning.invoices import NotProven
from taproot.spend import Invoice

__all__ = ["issue", "verified_invoice"]

_LEAD = "no invoice was made"


def issue(
    client: ClientSession, wallet: SyncedWallet, wishes: Sequence[InvoiceWish]
) -> list[tuple[StoredInvoice, bool]]:
    """Return the stored invoice for each wish, and whether it is new. A known key needs no connection."""
    issued = list[tuple[StoredInvoice, bool]]()
    with ExitStack() as stack:
        line = cache(lambda: stack.enter_context(news_line(client, wallet.known.wallet)))
        for start in range(0, len(wishes), MAX_BATCH):
            batch = wishes[start : start + MAX_BATCH]
            with wallet.ledger.locked():
                new = {place: wish for place, wish in enumerate(batch) if _keyed(wallet, wish) is None}
            signed = _signed(line(), list(new.values()), wallet) if new else []
            issued += _store(wallet, batch, dict(zip(new, signed, strict=True)))
        if line.cache_info().currsize and _needs_figures(wallet, line(), wishes):
            refresh_books(wallet, line())
    return issued


def _needs_figures(wallet: SyncedWallet, line: NewsLine, wishes: Sequence[InvoiceWish]) -> bool:
    """Return True if the known figures are old, or would warn: only the newest may say that an invoice will fail."""
    if not has_service(wallet) or not has_recent_warnings(wallet) or (line.latest and line.latest.may_fail):
        return True
    amounts_msat = [wish.amount_msat for wish in wishes]
    return any(warnings_for(wallet, msat) for msat in {min(amounts_msat), max(amounts_msat)})


def _keyed(wallet: SyncedWallet, wish: InvoiceWish) -> StoredInvoice | None:
    stored = None if wish.key is None else wallet.ledger.index.invoices.with_key(wish.key)
    if stored is None:
        return None
    terms = stored.record.amount_msat, stored.record.note, stored.record.description_hash
    if terms != (wish.amount_msat, wish.note, wish.hashed):
        raise UsageError(
            f"the key {shown(wish.key or '', 128)} belongs to an invoice with another amount, note or description "
            "hash; give each invoice its own key",
            code="key-reused",
        )
    if stored.cancelled and stored.paid is None:
        raise Refused(
            f"the invoice with the key {shown(wish.key or '', 128)} was cancelled, and cannot be paid; use a new key",
            code="invoice-cancelled",
        )
    return stored


def _store(
    wallet: SyncedWallet, wishes: Sequence[InvoiceWish], signed: dict[int, InvoiceRecord]
) -> list[tuple[StoredInvoice, bool]]:
    """Store the signed invoices whose key is still free. Nobody ever sees the others, so nobody pays them."""
    index = wallet.ledger.index.invoices
    with wallet.ledger.locked():
        free = (record for record in signed.values() if not record.key or index.with_key(record.key) is None)
        if kept := list({record.key or record.payment_hash: record for record in free}.values()):
            wallet.ledger.append(kept)
        own = [index.with_hash(signed[i].payment_hash) if i in signed else None for i in range(len(wishes))]
        issued = [
            (stored or _keyed(wallet, wish), stored is not None)
            for wish, stored in zip(wishes, own, strict=True)
        ]
    return [(stored, is_new) for stored, is_new in issued if stored is not None]


def _signed(line: NewsLine, wishes: Sequence[InvoiceWish], wallet: SyncedWallet) -> list[InvoiceRecord]:
    key, now_ms = group_of(line.wallet).key, wallet.ledger.now_ms()
    asked = [
        NewInvoice(
            make_invoice_lock(key, wish.amount_msat, os.urandom(32)),
            now_ms // 1000,
            wish.life_s,
            "" if wish.hashed else wish.note,
            wish.hashed,
        )
        for wish in wishes
    ]
    strict = (new.lock.payment_hash for new, wish in zip(asked, wishes, strict=True) if wish.must_be_payable)
    news = line.ask(AddInvoices(tuple(asked), tuple(strict)))
    if news.refused is not None:
        raise refusal_error(news.refused, _LEAD)
    for refused in (item.refused for item in news.invoices if item.refused):
        if refused.tag in Shortfall:
            raise shortfall_error(Shortfall(refused.tag))
    said = {item.payment_hash: item for each in (*line.take(), news) for item in each.invoices}
    network = line.wallet.charter.network
    return [
        _record(verified_invoice(new, said.get(new.lock.payment_hash), network), new.lock.lock, wish, now_ms)
        for new, wish in zip(asked, wishes, strict=True)
    ]


def verified_invoice(
    asked: NewInvoice, said: InvoiceNews | None, network: str, metadata: bytes | None = None
) -> Invoice:
    """Return an invoice that has exactly the terms that were asked for.

    Its payee may be any key: only the members can open the preimage, and only for HTLCs in their own channels.
    """
    if said is not None and said.refused is not None:
        raise refusal_error(said.refused, _LEAD)
    try:
        payable = read_payable("" if said is None else said.invoice, network)
    except NotProven:
        raise _invalid("cannot be read, or is for another network") from None
    invoice, lock = payable.invoice, asked.lock
    if (invoice.payment_hash, invoice.amount_msat) != (lock.payment_hash, lock.msat):
        raise _invalid("has another payment hash or amount")
    terms = payable.final_delta, invoice.words, payable.description_hash, invoice.expires_s
    if terms != (FINAL_DELTA, asked.note, asked.description_hash, asked.made_s + asked.life_s):
        raise _invalid("has another final delta, description or expiry")
    if payable.metadata != metadata:
        raise _invalid("has other metadata")
    return invoice


def _record(invoice: Invoice, lock: bytes, wish: InvoiceWish, now_ms: int) -> InvoiceRecord:
    return InvoiceRecord(
        now_ms,
        invoice.payment_hash,
        wish.key or "",
        invoice.text,
        wish.amount_msat,
        wish.note,
        invoice.expires_s * 1000,
        token=wish.token or None,
        description_hash=wish.hashed or None,
        lock=lock or None,
    )


def _invalid(problem: str) -> Misbehaviour:
    return Misbehaviour(
        f"{_LEAD}: the one that the host signed {problem}; check that machine", code="channel-host-invalid"
    )
