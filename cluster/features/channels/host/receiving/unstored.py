"""Signs invoices without storing them, and knows them again by their payment secret, which is the host's MAC."""

from __future__ import annotations

import hmac
from collections.abc import Callable, Mapping, Sequence
from functools import cache, partial

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.receiving.hints import Hints
from cluster.features.channels.host.receiving.invoices import Issued, check_payable, signed_text
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.clients.abilities import from_strangers
from cluster.features.channels.protocol.clients.ability import Ability
from cluster.features.channels.protocol.clients.payments import (
    InvoiceNews,
    NewInvoice,
    PayTrouble,
    UnstoredInvoice,
)
from cluster.features.channels.protocol.clients.receivable import MAX_SALES, Receivable, Sale, Sales
from cluster.features.channels.protocol.unstored import ADDRESS_ROUTE, LIFE_S, read_metadata
from cluster.protocol.machine.pacing import rate_limits
from curve import SecretScalar
from lightning import invoices
from lightning.values import Refusal

MAX_SIGNED, SIGN_EVERY_MS = 20_000, 2
"""A client's allowance of signatures, which is apart from that of its stored invoices."""

_LONGEST_HELD_S = 2 * LIFE_S
_GAP = b"height"
_MAX_MSAT = 21 * 10**17

REMEMBERED_MS = 86_400_000

_SMALL_TIP_MSAT = 100_000
"""An address works while it can receive this. Its payers choose the amount, so theirs must raise no alert."""


class Unstored:
    """The unstored invoices of a wallet."""

    def __init__(self, wallet: WalletParts, hints: Hints) -> None:
        self._wallet, self._hints = wallet, hints
        self._signatures, self._gap = rate_limits(MAX_SIGNED, SIGN_EVERY_MS), wallet.shelves.add("gap", int)
        self._demand = Demand()

    def sales(self) -> tuple[Sale, ...]:
        """Return what the clients' public routes have lately asked for."""
        return self._demand.sales(self._wallet.context.now_ms)

    def sign(self, asked: Sequence[UnstoredInvoice], client: bytes) -> list[InvoiceNews]:
        """Return the news of each invoice. Raise Refusal if none could be paid, or the client asks too often."""
        self._note_demand(asked)
        if not self._wallet.log.is_working:
            raise self._wallet.log.obstacle()
        if not self._signatures[client].take(self._wallet.context.now_ms, len(asked)):
            raise Refusal(PayTrouble.BUSY, "this client asks for too many invoices", "try again in a second")
        self._wallet.context.held_metadata.drop_expired(self._now_s)
        paths = cache(partial(self._paths, self._hints.abilities()))
        return [self._sign(each, client, paths) for each in asked]

    def find(self, payment_hash: bytes, metadata: bytes, secret: bytes) -> Issued | None:
        """Return the invoice that an onion describes, if we signed it for a client that is still in the roster.

        Without this check anybody could pay to a lock that does not open, which closes the channel.
        """
        for client in (
            entry.identity for entry in self._wallet.context.roster.issuers(self._wallet.group.wallet_id)
        ):
            if hmac.compare_digest(secret, self._secret(client, payment_hash, metadata)):
                return Issued(
                    _terms(UnstoredInvoice(payment_hash, metadata)), client, secret, "", metadata=metadata
                )
        return None

    def held_metadata(self, payment_hash: bytes, secret: bytes) -> bytes:
        """Return the metadata that a payer has left out, or empty bytes if none that is held has this MAC."""
        candidates = self._wallet.context.held_metadata.candidates(secret)
        return next((each for each in candidates if self.find(payment_hash, each, secret)), b"")

    def void_all(self) -> None:
        """Change the MAC, since the entries of the log that this host has missed may have paid any invoice."""
        self._gap.put(self._wallet.records.state.height, _GAP, is_open=True)

    def _secret(self, client: bytes, payment_hash: bytes, metadata: bytes) -> bytes:
        # Not the node key, which every former host knows.
        key, gap = self._wallet.context.own_key, self._gap.open.get(_GAP, 0).to_bytes(8)
        assert key is not None
        terms = self._wallet.group.wallet_id + gap + client + payment_hash + metadata
        mac_key = SecretScalar.derive("assent/unstored/host", key.secret)
        return hmac.digest(mac_key.expose(), terms, "sha256")

    def _sign(
        self, asked: UnstoredInvoice, client: bytes, paths: Callable[[int], invoices.Hints]
    ) -> InvoiceNews:
        try:
            new, secret = _terms(asked), self._secret(client, asked.payment_hash, asked.metadata)
            if self._wallet.context.held_metadata.is_anothers(asked.payment_hash, client):
                raise Refusal(Trouble.BAD_REQUEST, "another invoice has this payment hash", "make a new one")
            hints = paths(new.lock.msat)
            is_held = self._hold(client, secret, asked, new.made_s + new.life_s)
            text = signed_text(self._wallet, new, secret, hints, asked.metadata, needs_metadata=not is_held)
        except Refusal as refusal:
            return InvoiceNews(asked.payment_hash, refused=shown(refusal))
        return InvoiceNews(asked.payment_hash, text)

    def _hold(self, client: bytes, secret: bytes, asked: UnstoredInvoice, expires_s: int) -> bool:
        # The client chooses the expiry, and a distant one would keep the memory for as long.
        is_timely = expires_s <= self._now_s + _LONGEST_HELD_S
        return is_timely and self._wallet.context.held_metadata.hold(
            client, secret, asked.payment_hash, asked.metadata, expires_s
        )

    @property
    def _now_s(self) -> int:
        return self._wallet.context.turn.now.wall_ms // 1_000

    def _note_demand(self, asked: Sequence[UnstoredInvoice]) -> None:
        for terms in filter(None, (read_metadata(each.payment_hash, each.metadata) for each in asked)):
            self._demand.note(terms.route, min(terms.lock.msat, _MAX_MSAT), self._wallet.context.now_ms)

    def _paths(self, abilities: Mapping[bytes, Ability], msat: int) -> invoices.Hints:
        """Return an invoice's hints. Raise Refusal if paying it would fail, since its payer sees no warning."""
        check_payable(from_strangers(abilities.values()), msat)
        return self._hints.paths(self._hints.choose(abilities, msat))


def _terms(asked: UnstoredInvoice) -> NewInvoice:
    if (terms := read_metadata(asked.payment_hash, asked.metadata)) is None:
        raise Refusal(Trouble.BAD_REQUEST, "the invoice's metadata is malformed")
    return NewInvoice(terms.lock, terms.expires_s - LIFE_S, LIFE_S, asked.note, asked.description_hash)


# Remembers what public routes have lately asked for, since their prices are only in a web server's settings.


class Demand:
    """The last amount of each route, in memory only. Times are monotonic."""

    def __init__(self) -> None:
        self._asked: dict[bytes, tuple[int, int]] = {}

    def note(self, route: bytes, msat: int, now_ms: int) -> None:
        """Note a request for an invoice, whether or not it is refused."""
        self._asked.pop(route, None)
        self._asked[route] = msat, now_ms
        if len(self._asked) > MAX_SALES:
            del self._asked[next(iter(self._asked))]

    def sales(self, now_ms: int) -> tuple[Sale, ...]:
        """Return the routes that were asked within a day."""
        return tuple(
            Sale(route.decode(errors="replace"), msat, msat)
            for route, (msat, at_ms) in sorted(self._asked.items())
            if now_ms - at_ms < REMEMBERED_MS
        )


def judged_sales(asked: Sales, receivable: Receivable) -> Sales:
    """Return the routes with the amounts by which findings judge them: a price, or for an address a small tip."""
    tip_msat = max(_SMALL_TIP_MSAT, min((least for least, _ in receivable.ranges_msat), default=0))
    return tuple(
        Sale(sale.route, _SMALL_TIP_MSAT, tip_msat) if sale.route.startswith(ADDRESS_ROUTE) else sale
        for sale in asked
    )
