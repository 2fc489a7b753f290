"""The payments that the host has taken on, and the stored proofs of those that have ended.

A payment is stored before any member hears of it. From then on a member may have booked it, so it must enter the
log by its `last_height`, and end there.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.paying.pending import TRY_FOR_MS, Pending, read_pending, trouble
from cluster.features.channels.host.paying.telling import Teller
from cluster.features.channels.protocol.clients.payments import PaymentNews, PayTrouble, Progress
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.types import SignedMessage
from lightning.log.state import Payment
from lightning.log.steps import CertifiedEntry, End
from lightning.values import Value, decode, encode

_UNPROVEN = trouble(
    PayTrouble.UNPROVEN, "money for this payment has left on chain, and no preimage is known; ask the payee"
)
_FORGOTTEN = trouble(PayTrouble.FORGOTTEN, "the host lost its records, and ended the payment; pay again")


class Started(Value, frozen=True, tag="started"):
    """The client's request."""

    request: SignedMessage


class Stopped(Value, frozen=True, tag="stopped"):
    """Why a payment gets no further HTLC."""

    id: bytes
    reason: Refused


class Ended(Value, frozen=True, tag="ended"):
    """An entry in which payments end, and the reasons of those that were stopped."""

    proof: CertifiedEntry
    stopped: tuple[Stopped, ...] = ()
    clients: tuple[tuple[bytes, bytes], ...] = ()
    """The id and the client of each payment whose request the host has."""
    at_ms: int = 0

    def ends(self) -> list[End]:
        """Return the results of the payments."""
        return [step for step in self.proof.entry.steps if isinstance(step, End)]

    def news(self) -> dict[bytes, PaymentNews]:
        """Return what clients are told, by payment id."""
        reasons = {stopped.id: stopped.reason for stopped in self.stopped}
        return {end.payment.id: _news_of(end, reasons.get(end.payment.id), self.at_ms) for end in self.ends()}


class Dropped(Value, frozen=True, tag="dropped"):
    """The log does not take the payment, so the host treats its request as new."""


class Stored(Value, frozen=True):
    """The payload of a `HostPaymentRecord`."""

    item: Started | Stopped | Ended | Dropped


class Ledger:
    """`open` holds the stored payments that have not ended, oldest first."""

    def __init__(self, wallet: WalletParts, teller: Teller) -> None:
        """Read the records, which must all have been replayed."""
        self._wallet, self._teller, self._desk = wallet, teller, wallet.context.desk
        self._wallet_id = wallet.group.wallet_id
        self.open: dict[bytes, Pending] = {}
        for payload in self._desk.records.open(self._wallet_id):
            item = decode(payload, Stored).item
            if isinstance(item, Started):
                self._add(read_pending(self._desk.wallet(self._wallet_id), stored_message(item.request)))
            elif isinstance(item, Stopped):
                self.open[item.id].stop = item.reason

    def of(self, payment: Payment) -> Pending | None:
        """Return the open payment with these very fields. A member's made-up entry may use its id with others."""
        pending = self.open.get(payment.id)
        return pending if pending is not None and pending.payment == payment else None

    def start(self, pending: Pending) -> None:
        """Take a payment on."""
        pending.started_ms = self._wallet.context.now_ms
        self._store(Started(pending.request.signed), [pending.id])
        if pending.stop is not None:
            self._store(Stopped(pending.id, pending.stop), [pending.id])
        self._add(pending)

    def stop(self, pending: Pending, reason: Refused) -> None:
        """Let a payment end as soon as it has no open HTLC. The first reason stays."""
        if pending.stop is None and self.open.get(pending.id) is pending:
            self._store(Stopped(pending.id, reason), [pending.id])
            pending.stop = reason
            self._teller.note(pending)
            self._wallet.log.wake()

    def drop(self, pending: Pending) -> None:
        """Forget a payment that cannot enter the log."""
        self._store(Dropped(), [pending.id])
        self._remove(pending.id, is_paid=False)

    def end(self, proof: CertifiedEntry) -> list[Pending]:
        """Store the proof of the payments that end in an entry, tell their clients, and return them."""
        ends = [e for e in Ended(proof).ends() if e.payment.id not in self.open or self.of(e.payment)]
        if not ends:
            return []
        known = [self.open[end.payment.id] for end in ends if end.payment.id in self.open]
        stopped = tuple(Stopped(pending.id, pending.stop) for pending in known if pending.stop)
        clients = tuple((pending.id, pending.client) for pending in known)
        ended = Ended(proof, stopped, clients, self._wallet.context.turn.now.wall_ms)
        self._store(ended, [end.payment.id for end in ends])
        for end in ends:
            self._remove(end.payment.id, is_paid=bool(end.preimage or end.sent_msat))
        news = ended.news()
        for client in dict.fromkeys(pending.client for pending in known):
            self._teller.send(client, [], [(proof, [news[p.id] for p in known if p.client == client])])
        return known

    def ending(self, payment_id: bytes) -> bytes | None:
        """Return the stored payload that ended a payment. It is the same for all payments of an entry."""
        payload = self._desk.records.ending(self._wallet_id, payment_id)
        return None if payload == _DROPPED else payload

    def _add(self, pending: Pending) -> None:
        pending.until_ms = self._wallet.context.now_ms + TRY_FOR_MS
        pending.ask_at_ms, pending.trouble = 0, None
        self.open[pending.id] = pending

    def _remove(self, payment_id: bytes, is_paid: bool) -> None:
        self.open.pop(payment_id, None)
        self._teller.forget(payment_id)
        self._desk.close_job(payment_id, is_paid, self._wallet.context.turn)

    def _store(self, item: Started | Stopped | Ended | Dropped, ids: Sequence[bytes]) -> None:
        turn, has_ended = self._wallet.context.turn, isinstance(item, Ended | Dropped)
        self._desk.records.store(turn, self._wallet_id, ids, encode(Stored(item)), has_ended)


_DROPPED = encode(Stored(Dropped()))


def read_ended(payload: bytes) -> Ended:
    """Parse a result of `Ledger.ending`."""
    item = decode(payload, Stored).item
    assert isinstance(item, Ended)
    return item


def _news_of(end: End, reason: Refused | None, at_ms: int) -> PaymentNews:
    if end.preimage is not None:
        return PaymentNews(end.payment.id, Progress.ENDED, end.preimage, ended_ms=at_ms)
    if end.sent_msat:
        return PaymentNews(end.payment.id, Progress.ENDED, trouble=_UNPROVEN, ended_ms=at_ms)
    return PaymentNews(end.payment.id, Progress.ENDED, trouble=reason or _FORGOTTEN)
