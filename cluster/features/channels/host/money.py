"""A wallet's payments in both directions, as its host serves them: requests, reports, and each entry of the log."""

from __future__ import annotations

from collections.abc import Container

from msgspec.structs import replace

from cluster.features.channels.host import filling
from cluster.features.channels.host.forwarding.earnings import Earnings
from cluster.features.channels.host.forwarding.forwarder import Forwarder
from cluster.features.channels.host.forwarding.probes import Probes
from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.paying.returns import Returns
from cluster.features.channels.host.receiving.hints import Hints
from cluster.features.channels.host.receiving.invoices import Invoices
from cluster.features.channels.host.receiving.receiving import Receiver
from cluster.features.channels.host.receiving.unstored import Unstored
from cluster.features.channels.host.route_hints import hint_news
from cluster.features.channels.host.status.bookings import Bookings
from cluster.features.channels.host.status.movements import Movements
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.host.updating.fee_following import FeeFollower
from cluster.features.channels.host.updating.htlcs import PayerSide
from cluster.features.channels.protocol.accounts import Settlement, held_msat
from cluster.features.channels.protocol.clients.movements import AskMovements
from cluster.features.channels.protocol.clients.payments import (
    MAX_BATCH,
    AddInvoices,
    AskForwards,
    AskHint,
    AskInvoices,
    AskNeeds,
    AskPayments,
    AskQuote,
    AskReceipts,
    CancelInvoices,
    ConfirmBooked,
    News,
    PayInvoices,
    PaymentAsks,
    RestoreInvoices,
    SignInvoices,
    UseHint,
)
from cluster.features.channels.protocol.clients.requests import MAX_SHOWN, RefusedForwards
from cluster.features.channels.protocol.kept_orders import AskKeptOrder
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.features.channels.protocol.reports import Report
from cluster.protocol.messages.codec import Message
from lightning.log.state import RULES, Channel, Stage, State
from lightning.log.steps import CertifiedEntry, FactKind, Seen
from lightning.terms import Htlc
from lightning.values import Refusal

REFILL_MS = 1_000
"""How often steps are looked for while the log rests, since time and members' reports can make some due."""

_MAX_HELD = 16

_AnsweredAtOnce = ConfirmBooked | AskForwards | AskMovements | AskHint | UseHint


class Money:
    """Joins the payer, the invoices and the receiver to the log. Only the wallet's host calls it."""

    def __init__(self, wallet: WalletParts, payer: PayerSide) -> None:
        self._wallet, self.payer = wallet, payer
        self.hints = Hints(wallet)
        self.invoices = Invoices(wallet, self.hints)
        self.takings = self.invoices.takings
        self.bookings = Bookings(wallet, self.invoices)
        self._unstored = Unstored(wallet, self.hints)
        self.sales = self._unstored.sales
        self._receiver = Receiver(wallet, self.invoices, self._unstored)
        self.forwarder = Forwarder(wallet, self.hints, self._receiver)
        self._fees = FeeFollower(wallet)
        self.settlements, self.earnings = Settlements(wallet), Earnings(wallet)
        self.movements = Movements(wallet, self.invoices)
        self._returns = Returns(wallet)
        self._refill_at_ms = 0
        self._has_run = False
        self._held: list[tuple[Message, AddInvoices | SignInvoices]] = []
        """The requests for new invoices that wait for the roll call, or for a new channel's terms."""
        wallet.log.fill, wallet.log.on_reached = self._fill, self._reached
        wallet.preimages.on_learned = self._learned
        wallet.opener.on_false = self.invoices.note_false
        wallet.on_failed = self._failed
        wallet.admits = Probes(wallet, self._receiver).admits

    @property
    def is_busy(self) -> bool:
        """True while something waits for members or a short timer."""
        is_asking = self._wallet.opener.is_busy or self.forwarder.is_busy
        return is_asking or self.payer.is_busy or bool(self._held or self._returns.jobs)

    def answer(self, asks: PaymentAsks, message: Message) -> None:
        """Carry out a client's request, and answer it. Raise Refusal if it is refused as a whole."""
        wallet = self._wallet
        if isinstance(asks, _AnsweredAtOnce):
            send_news(wallet, message, self._answer_at_once(asks, message.header.sender))
            return None
        if isinstance(asks, ShowReturn | AskKeptOrder):
            return self._returns.carry(asks, message)
        if isinstance(asks, AskReceipts):
            return self._send_receipts(asks.after, message)
        if isinstance(asks, AskQuote | AskNeeds | PayInvoices | AskPayments):
            return self.payer.answer(asks, message)
        if isinstance(asks, AskInvoices):
            news = [self.invoices.news(payment_hash, message.header.sender) for payment_hash in asks.hashes]
        elif isinstance(asks, CancelInvoices):
            news = self.invoices.cancel(asks.hashes, message.header.sender)
        elif isinstance(asks, RestoreInvoices):
            news = self.invoices.restore(asks.invoices, message.header.sender)
        elif wallet.records.state.rules < RULES:
            # The log may never take its upgrade, and would then accept no payment of the invoice.
            raise wallet.log.obstacle()
        else:
            self._held.append((message, asks))
            wallet.rounds.call_roll()
            return self._send_held()
        send_news(wallet, message, replace(blank_news(wallet), invoices=tuple(news)))
        return None

    def refused_forwards(self) -> RefusedForwards | None:
        """Return what a status says about the forwards that were refused."""
        if (last := self.forwarder.last_refusal) is None:
            return None
        return RefusedForwards(last[1], min(last[0] // 1_000, 2**32 - 1), dict(self.forwarder.refusals))

    def take_report(self, member: int, report: Report) -> None:
        """Take the preimages that a member has seen on the chain, and the payments whose end it has missed."""
        for preimage in report.preimages:
            self._wallet.preimages.learn(preimage)
        self.payer.take_report(member, report)
        self._fees.review()
        if any(fact.htlc is not None for fact, _ in report.facts):
            self._wallet.log.wake()

    def run(self, now_ms: int) -> bool:
        """Do what is due, and return True if anything moved."""
        if not self._has_run:
            self._has_run = True
            self._mark_paid_before()
        if now_ms >= self._refill_at_ms:
            self._refill_at_ms = now_ms + REFILL_MS
            self._wallet.log.wake()
        with self.invoices.stored_together(), self.invoices.receipts.stored_together():
            self._wallet.opener.run(now_ms)
        self._returns.run()
        self.forwarder.run(now_ms)
        return self.payer.run(now_ms)

    def end_turn(self) -> None:
        """Store and send what this turn has collected."""
        self._wallet.preimages.store()
        self.takings.store()
        self.invoices.tell_clients()
        self._send_held()

    def _answer_at_once(self, asks: _AnsweredAtOnce, client: bytes) -> News:
        match asks:
            case AskHint():
                return hint_news(self._wallet, self.hints, asks)
            case AskForwards():
                return replace(blank_news(self._wallet), forwards=self.earnings.page(asks.after, client))
            case AskMovements():
                return replace(blank_news(self._wallet), movements=self.movements.page(asks.after, client))
            case UseHint():
                self.hints.use(asks.channel, asks.paths)
            case ConfirmBooked():
                self.bookings.confirm(asks.payments, asks.invoices, client)
        return blank_news(self._wallet)

    def _send_receipts(self, after: bytes, message: Message) -> None:
        receipts, client = self.invoices.receipts, message.header.sender
        hashes, cursor = receipts.page(client, after)
        if not self._wallet.log.leads:
            hashes = [*hashes, *self.invoices.unsettled(client)][:MAX_BATCH]
        invoices = tuple(self.invoices.news(payment_hash, client) for payment_hash in hashes)
        news = replace(blank_news(self._wallet), invoices=invoices)
        send_news(self._wallet, message, replace(news, cursors=(cursor, receipts.end(client))))

    def _send_held(self) -> None:
        wallet, may_wait = self._wallet, len(self._held) < _MAX_HELD
        if not self._held or (may_wait and wallet.members.is_call_open()):
            return
        held, self._held = self._held, []
        for message, asks in held:
            if may_wait and isinstance(asks, AddInvoices) and self.hints.are_awaited():
                self._held.append((message, asks))
            else:
                send_news(wallet, message, self._new_invoices(asks, message.header.sender))

    def _new_invoices(self, asks: AddInvoices | SignInvoices, client: bytes) -> News:
        if isinstance(asks, AddInvoices):
            return self.invoices.add(asks, client)
        try:
            signed = self._unstored.sign(asks.invoices, client)
        except Refusal as refusal:
            return replace(blank_news(self._wallet), refused=shown(refusal))
        return replace(blank_news(self._wallet), invoices=tuple(signed))

    def _fill(self, entry: NextEntry) -> None:
        filling.fill(self._wallet, self._receiver, self.forwarder, self.payer, self._fees, entry)

    def _failed(self, channel_id: bytes, htlc: Htlc, reason: bytes, code: int) -> None:
        if not self.forwarder.failed(channel_id, htlc, reason, code):
            self.payer.failed(channel_id, htlc, reason, code)

    def _reached(self, before: State, proof: CertifiedEntry | None) -> None:
        self._wallet.onions.tidy(self._wallet.records.state)
        self.hints.tidy()
        if proof is None:
            self._unstored.void_all()
            self._mark_paid_before()
        last, missed = self.earnings.with_late_preimages(before, proof), self.earnings.missed(before)
        self.settlements.follow(last, proof, missed)
        self.earnings.follow(last, proof, missed)
        self.forwarder.certified(before)
        self.payer.certified(before, proof)

    def _mark_paid_before(self) -> None:
        """Store the preimages that another host, or this one before it lost its records, has put into the log."""
        for accepted in self._wallet.records.state.accepted:
            if accepted.preimage is not None:
                self.invoices.mark_paid(accepted, accepted.preimage)

    def _learned(self, payment_hash: bytes, preimage: bytes) -> None:
        if (accepted := self._wallet.records.state.accepted_for(payment_hash)) is not None:
            self.invoices.mark_paid(accepted, preimage)
        self.payer.fulfilled(payment_hash, preimage)


# Keeps the last figures of closed channels, so that a client which was off can still complete its accounts.


class Settlements:
    """One `Settlement` for each closed channel that has paid out an HTLC on chain, or has left the log."""

    def __init__(self, wallet: WalletParts) -> None:
        self._records, self._shelf = wallet.records, wallet.shelves.add("settlements", Settlement)

    def shown(self) -> tuple[Settlement, ...]:
        """Return those of the channels that a status lists."""
        return tuple(filter(None, map(self._shelf.open.get, self._records.notes)))[-MAX_SHOWN:]

    def follow(self, before: State, proof: CertifiedEntry | None, missed: Container[bytes]) -> None:
        """Store what the entry after `before` has decided. Without the entry, nothing is known."""
        steps = () if proof is None else proof.entry.steps
        seen = dict.fromkeys(step.fact.channel for step in steps if isinstance(step, Seen))
        for channel in filter(None, map(before.channel, seen)):
            # One entry can close a channel and end its HTLCs.
            stage = (self._records.state.channel(channel.id) or channel).stage
            if proof is not None and stage is Stage.CLOSED and channel.ours:
                self._follow(before, channel, proof, missed)

    def _follow(
        self, before: State, channel: Channel, proof: CertifiedEntry, missed: Container[bytes]
    ) -> None:
        facts = (step.fact for step in proof.entry.steps if isinstance(step, Seen))
        ends = {fact.htlc: fact.kind for fact in facts if fact.channel == channel.id}
        has_left = self._records.state.channel(channel.id) is None
        # The log counts an HTLC as sent if it is still open when its channel leaves.
        unstated = FactKind.HTLC_CLAIMED if has_left else None
        parts = (
            part
            for held in before.payments + before.forwards
            for part in held.parts
            if part.channel == channel.id
        )
        claimed_msat = sum(
            part.msat for part in parts if ends.get(part.id, unstated) is FactKind.HTLC_CLAIMED
        )
        if claimed_msat or has_left:
            if (earlier := self._shelf.open.get(channel.id)) is not None:
                claimed_msat += earlier.claimed_msat
            sums = channel.proposal.push_msat, held_msat(before, channel, missed), claimed_msat
            self._shelf.put(Settlement(channel.id, *sums), channel.id, is_open=True)
