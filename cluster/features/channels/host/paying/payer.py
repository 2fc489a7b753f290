"""The host's part that pays invoices for one wallet. It implements `PayerSide` of `host/updating/htlcs.py`."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property, lru_cache

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.paying.arrivals import Arrivals
from cluster.features.channels.host.paying.entering import can_wait, end_payments, enter_payments
from cluster.features.channels.host.paying.judging import WAS_WITHDRAWN, Judging
from cluster.features.channels.host.paying.ledger import Ended, Ledger, read_ended
from cluster.features.channels.host.paying.lines import Lines
from cluster.features.channels.host.paying.pending import Pending, read_pending
from cluster.features.channels.host.paying.planning import quote
from cluster.features.channels.host.paying.screening import Screening
from cluster.features.channels.host.paying.sending import Sending
from cluster.features.channels.host.paying.telling import Proven, Teller
from cluster.features.channels.host.peers import WAIT_MS
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.host.updating.htlcs import Outgoing, Usable
from cluster.features.channels.protocol.clients.payments import (
    AskNeeds,
    AskPayments,
    AskQuote,
    PayInvoices,
    PaymentNews,
    PayTrouble,
    Progress,
    Quote,
)
from cluster.features.channels.protocol.members.payment_orders import ShowEnded
from cluster.features.channels.protocol.reports import Report
from cluster.protocol.machine.pacing import rate_limits
from cluster.protocol.messages.codec import BadMessage, Message, header_of, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.types import SignedMessage
from lightning.log.state import State
from lightning.log.steps import CertifiedEntry
from lightning.terms import Htlc
from lightning.values import Refusal

REVIEW_MS = 200
"""How often timers, withdrawals and the jobs of undecided payments are looked at."""

MAX_REQUEST_BYTES = 32 * 1024
MAX_ANSWER_BYTES = 2 * 1024 * 1024
"""The most bytes of proofs for one message of a client. It gets the others when it asks again."""

MAX_PINGED = 8
"""With more channels, only the peers of a chosen route are pinged."""

MAX_SHOWN, SHOW_EVERY_MS = 8, 1_000
"""How many proofs a member that missed entries gets at once, and how often."""

MAX_QUOTES, QUOTE_EVERY_MS, HARD_QUOTE = 1_000, 20, 40
"""A client's allowance of quotes, since a search holds up all other work. A split or a refusal counts 40 times."""


class Payer:
    """Its parts are made at first use, when the coordinator has replayed its records."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._lines = wallet, Lines()
        self._teller = Teller(wallet, lambda: self._sending.stuck, self._jammed)
        self._screening = Screening(wallet, self._lines)
        self._review_at_ms = self._enter_at_ms = 0
        self._may_admit = False
        self._quotes = rate_limits(MAX_QUOTES, QUOTE_EVERY_MS)
        self._shown: dict[int, tuple[int, int]] = {}
        """By member, when it may be shown proofs again, and how many of its ids have been looked up."""

    @cached_property
    def _ledger(self) -> Ledger:
        return Ledger(self._wallet, self._teller)

    @cached_property
    def _arrivals(self) -> Arrivals:
        return Arrivals(self._wallet, self._ledger, self._teller)

    @cached_property
    def _judging(self) -> Judging:
        return Judging(self._wallet, self._ledger, self._teller)

    @cached_property
    def _sending(self) -> Sending:
        return Sending(self._wallet, self._ledger, self._teller, self._lines)

    @property
    def is_busy(self) -> bool:
        """True while a payment has not ended."""
        return self._wallet.log.leads and (bool(self._ledger.open) or not self._arrivals.is_empty)

    def has_approved(self) -> bool:
        """Return True if a payment may need a channel in the next entry."""
        is_logged = any(held.is_approved for held in self._wallet.records.state.payments)
        return is_logged or any(pending.verdicts for pending in self._ledger.open.values())

    # Clients and members.

    def answer(self, asks: AskQuote | AskNeeds | PayInvoices | AskPayments, message: Message) -> None:
        """Take a client's request, and answer it. Raise Refusal if a quote is refused, or a request has no id."""
        if isinstance(asks, AskQuote):
            news = replace(blank_news(self._wallet), quote=self._quote(asks, message.header.sender))
            send_news(self._wallet, message, news)
        elif isinstance(asks, AskNeeds):
            jammed = self._jammed(message.header.sender)
            needs = self._screening.needs(message.header.sender, asks.invoices, jammed)
            send_news(self._wallet, message, replace(blank_news(self._wallet), jammed=jammed, needs=needs))
        elif isinstance(asks, AskPayments):
            self._show(asks, message)
        else:
            self._pay(asks, message)

    def _show(self, asks: AskPayments, message: Message) -> None:
        known: list[Pending] = []
        ended: dict[bytes, list[bytes]] = {}
        for payment_id in dict.fromkeys(asks.ids):
            if (pending := self._ledger.open.get(payment_id)) is not None:
                known += [pending] if pending.client == message.header.sender else []
            elif sum(map(len, ended)) < MAX_ANSWER_BYTES and (payload := self._ledger.ending(payment_id)):
                ended.setdefault(payload, []).append(payment_id)
        self._teller.send(message, self._news(known), [_proven(*each) for each in ended.items()])

    def _pay(self, asks: PayInvoices, message: Message) -> None:
        known: list[Pending] = []
        refused: list[PaymentNews] = []
        ended: dict[bytes, list[bytes]] = {}
        for payment_id, request in _by_id(asks.requests).items():
            try:
                found = self._take(payment_id, request, message, is_withdrawn=asks.are_withdrawn)
            except Refusal as refusal:
                refused.append(PaymentNews(payment_id, Progress.JUDGING, trouble=shown(refusal)))
                continue
            if isinstance(found, Pending):
                known.append(found)
                found.times_requested += 1
                # A removed key's request is only followed to its end. It must not start to pay.
                is_inherited = found.client != message.header.sender
                if (
                    asks.are_withdrawn
                    or is_inherited
                    or self._wallet.context.desk.is_withdrawn(found.request)
                ):
                    self._withdraw(found)
            elif found in ended or sum(map(len, ended)) < MAX_ANSWER_BYTES:
                ended.setdefault(found, []).append(payment_id)
        self._admit()
        proven = [_proven(payload, ids) for payload, ids in ended.items()]
        self._teller.send(message, [*self._news(known), *refused], proven)

    def take_report(self, member: int, report: Report) -> None:
        """Show a member the ends of payments that it has missed."""
        now_ms, (at_ms, seen) = self._wallet.context.now_ms, self._shown.get(member, (0, 0))
        if not report.unsettled or now_ms < at_ms:
            return
        # The start moves on, so that ids without a proof, or with one that does not help, hide no others.
        start = seen % len(report.unsettled)
        payloads: dict[bytes, None] = {}
        for payment_id in report.unsettled[start:] + report.unsettled[:start]:
            if len(payloads) == MAX_SHOWN:
                break
            seen += 1
            if payment_id not in self._ledger.open and (payload := self._ledger.ending(payment_id)):
                payloads[payload] = None
        self._shown[member] = now_ms + SHOW_EVERY_MS, seen
        for payload in payloads:
            self._wallet.rounds.tell((member,), ShowEnded(read_ended(payload).proof))

    def end_pauses(self) -> None:
        """Ask soon about the payments that lack verdicts, because a member has returned."""
        for pending in (*self._ledger.open.values(), *self._arrivals.set_aside()) if self.is_busy else ():
            pending.end_pause()

    def run(self, now_ms: int) -> bool:
        """Do what is due. The log's leader runs next, so nothing here needs another pass."""
        if now_ms >= self._review_at_ms and self.is_busy:
            self._review_at_ms, self._may_admit = now_ms + REVIEW_MS, True
            is_judging = any(pending.ask_at_ms is None for pending in self._ledger.open.values())
            if is_judging or not self._arrivals.is_empty:
                self._wallet.rounds.call_roll()
            self._arrivals.review()
            self._judging.review(list(self._ledger.open.values()))
            self._sending.review()
            self._teller.flush()
        if self._may_admit:
            self._admit()
        self._judging.run()
        self._arrivals.worker.run(now_ms)
        return False

    # The log and the peers.

    def fill(self, entry: NextEntry, usable: Usable) -> Sequence[Outgoing]:
        """Add `Pay` and `End` steps to the next entry, and return the HTLCs to add in it."""
        if not self._ledger.open and not entry.state.payments:
            return ()
        now_ms = self._wallet.context.now_ms
        if now_ms >= self._enter_at_ms or not can_wait(self._ledger, entry, usable):
            self._enter_at_ms = now_ms + WAIT_MS
            enter_payments(self._ledger, entry)
        htlcs = self._sending.fill(entry.state, usable)
        end_payments(self._ledger, entry)
        self._teller.flush()
        return htlcs

    def dropped(self, htlc: Outgoing, refusal: Refusal) -> None:
        """Learn that an HTLC of the last `fill` is not in the entry."""
        self._sending.dropped(htlc, refusal)

    def certified(self, before: State, proof: CertifiedEntry | None) -> None:
        """Store the proof of the payments that have ended, in the turn that stores the state without them."""
        if proof is None:
            return
        ended = {pending.id: pending for pending in self._ledger.end(proof)}
        for end in Ended(proof).ends():
            self._arrivals.remove(end.payment.id)
            self._sending.forget(end.payment, was_sent=end.sent_msat > 0)
            if end.payment.id in ended and not end.sent_msat:
                self._count_failure(ended[end.payment.id])
        self._may_admit = True

    def fulfilled(self, payment_hash: bytes, preimage: bytes) -> None:
        """Learn a verified preimage."""
        self._sending.fulfilled(payment_hash, preimage)

    def failed(self, channel: bytes, htlc: Htlc, reason: bytes, code: int) -> None:
        """Learn why the peer fails an HTLC."""
        self._sending.failed(htlc, reason, code)

    # Internals.

    def _jammed(self, client: bytes) -> tuple[bytes, ...]:
        return self._sending.jammed(client)

    def _count_failure(self, pending: Pending) -> None:
        """Count against the payment's channel first, or one peer could use up the failures of a client."""
        client, now_ms = pending.client, self._wallet.context.now_ms
        if not (pending.channel and self._lines.takes_failure(client, pending.channel, now_ms)):
            self._arrivals.count_failure(client)

    def _quote(self, asks: AskQuote, client: bytes) -> Quote:
        now_ms = self._wallet.context.now_ms
        if not self._quotes[client].take(now_ms, HARD_QUOTE):
            raise Refusal(
                PayTrouble.BUSY, "this client has asked for too many quotes", "try again in a second"
            )
        quoted = quote(self._wallet, asks, asks.channel)
        if quoted.parts == 1:
            self._quotes[client].use(1 - HARD_QUOTE, now_ms)
        return quoted

    def _take(
        self, payment_id: bytes, request: SignedMessage, message: Message, *, is_withdrawn: bool
    ) -> Pending | bytes:
        """Return the open payment with this id, which may be new, or the payload that ended it."""
        outer, roster = message.header, self._wallet.context.roster
        client = header_of(request.letter).sender
        # A client that has taken new keys keeps its name, and must still learn how its earlier requests ended.
        if not (roster.standing(client).is_gone and roster.name_of(client) == roster.name_of(outer.sender)):
            client = outer.sender
        found = self._ledger.open.get(payment_id) or self._arrivals.find(client, payment_id)
        if found is not None and found.client == client:
            return found
        inner = _opened(request)
        header = inner.header
        if (header.sender, header.cluster_id, header.wallet_id) != (
            client,
            outer.cluster_id,
            outer.wallet_id,
        ):
            raise Refusal(PayTrouble.BAD_REQUEST, "the request is another client's, or for another wallet")
        # The id is a hash over the client too, so this refuses the id of another client's payment.
        pending = read_pending(self._wallet.context.desk.wallet(outer.wallet_id), inner)
        payload = self._ledger.ending(payment_id)
        if payload is not None and any(end.payment == pending.payment for end in _read(payload).ends()):
            return payload
        if not is_withdrawn:  # a cancellation needs its proof
            self._wallet.suspended.check(outer.sender)
        self._arrivals.add(pending)
        return pending

    def _withdraw(self, pending: Pending) -> None:
        if pending.id in self._ledger.open:
            self._ledger.stop(pending, WAS_WITHDRAWN)
        elif pending.stop is None:
            pending.stop = WAS_WITHDRAWN
            self._arrivals.hurry(pending)

    def _admit(self) -> None:
        self._may_admit = False
        if admitted := self._arrivals.admit(self._sending.aside):
            self._judging.review(admitted)
            self._ping_ahead()
            self._wallet.log.wake()
        self._arrivals.find_late()

    def _ping_ahead(self) -> None:
        """Ping while the members judge, so that a payment and its HTLC can share an entry."""
        channels = self._wallet.channels.values()
        for hosted in channels if len(channels) <= MAX_PINGED else ():
            if hosted.takes_htlcs:
                hosted.ping_if_quiet()

    def _news(self, payments: Sequence[Pending]) -> list[PaymentNews]:
        """Return the news of open payments. While the log does not work, that is why they wait."""
        log, held = self._wallet.log, self._sending.aside()
        news = [pending.news(held) for pending in payments]
        if (refusal := self._wallet.members.silence() if log.is_working else log.obstacle()) is None:
            return news
        obstacle = shown(refusal)
        return [each if each.preimage else replace(each, trouble=obstacle) for each in news]


_read = lru_cache(maxsize=4)(read_ended)
"""The payments of one request have mostly ended in the same few entries."""


def _by_id(requests: Sequence[SignedMessage]) -> dict[bytes, SignedMessage]:
    try:
        return {header_of(request.letter).request_id: request for request in requests}
    except BadMessage:
        raise Refusal(PayTrouble.BAD_REQUEST, "one of the requests is no message") from None


def _opened(request: SignedMessage) -> Message:
    if len(request.letter) > MAX_REQUEST_BYTES:
        raise Refusal(PayTrouble.BAD_REQUEST, f"the request is longer than {MAX_REQUEST_BYTES:,} bytes")
    try:
        return open_inner(request, Kind.REQUEST)
    except BadMessage as bad:
        raise Refusal(PayTrouble.BAD_REQUEST, f"the request is not valid: {bad}") from None


def _proven(payload: bytes, ids: Sequence[bytes]) -> Proven:
    ended = _read(payload)
    news = ended.news()
    return ended.proof, [news[payment_id] for payment_id in ids]
