"""Signs and stores the wallet's invoices, and tells their clients when they are paid.

Only the host enforces a cancellation, so a client keeps asking about a cancelled invoice.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.receiving.hints import Hints
from cluster.features.channels.host.receiving.receipts import Receipts
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.clients.abilities import from_strangers
from cluster.features.channels.protocol.clients.payments import (
    BEING_PAID,
    MAX_BATCH,
    AddInvoices,
    InvoiceNews,
    NewInvoice,
    News,
    OldInvoice,
    PayTrouble,
)
from cluster.features.channels.protocol.clients.receivable import Receivable, Shortfall, shortfall
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.machine.pacing import rate_limits
from frost.locks import LOCK_SIZE
from lightning import invoices
from lightning.log import capacity, queries
from lightning.log.state import Accepted
from lightning.log.steps import Accept
from lightning.preimages import InvoiceLock, check_invoice_lock
from lightning.values import Refusal, Value
from taproot.lightning.invoices import NotProven

INVOICES = "invoices"
_HASHES = b"hashes"

MAX_UNPAID, UNPAID_EVERY_MS = 20_000, 1_000
"""A client's allowance of invoices, since each may stay on disk for ever. One that is paid does not count."""

_UNKNOWN = Refused(
    Trouble.UNKNOWN_INVOICE.value, "the host has no such invoice, so it cannot be paid; make a new one"
)
_NO_COINS = "the wallet's confirmed coins could not pay for claiming this payment on chain"

_HOUR_MS, _DAY_MS, _WEEK_DAYS = 3_600_000, 86_400_000, 7
_MAX_MSAT = 21 * 10**17
_KEY = b"days"


class Issued(Value, frozen=True):
    """One of our invoices. `secret` is its payment secret, and `client` the identity that asked for it.

    One that these records have not had from its start has a `life_s` of 0. Only an unstored one has `metadata`.
    """

    asked: NewInvoice
    client: bytes
    secret: bytes
    text: str
    preimage: bytes | None = None
    received_msat: int = 0
    paid_at_ms: int = 0
    is_cancelled: bool = False
    metadata: bytes = b""

    def news(self) -> InvoiceNews:
        """Return what a client is told."""
        payment_hash = self.asked.lock.payment_hash
        return InvoiceNews(
            payment_hash,
            self.text,
            self.preimage,
            self.received_msat,
            self.paid_at_ms,
            is_cancelled=self.is_cancelled,
            lacks_history=self.is_cancelled and not self.asked.life_s,
            metadata=self.metadata,
        )


class Invoices:
    """All invoices of a wallet. None is replayed at a start: each is found on disk by its hash."""

    def __init__(self, wallet: WalletParts, hints: Hints) -> None:
        self._wallet, self._hints = wallet, hints
        self._shelf = wallet.shelves.add_packed(INVOICES, Issued)
        self.stored_together = self._shelf.together
        self.receipts = Receipts(wallet.shelves)
        self.takings = Takings(wallet)
        self._settling = wallet.shelves.add("settling", bytes)
        self._unpaid = rate_limits(MAX_UNPAID, UNPAID_EVERY_MS)
        self._untold: dict[bytes, list[InvoiceNews]] = {}

    def find(self, payment_hash: bytes) -> Issued | None:
        """Return the invoice with this hash, or None."""
        return self._shelf.get(payment_hash)

    def news(self, payment_hash: bytes, client: bytes) -> InvoiceNews:
        """Return the news of the invoice with this hash."""
        issued = self.find(payment_hash)
        return (
            InvoiceNews(payment_hash, refused=_UNKNOWN) if issued is None else self._news_for(issued, client)
        )

    def is_made_by(self, issued: Issued, client: bytes) -> bool:
        """Return True if a client has asked for an invoice. It keeps its name when it takes new keys."""
        roster = self._wallet.context.roster
        return roster.name_of(issued.client) == roster.name_of(client)

    def _news_for(self, issued: Issued, client: bytes) -> InvoiceNews:
        """Leave out the text of another client's invoice, which holds that client's note."""
        return issued.news() if self.is_made_by(issued, client) else replace(issued.news(), invoice="")

    def add(self, asked: AddInvoices, client: bytes) -> News:
        """Sign and store invoices, and return the news of each. A repeat gets the same invoice."""
        abilities, amounts_msat = self._hints.abilities(), [new.lock.msat for new in asked.invoices]
        named = self._hints.choose(abilities, max(amounts_msat, default=0))
        receivable, strict = from_strangers(abilities.values()), set(asked.must_be_payable)
        paths, news = self._hints.paths(named), []
        with self.stored_together():
            for new in asked.invoices:
                try:
                    if new.lock.payment_hash in strict and self.find(new.lock.payment_hash) is None:
                        check_payable(receivable, new.lock.msat)
                    news.append(self._add(new, client, paths).news())
                    self._hints.note_invoice(named, new, client)
                except Refusal as refusal:
                    news.append(InvoiceNews(new.lock.payment_hash, refused=shown(refusal)))
        may_fail = any(shortfall(msat, receivable.most_msat, receivable.ranges_msat) for msat in amounts_msat)
        return replace(blank_news(self._wallet), invoices=tuple(news), may_fail=may_fail)

    def restore(self, old: Sequence[OldInvoice], client: bytes) -> list[InvoiceNews]:
        """Store invoices that our node key has signed and that the records lack, and return the news of each."""
        news = []
        for each in old:
            try:
                issued = self.find(each.lock.payment_hash) or self._restore(each, client)
                news.append(self._news_for(issued, client))
            except Refusal as refusal:
                news.append(InvoiceNews(each.lock.payment_hash, refused=shown(refusal)))
        return news

    def _restore(self, old: OldInvoice, client: bytes) -> Issued:
        context, group, lock = self._wallet.context, self._wallet.group, old.lock
        self._use_allowance(client)
        check_invoice_lock(group.key, lock)
        try:
            payable = invoices.read_payable(old.invoice, group.network)
        except NotProven:
            raise Refusal(Trouble.BAD_REQUEST, "the invoice cannot be read") from None
        if (payable.payee, payable.payment_hash, payable.msat) != (
            context.node_id,
            lock.payment_hash,
            lock.msat,
        ):
            raise Refusal(Trouble.BAD_REQUEST, "the invoice is of another node id, or not that of its lock")
        asked = NewInvoice(lock, min(payable.invoice.expires_s, 2**62), 0)
        peers = {path[-1].source for path in payable.hints if path}
        named = {it.id: 0 for it in self._wallet.records.state.channels if it.proposal.peer in peers}
        self._hints.note_invoice(named, asked, client)
        issued = Issued(asked, client, payable.secret, old.invoice)
        self._shelf.put(issued, lock.payment_hash, is_open=False)
        return issued

    def cancel(self, hashes: Sequence[bytes], client: bytes) -> list[InvoiceNews]:
        """Store that invoices take no payment, and return the news of each. Raise Refusal while the log is unread."""
        log, news = self._wallet.log, []
        if not log.is_current or log.may_be_behind:  # members may hold an `accept` that we have not seen
            raise log.obstacle()
        for payment_hash in hashes:
            try:
                news.append(self._news_for(self._cancel(payment_hash, client), client))
            except Refusal as refusal:
                news.append(InvoiceNews(payment_hash, refused=shown(refusal)))
        return news

    def _cancel(self, payment_hash: bytes, client: bytes) -> Issued:
        issued, records = self.find(payment_hash), self._wallet.records
        if issued is not None and issued.preimage:
            return issued
        roster = self._wallet.context.roster  # a client that takes new keys keeps its name
        others = {entry.name for entry in roster.clients if entry.identity != client}
        if issued is not None and roster.name_of(issued.client) in others:
            raise Refusal(Trouble.BAD_REQUEST, "another client has made this invoice", "cancel it there")
        # An entry in flight is never replaced, so its `accept` is as final as a certified one.
        steps = () if records.pending is None else records.pending.steps
        coming = {step.invoice.payment_hash for step in steps if isinstance(step, Accept)}
        if payment_hash in coming or records.state.accepted_for(payment_hash):
            raise Refusal(BEING_PAID, "its payment has been accepted")
        if issued is None:  # stored all the same, or a `RestoreInvoices` on its way would make it payable
            self._use_allowance(client)
            issued = Issued(NewInvoice(InvoiceLock(payment_hash, 0, bytes(LOCK_SIZE)), 0, 0), client, b"", "")
        if not issued.is_cancelled:
            issued = replace(issued, is_cancelled=True)
            self._shelf.put(issued, payment_hash, is_open=False)
        return issued

    def _use_allowance(self, client: bytes) -> None:
        now_ms = self._wallet.context.now_ms
        if not self._unpaid[client].take(now_ms):
            raise Refusal(
                PayTrouble.BUSY,
                "this client has made too many invoices that are unpaid",
                "try again in a second",
            )

    def keep(self, accepted: Iterable[Issued]) -> None:
        """Store the unstored invoices that the next entry accepts, and which ones then await their preimages."""
        hashes = []
        with self.stored_together():
            for issued in accepted:
                self._shelf.put(issued, issued.asked.lock.payment_hash, is_open=False)
                hashes.append(issued.asked.lock.payment_hash)
        if hashes:
            hashes += (
                it.invoice.payment_hash for it in self._wallet.records.state.accepted if not it.preimage
            )
            self._settling.put(b"".join(hashes), _HASHES, is_open=True)

    def unsettled(self, client: bytes) -> list[bytes]:
        """Return the hashes of a client's accepted unstored invoices whose preimages only a later host may have."""
        hashes = self._settling.open.get(_HASHES, b"")
        kept = filter(None, (self.find(hashes[at : at + 32]) for at in range(0, len(hashes), 32)))
        return [
            it.asked.lock.payment_hash
            for it in kept
            if it.metadata and it.client == client and not it.preimage
        ]

    def note_false(self, lock: InvoiceLock) -> None:
        """Stop the client that gave us this false lock. An earlier host's invoice names none."""
        issued = self.find(lock.payment_hash)
        if issued is not None and issued.client and issued.asked.lock == lock:
            self._wallet.false_locks.add(lock.payment_hash, issued.client)

    def mark_paid(self, accepted: Accepted, preimage: bytes) -> None:
        """Store that an invoice is paid. One that an earlier host signed is kept for the client that asks."""
        unknown = Issued(NewInvoice(accepted.invoice, 0, 0), b"", b"", "")
        issued = self.find(accepted.invoice.payment_hash) or unknown
        if issued.preimage is None:
            msat, now_ms = sum(part.msat for part in accepted.parts), self._wallet.context.turn.now.wall_ms
            paid = replace(issued, preimage=preimage, received_msat=msat, paid_at_ms=now_ms)
            self._shelf.put(paid, accepted.invoice.payment_hash, is_open=False)
            if paid.metadata:
                self.receipts.add(paid.client, accepted.invoice.payment_hash)
                self.takings.add(msat)
            elif paid.client:
                self._unpaid[paid.client].use(-1, self._wallet.context.now_ms)
            if paid.client:
                self._untold.setdefault(paid.client, []).append(paid.news())

    def tell_clients(self) -> None:
        """Send the news of the invoices that were paid in this turn. A client that misses it asks."""
        while self._untold:
            client, paid = self._untold.popitem()
            for start in range(0, len(paid), MAX_BATCH):
                batch = tuple(paid[start : start + MAX_BATCH])
                send_news(self._wallet, client, replace(blank_news(self._wallet), invoices=batch))

    def _add(self, new: NewInvoice, client: bytes, paths: invoices.Hints) -> Issued:
        wallet, lock = self._wallet, new.lock
        if (known := self.find(lock.payment_hash)) is not None:
            if known.asked != new:
                raise Refusal(Trouble.BAD_REQUEST, "another invoice has this payment hash", "make a new one")
            return known
        _check_prepared(wallet, lock.msat)
        self._use_allowance(client)
        secret = wallet.context.turn.random()
        issued = Issued(new, client, secret, signed_text(wallet, new, secret, paths))
        self._shelf.put(issued, lock.payment_hash, is_open=False)
        return issued


def check_payable(receivable: Receivable, msat: int) -> None:
    """Raise Refusal if paying an invoice for this amount would fail now."""
    lacking = shortfall(msat, receivable.most_msat, receivable.ranges_msat)
    if lacking is Shortfall.TOO_SMALL:
        raise Refusal(lacking, f"the peer forwards no payment as small as {msat:,} msat")
    if lacking is not None:
        reason = f"the channels can receive {receivable.most_msat:,} msat, and not {msat:,}"
        raise Refusal(lacking, f"{reason}: {receivable.why}", f"{receivable.do}")


def _check_prepared(wallet: WalletParts, msat: int) -> None:
    """Raise Refusal if not even a later payment could succeed, until the owner brings a channel or coins."""
    if not any(map(queries.is_usable, wallet.records.state.channels)):
        raise Refusal(
            Trouble.NO_CHANNEL, "the wallet has no open channel that could receive", "open one first"
        )
    if not capacity.is_small(msat) and wallet.members.channels_covered() == 0:
        raise Refusal(Trouble.NO_COINS, f"{_NO_COINS}", f"{wallet.members.coins_advice(1)}")


def signed_text(
    wallet: WalletParts,
    new: NewInvoice,
    secret: bytes,
    paths: invoices.Hints,
    metadata: bytes = b"",
    *,
    needs_metadata: bool = True,
) -> str:
    """Return a new invoice's text. Raise Refusal if its lock or its terms are invalid."""
    check_invoice_lock(wallet.group.key, new.lock)
    assert wallet.context.key is not None
    head = new.lock.msat, new.lock.payment_hash, secret, new.made_s, new.life_s, new.note, paths
    terms = invoices.InvoiceTerms(
        *head, description_hash=new.description_hash, metadata=metadata, needs_metadata=needs_metadata
    )
    try:
        return invoices.write_invoice(wallet.context.key, wallet.group.network, terms)
    except ValueError as fault:
        raise Refusal(Trouble.BAD_REQUEST, f"the invoice cannot be written: {fault}") from None


# Adds up what public routes have lately taken, so that the owner hears a week before the channels are full.


class Takings:
    """The sum of each of the last days. It is stored at most once an hour, so a restart forgets the rest."""

    def __init__(self, wallet: WalletParts) -> None:
        self._context = wallet.context
        self._shelf = wallet.shelves.add("takings", tuple[tuple[int, int], ...])
        self._unstored_msat, self._store_at_ms = 0, 0

    def add(self, msat: int) -> None:
        """Count a receipt."""
        if not self._unstored_msat:
            self._store_at_ms = self._context.now_ms + _HOUR_MS
        self._unstored_msat += msat

    def store(self) -> None:
        """Store the sums if that is due."""
        if self._unstored_msat and self._context.now_ms >= self._store_at_ms:
            self._shelf.put(tuple(self._days().items()), _KEY, is_open=True)
            self._unstored_msat = 0

    def week_msat(self) -> int:
        """Return a week's takings, at the pace since the first day of the last week that had any.

        A few days say little about a week, so the sum is at most doubled.
        """
        days = self._days()
        elapsed_ms, week_ms = self._wall_ms - _DAY_MS * min(days, default=0), _WEEK_DAYS * _DAY_MS
        return min(_MAX_MSAT, sum(days.values()) * week_ms // max(week_ms // 2, elapsed_ms))

    def _days(self) -> dict[int, int]:
        today = self._wall_ms // _DAY_MS
        days = {day: msat for day, msat in self._shelf.open.get(_KEY, ()) if 0 <= today - day <= _WEEK_DAYS}
        if self._unstored_msat:
            days[today] = min(_MAX_MSAT, days.get(today, 0) + self._unstored_msat)
        return days

    @property
    def _wall_ms(self) -> int:
        return self._context.turn.now.wall_ms
