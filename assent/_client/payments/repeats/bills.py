"""Answers which payment a key, an invoice, a link, a source or a list of payees means, in all wallets of a client."""

from __future__ import annotations

import heapq
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import chain, islice, takewhile

from assent._client.payment_state import refusals
from assent._client.payment_state.database.links import linked_hashes, paying_address, paying_hash
from assent._client.payment_state.database.sources import paying_source, source_of
from assent._client.payment_state.duplicates import paid_for
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import OPEN, Payment, fingerprint
from assent._client.payments.all_wallets import AllWallets
from assent._client.payments.order import Order, output_of
from assent._client.payments.repeats.repeats import is_repeated, retry_of
from cluster.protocol.records.client.payments import PaymentKind
from taproot import Invoice
from taproot.lightning.invoices import read_invoice

__all__ = [
    "Earlier",
    "Match",
    "earlier_payment",
    "is_named_retry",
    "live_here",
    "payments_of_invoice",
    "refused_payment",
    "retried_elsewhere",
]


class Match(Enum):
    """What an order and an earlier payment have in common."""

    KEY = auto()
    ONLY_KEY = auto()
    """The key, although the order pays something else."""
    INVOICE = auto()
    """An invoice, or a link that has one."""
    PAYEES = auto()
    """The addresses or the source of invoices, and the amounts."""
    RETRY = auto()
    """The order names the payment, or one that it retries, in `replaces`."""


@dataclass(frozen=True, slots=True)
class Earlier:
    """A stored payment of the same bill as an order. `is_here` means that it is in the wallet that got the order.

    `is_paired` means that only a link, which is not the order's, connects the two. Anybody can write such a link.
    """

    wallet: str
    is_here: bool
    state: PaymentState
    payment: Payment
    match: Match
    is_paired: bool = False

    @property
    def is_live(self) -> bool:
        """True if the payment has paid, or still can."""
        return self.state.has_paid(self.payment) or not self.state.is_final(self.payment)

    @property
    def stands(self) -> bool:
        """True if the payment is open or confirmed."""
        return self.state.status(self.payment) in OPEN or self.state.has_paid(self.payment)

    def is_repeated_by(self, order: Order) -> bool:
        """Return True if the order, given to this payment's wallet, would follow it."""
        is_meant = self.match is Match.KEY or (order.key is None and self.stands)
        is_same_way = (self.payment.channel is None) == (order.invoice is None)
        return is_meant and is_same_way and self.payment.fingerprint == order.fingerprint


def earlier_payment(wallets: AllWallets, order: Order, rivals: Collection[bytes] = ()) -> Earlier | None:
    """Return the payment that an order means, or that forbids a new one. Return None if the bill may be paid.

    A key means its payment for ever, and anything else a payment that has paid or still can. Neither means one of the
    `rivals`: the ids of payments with which the new transaction conflicts.
    """
    if order.is_move:  # a program that takes a part's key in another wallet must not stop the move
        return None
    keyed = None if order.key is None else _by_key(wallets, order, order.key)
    if keyed is not None and keyed.payment.id not in rivals:
        return keyed
    candidates = chain(_by_invoice(wallets, order), _by_retry(wallets, order))
    if (order.key is None or order.is_key_random) and order.replaces is None:
        equal = chain(_by_source(wallets, order), _by_payees(wallets, order), _by_other_half(wallets, order))
        # The payee chooses a fetched invoice, so its hash does not tell which bill the user means.
        candidates = chain(equal, candidates) if order.source_name else chain(candidates, equal)
    paired = None
    for earlier in (each for each in candidates if each.is_live and each.payment.id not in rivals):
        if not earlier.is_paired:
            return earlier
        paired = paired or earlier
    return None if order.ignores_links else paired


def payments_of_invoice(wallets: AllWallets, invoice: Invoice) -> Iterator[Earlier]:
    """Yield all payments of an invoice or of a link that has it, also those that have failed."""
    return _by_hash(wallets, invoice.payment_hash, set())


def refused_payment(wallets: AllWallets, order: Order) -> Earlier | None:
    """Return the newest refused payment of an order's invoice, source or link, under any key, or None.

    A source or an address is paid many times, so there a refusal counts until an equal payment is made.
    """
    addresses = [output_of(link.script, link.sats) for link in order.links]
    if order.source is not None and order.source.script:
        addresses.append(output_of(order.source.script, -(-order.source.msat // 1000)))
    series = []
    for name, ledger in wallets:
        ids: list[Iterable[bytes]] = [paying_address(ledger.book, output) for output in addresses]
        ids += (ledger.index.equal(fingerprint(PaymentKind.PAY, [output])) for output in addresses)
        ids += [] if order.source is None else [paying_source(ledger.book, order.source)]
        series += [_loaded(wallets, name, newest_first, Match.PAYEES) for newest_first in ids]
    equal = heapq.merge(*series, key=_created_ms, reverse=True)
    unpaid = [*takewhile(_is_unpaid, equal), *filter(_is_unpaid, _by_invoice(wallets, order))]
    return max((each for each in unpaid if refusals.was_refused(each.payment)), key=_created_ms, default=None)


def _created_ms(earlier: Earlier) -> int:
    return earlier.payment.record.at_ms


def _is_unpaid(earlier: Earlier) -> bool:
    return not earlier.state.has_paid(earlier.payment)


def live_here(wallets: AllWallets, order: Order) -> Earlier | None:
    """Return a payment of the order's wallet that it repeats or retries, and that has paid or still can, or None.

    `earlier_payment` leaves these to the repeat rules and the conflict rule.
    """
    candidates: Iterable[Earlier] = ()
    if order.replaces is not None:
        retried = (each for each in reversed(_retries(wallets, order.replaces)) if each.is_here)
        candidates = (replace(r, payment=p) for r in retried for p in r.state.line(r.payment, same_bill=True))
    elif order.key is None and not order.again:
        index, is_plain = wallets[wallets.here].index, order.kind is PaymentKind.PAY
        equal = index.equal(order.fingerprint) if is_plain else index.stopped(order.fingerprint)
        candidates = _loaded(wallets, wallets.here, equal, Match.PAYEES)
    return next((each for each in candidates if each.is_live), None)


def is_named_retry(wallets: AllWallets, order: Order, replaced_id: bytes) -> bool:
    """Return True if an order names the payment that it replaces: by `replaces`, or by the invoice of a link."""
    if order.replaces is not None:
        return True
    hashes = {link.invoice.payment_hash for link in order.links if order.kind is PaymentKind.PAY}
    return bool(hashes) and not hashes.isdisjoint(linked_hashes(wallets[wallets.here].book, replaced_id))


def retried_elsewhere(wallets: AllWallets, order: Order) -> Payment | None:
    """Return the last payment of another wallet that a new payment for this order would retry, or None."""
    if order.replaces is not None:
        others = [each for each in _retries(wallets, order.replaces) if not each.is_here]
        return others[-1].payment if others else None
    if order.key is not None or order.kind is not PaymentKind.PAY:
        return None
    stopped = (each for each in _stopped_before_move(wallets, order) if not each.is_live)
    return next((each.payment for each in stopped if _next_retry(wallets, each.payment.id) is None), None)


def _by_key(wallets: AllWallets, order: Order, key: str) -> Earlier | None:
    reused = None
    for name, payment_id in wallets.with_key(key):
        [keyed] = _loaded(wallets, name, [payment_id], Match.KEY)
        is_equal = keyed.payment.fingerprint == order.fingerprint or _is_other_half(wallets, keyed, order)
        has_source = order.source is not None and order.source.means(source_of(keyed.payment.record))
        if has_source or (is_equal and not order.source_name):
            return keyed
        reused = reused or replace(keyed, match=Match.ONLY_KEY)
    return reused


def _is_other_half(wallets: AllWallets, keyed: Earlier, order: Order) -> bool:
    """Return True if one of a payment and an order is for a link's address, and the other for its invoice."""
    record = keyed.payment.record
    if record.kind is order.kind or len(record.outputs) > 1 or len(order.outputs) > 1:
        return False
    hashes = _hashes_of(wallets, keyed.wallet, keyed.payment)
    shares_invoice = any(invoice.payment_hash in hashes for invoice in order.invoices)
    halves = (fingerprint(PaymentKind.PAY, [output_of(link.script, link.sats)]) for link in order.links)
    return shares_invoice or keyed.payment.fingerprint in halves


def _by_invoice(wallets: AllWallets, order: Order) -> Iterator[Earlier]:
    for invoice in order.invoices:
        scripts = {link.script for link in order.links if link.invoice.payment_hash == invoice.payment_hash}
        for earlier in payments_of_invoice(wallets, invoice):
            record = earlier.payment.record
            is_same_link = any(output.script in scripts for output in record.outputs)
            yield replace(earlier, is_paired=record.kind is not PaymentKind.INVOICE and not is_same_link)


def _by_hash(wallets: AllWallets, payment_hash: bytes, seen: set[bytes]) -> Iterator[Earlier]:
    """Yield the payments of an invoice, and their retries, which may name only a link's address."""
    for name, ledger in wallets:
        bare = ledger.index.equal(fingerprint(PaymentKind.INVOICE, (), payment_hash))
        for payment_id in chain(bare, paying_hash(ledger.book, payment_hash)):
            yield from _with_retries(wallets, (name, payment_id), Match.INVOICE, seen)


def _by_retry(wallets: AllWallets, order: Order) -> Iterator[Earlier]:
    """Yield the payments of a retried bill that the conflict rule does not reach: those of another wallet, or line."""
    hashes, seen = set[bytes](), set[bytes]()
    for retried in () if order.replaces is None else _retries(wallets, order.replaces):
        for payment in retried.state.line(retried.payment, same_bill=True):
            if payment.id not in seen:
                seen.add(payment.id)
                hashes |= _hashes_of(wallets, retried.wallet, payment)
                if not retried.is_here:
                    yield replace(retried, payment=payment)
    for payment_hash in sorted(hashes):
        yield from _by_hash(wallets, payment_hash, seen)


def _hashes_of(wallets: AllWallets, name: str, payment: Payment) -> set[bytes]:
    own = [payment.record.reference] if payment.record.kind is PaymentKind.INVOICE else []
    return {*own, *linked_hashes(wallets[name].book, payment.id)}


def _retries(wallets: AllWallets, name: str) -> list[Earlier]:
    """Return the payment `name`, followed by its retries."""
    return list(_with_retries(wallets, wallets.named(name), Match.RETRY, set()))


def _with_retries(
    wallets: AllWallets, place: tuple[str, bytes] | None, match: Match, seen: set[bytes]
) -> Iterator[Earlier]:
    while place is not None and place[1] not in seen:
        seen.add(place[1])
        yield from _loaded(wallets, place[0], [place[1]], match)
        place = _next_retry(wallets, place[1])


def _next_retry(wallets: AllWallets, payment_id: bytes) -> tuple[str, bytes] | None:
    return next(((name, later) for name, ledger in wallets if (later := retry_of(ledger, payment_id))), None)


def _by_source(wallets: AllWallets, order: Order) -> Iterator[Earlier]:
    """Apply the rules for equal payments to a source and an amount, in all wallets."""
    if order.source is None:
        return
    live = list[Earlier]()
    for name, ledger in wallets:
        loaded = _loaded(wallets, name, paying_source(ledger.book, order.source), Match.PAYEES)
        equal = (replace(each, is_paired=_only_names_source(each.payment, order)) for each in loaded)
        live += islice((e for e in equal if e.is_live and not (e.is_paired and order.ignores_links)), 1)
    if (newest := max(live, key=lambda each: each.payment.record.at_ms, default=None)) is None:
        return
    if (channel := newest.payment.channel) is None:
        is_meant = is_repeated(newest.state, newest.payment, order)
    else:
        is_meant = not (order.again and (channel.preimage or channel.is_unproven))
        # A repeat of the command that made a second payment, and missed its receipt, must not make a third.
        if channel.preimage and newest.payment.record.again and not order.is_key_random:
            is_meant |= wallets[newest.wallet].swaps.is_awaited(read_invoice(channel.order.invoice))
    if is_meant:
        yield newest


def _only_names_source(payment: Payment, order: Order) -> bool:
    """Return True if a payment went to another part of a link with the source, and the order is not for that link."""
    stored = source_of(payment.record)
    return bool(stored and order.source and not stored.name and stored.script != order.source.script)


def _by_payees(wallets: AllWallets, order: Order) -> Iterator[Earlier]:
    """Apply the rules for equal payments as if a wallet and its successors were one."""
    if order.kind is not PaymentKind.PAY or not wallets.joined_by_moves:
        return
    standing = []
    for name in (wallets.here, *wallets.joined_by_moves):
        equal = _loaded(wallets, name, wallets[name].index.equal(order.fingerprint), Match.PAYEES)
        if (first := next((each for each in equal if each.stands), None)) is not None:
            standing.append(first)
    newest = max(standing, key=lambda each: each.payment.record.at_ms, default=None)
    if newest is not None and is_repeated(newest.state, newest.payment, order):
        yield newest
    for stopped in () if order.again else _stopped_before_move(wallets, order):
        yield from (replace(stopped, payment=payment) for payment in stopped.state.line(stopped.payment))


def _stopped_before_move(wallets: AllWallets, order: Order) -> Iterator[Earlier]:
    for name in wallets.joined_by_moves:
        stopped = _loaded(wallets, name, wallets[name].index.stopped(order.fingerprint), Match.PAYEES)
        yield from (each for each in stopped if paid_for(each.state, each.payment) is None)


def _by_other_half(wallets: AllWallets, order: Order) -> Iterator[Earlier]:
    """Apply the rule for equal payments to the address and the amount of a link that is paid over Lightning.

    The invoice need not be the same, since a shop replaces one that has expired.
    """
    is_invoice = order.kind is PaymentKind.INVOICE
    outputs = [output_of(link.script, link.sats) for link in order.links] if is_invoice else order.outputs
    if (source := order.source) is not None and source.name and source.script:
        outputs = [output_of(source.script, -(-source.msat // 1000))]
    if len(outputs) != 1 or order.again:
        return
    for name, ledger in wallets:
        linked = _loaded(wallets, name, paying_address(ledger.book, outputs[0]), Match.PAYEES)
        yield from (each for each in linked if each.payment.record.kind is PaymentKind.INVOICE)
        if is_invoice:
            equal = ledger.index.equal(fingerprint(PaymentKind.PAY, outputs))
            yield from _loaded(wallets, name, equal, Match.PAYEES)


def _loaded(wallets: AllWallets, name: str, payment_ids: Iterable[bytes], match: Match) -> Iterator[Earlier]:
    for payment_id in payment_ids:
        state = wallets[name].state_of(payment_id)
        yield Earlier(name, name == wallets.here, state, state.payments[payment_id], match)
