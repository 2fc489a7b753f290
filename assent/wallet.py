"""`assent.Wallet`: one wallet of a client's data directory, for programs. docs/reference/python.md is the guide.

A payment is named by its key, whole id or whole txid, since with prefixes the unknown key `1042` could cancel another
payment. A payee is never looked up as a label, so that a customer's text cannot name one of the owner's payees. A
read raises if the sync fails, since a program would not notice a warning.
"""

from __future__ import annotations

import os
from collections.abc import Generator, Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from typing import NoReturn, Self, TextIO

from msgspec import structs

from assent._calls import UnlockedKeys, check_seconds, check_type, locate
from assent._client.addresses.addresses import NewAddress, keyed_address, new_address
from assent._client.books import holdings
from assent._client.books.export import csv_lines
from assent._client.books.labels import set_label
from assent._client.books.unpaid_reports import confirmed_export, confirming_absence
from assent._client.channels import overview as channel_overview
from assent._client.channels.closing.collected import Collected
from assent._client.channels.invoices import handing_out, invoices
from assent._client.channels.invoices.invoices import InvoiceWish, OwnInvoice
from assent._client.channels.loop_out.results import LoopOut, list_loop_outs
from assent._client.channels.payments.choosing import Via, paying_wallet
from assent._client.channels.payments.orders import channel_order
from assent._client.channels.payments.paying import pay_by_channel
from assent._client.client_device import reject_node
from assent._client.datadir.held_programs import check_not_held
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.keeping import finish_uploads, uses_store
from assent._client.lightning.invoices import parse_invoice
from assent._client.lightning.payment import InvoicePayment, pay_invoice
from assent._client.payees.forgetting import forget_payee
from assent._client.paying import (
    pay_order,
    preview_order,
    queue_payment,
    settle_cancel,
    start_bump,
    start_cancel,
)
from assent._client.payment_state.events.event_log import EventLog, WalletEvent
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.dry_run import Preview
from assent._client.payments.commands.following import at_named, on_wallet, wallet_beside
from assent._client.payments.commands.other_half import check_address_half
from assent._client.payments.commands.payment_search import look_for_payments
from assent._client.payments.order import Order
from assent._client.payments.planning.unstored import invoice_bill
from assent._client.payments.results.listing import as_confirmed, kept_payment, list_payments
from assent._client.payments.results.results import PaymentInfo, PaymentResult
from assent._client.proofs.address import ProvenAddress, prove_address
from assent._client.proofs.asking import Asking
from assent._client.proofs.reserves import ProvenReserves, prove_reserves
from assent._client.psbt.sign_psbt import as_usage_error, sign_psbt
from assent._client.psbt.text import psbt_of
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet
from assent._client.tokens.connections import AppLimits, create_connection
from assent._client.tokens.tokens import TokenOrder, parse_scopes
from assent._orders import (
    Payees,
    check_payees,
    completed,
    fee_of,
    intending_of,
    names_of,
    order_of,
    unused_texts,
    way_of,
    with_link_texts,
)
from assent._results import InvoiceReceipt, SignedPsbt, channel_receipt_of, receipt_of, signed_psbt_of
from assent._wallet_access import WalletAccess
from assent.events import Progress, ignore
from cluster.process.party import opened
from cluster.protocol.inputs.sources import names_source, read_source
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.channel_results import Channel, ChannelWallet, RouteHint
from cluster.protocol.requests.service.wallet_results import Balance, HistoryEntry, Utxo
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["Wallet"]

_REQUEST_LIFE_S = 24 * 3600

_PROOF_LIFE_S = 7 * 24 * 3600
"""The longest life that nodes accept, so that a proof outlasts any `or_after`."""


def _asking(bare: bool, again: bool, wait_s: float) -> Asking:
    check_type(bool, bare=bare, again=again)
    check_seconds(wait_s=wait_s)
    return Asking(max(1, round(wait_s)), _PROOF_LIFE_S, bare, again, renews=again)


class Wallet(WalletAccess):
    """One wallet of a client on this machine. Get one from `Wallet.open`.

    Each call opens the data directory anew and holds no lock afterwards, so threads may share a `Wallet`.
    """

    @classmethod
    def open(
        cls,
        datadir: str | os.PathLike[str] | None = None,
        *,
        network: str | None = None,
        passphrase: str | None = None,
        name: str = "",
        progress: Progress = ignore,
    ) -> Self:
        """Open a wallet. Without the passphrase it can read, watch and hand out addresses, but not spend.

        A viewer never spends, and its passphrase is ignored. A receiver's serves only `invoice` with `wait_s`.

        `network` and `name` are needed only if there are several. `progress` gets each `Event`, in the thread of the
        call that it belongs to.
        """
        check_type(str, optional=True, passphrase=passphrase)
        check_type(str, name=name)
        if not callable(progress):
            raise TypeError("progress must be a function that takes an event")
        client = locate(datadir, network, "client")
        reject_node(client)
        with opened(client, "client") as party:
            party.need_roster()
            known = KnownWallet.of(wallet_of(wallets_of_client(party), name))
        is_receiver = party.receiver is not None
        has_use = is_receiver or not party.is_viewer
        keys = UnlockedKeys(client, passphrase, party) if passphrase is not None and has_use else None
        return cls(client, known, keys, progress, is_receiver)

    @property
    def name(self) -> str:
        """The wallet's name."""
        return self._wallet.charter.name

    @property
    def network(self) -> str:
        """The wallet's network."""
        return self._datadir.network

    def close(self) -> None:
        """Forget the keys and end every `watch`. Payments go on. The end of a `with` block does this too."""
        self._closed.set()
        try:
            finish_uploads(self._datadir)
        finally:
            self._keys = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __repr__(self) -> str:
        state = "closed" if self._closed.is_set() else "unlocked" if self._keys else "read-only"
        return f"<assent.Wallet {self.name} in {self._datadir.path}, {state}>"

    def __reduce__(self) -> NoReturn:
        raise TypeError("a Wallet cannot be copied or pickled; call `Wallet.open` in each process")

    # Reading.

    def balance(self, *, sync: bool = True) -> Balance:
        """Return the balance. A new payment can spend `available_sats`."""
        with self._reading(sync) as wallet:
            return holdings.balance(wallet)

    def utxos(self, *, sync: bool = True) -> tuple[Utxo, ...]:
        """Return the unspent outputs."""
        with self._reading(sync) as wallet:
            return holdings.utxos(wallet)

    def history(self, *, sync: bool = True) -> tuple[HistoryEntry, ...]:
        """Return the transactions, oldest first."""
        with self._reading(sync) as wallet:
            return holdings.history(wallet).entries

    def payments(self, most: int = 20, *, sync: bool = True) -> tuple[PaymentInfo, ...]:
        """Return the newest `most` payments and all open ones that have a transaction, oldest first."""
        check_type(int, most=most)
        if most < 0:
            raise ValueError("most must not be negative")
        with self._reading(sync) as wallet:
            if sync:
                look_for_payments(None, wallet)
            return tuple(as_confirmed(wallet, list_payments(wallet, most)))

    def payment(self, payment: str, *, sync: bool = True) -> PaymentInfo:
        """Return the payment with this key, whole id or whole txid, or raise UsageError (`unknown-payment`)."""
        check_type(str, payment=payment)
        with confirming_absence(self._datadir), self._reading(sync) as wallet:
            with all_wallets(wallet.ledger) as wallets:
                name, payment_id = wallets.named(payment, is_exact=True)
            with wallet_beside(wallet, name) as holder:
                if sync and holder is not wallet:
                    holder.sync()
                    holder.online()
                return kept_payment(holder, payment_id.hex())

    def export(self, file: TextIO, *, with_unpaid: bool = False, sync: bool = True) -> None:
        """Write the CSV of `assent export` to a file opened with `encoding="utf-8", newline=""`."""
        check_type(bool, with_unpaid=with_unpaid)
        if not callable(getattr(file, "writelines", None)):
            raise TypeError(f"file must be an open text file, not {type(file).__name__}")
        with self._reading(sync) as wallet, closing(csv_lines(wallet, with_unpaid=with_unpaid)) as lines:
            file.writelines(confirmed_export(wallet, lines) if with_unpaid else lines)

    def channels(self) -> tuple[ChannelWallet, ...]:
        """Return this client's channel wallets with their Lightning channels, whichever wallet this is.

        If there is one, this needs the passphrase, and raises PeerError if its host does not answer.
        """
        self._check_open()
        return tuple(
            channel_overview.fetch_channel_wallet(self._datadir, self._unlocked("see the channels"), name)
            for name in channel_overview.stored_channel_wallets(self._datadir)
        )

    def channel(self, channel: str) -> Channel:
        """Return the Lightning channel with this whole id, or raise UsageError (`unknown-channel`)."""
        check_type(str, channel=channel)
        return channel_overview.channel_with_id(self.channels(), channel)[1]

    def route_hint(self, channel: str, *, upstream: str = "") -> RouteHint:
        """Return the hint with which a channel's peer can be paid through this wallet, or only through `upstream`.

        Raises Refused unless the policies list the channels under `channels.forward`.
        """
        from assent._client.channels.route_hints import route_hint

        check_type(str, channel=channel, upstream=upstream)
        with self._connected("get a route hint") as (client, _):
            return route_hint(client, self._wallet, channel, upstream)

    def use_route_hint(self, channel: str, hint: str | None) -> Channel:
        """Put the `RouteHint.hint` of a channel's peer into all new invoices of this wallet. None takes it out."""
        from assent._client.channels.route_hints import parse_hint, use_route_hint

        check_type(str, channel=channel)
        check_type(str, optional=True, hint=hint)
        paths = parse_hint(hint)
        with self._connected("use a route hint") as (client, _):
            return use_route_hint(client, self._wallet, channel, paths)

    # Receiving.

    def new_address(self, *, key: str | None = None, label: str = "", sync: bool = True) -> NewAddress:
        """Hand out a receiving address. The same `key` always returns the same address, and its deposits name it."""
        check_type(str, optional=True, key=key)
        check_type(str, label=label)
        check_type(bool, sync=sync)
        self._prepare()
        datadir = self._datadir
        if key is not None:
            return keyed_address(self._progress, datadir, self.name, key, label, sync=sync, for_program=True)[
                0
            ]
        with opened(datadir, "client") as party:
            check_not_held(wallets_of_client(party), self._wallet.wallet_id)
        new = new_address(self._progress, datadir, self.name, sync=sync)
        if label:
            set_label(datadir, self._wallet, new.address, label)
        return new

    def create_invoice(
        self,
        amount_msat: int,
        *,
        key: str,
        note: str = "",
        life_s: int = 3600,
        description_hash: str | None = None,
        must_be_payable: bool = False,
    ) -> OwnInvoice:
        """Create a Lightning invoice of this channel wallet, once for this `key`. This needs the passphrase.

        If paying it would fail now, `progress` gets a warning, or with `must_be_payable` this raises Refused.
        """
        check_type(bool, must_be_payable=must_be_payable)
        check_type(int, amount_msat=amount_msat, life_s=life_s)
        check_type(str, key=key, note=note)
        if description_hash is not None:
            check_type(str, description_hash=description_hash)
        self._prepare()
        with self._connected("create invoices") as (client, wallet):
            wish = InvoiceWish(
                amount_msat, note, life_s, key, description_hash, must_be_payable=must_be_payable
            )
            invoice, _ = handing_out.create_and_keep(client, wallet, wish)
            for warning in invoices.invoice_warnings(wallet, invoice):
                self._progress(handing_out.InvoiceWarned(warning))
            return invoice

    def cancel_invoice(self, invoice: str) -> OwnInvoice:
        """Cancel the invoice with this key or payment hash. Raise AlreadyPaid, or Waiting if it is being paid."""
        check_type(str, invoice=invoice)
        with self._connected("cancel invoices") as (client, wallet):
            return handing_out.cancel_and_keep(client, wallet, invoice)

    def invoice(self, invoice: str, *, wait_s: float | None = None) -> OwnInvoice:
        """Return the invoice with this key or payment hash as stored, or raise UsageError (`unknown-invoice`).

        With `wait_s`, ask the host, and wait that long for the payment. That needs the passphrase.
        """
        check_type(str, invoice=invoice)
        if wait_s is None:
            with self._opened() as wallet:
                return handing_out.once_kept(wallet, invoices.find_invoice(wallet, invoice))
        check_seconds(wait_s=wait_s)
        with self._connected("ask about invoices", reads_receipts=True) as (client, wallet):
            return handing_out.once_kept(wallet, invoices.wait_for_invoice(client, wallet, invoice, wait_s))

    def invoices(self, most: int = 20) -> tuple[OwnInvoice, ...]:
        """Return the newest `most` stored invoices, newest first. The wallet service keeps their status fresh."""
        check_type(int, most=most)
        if most < 0:
            raise ValueError("most must not be negative")
        with self._opened() as wallet:
            return handing_out.only_kept(wallet, invoices.list_invoices(wallet, most))

    def connect_app(
        self,
        name: str,
        *,
        scopes: Iterable[str] = ("read", "receive"),
        daily_sats: int | None = None,
        max_fee_sats: int | None = None,
        life_s: int | None = None,
    ) -> str:
        """Return a new secret link to this wallet, as `assent token create --nwc`. This needs the passphrase."""
        from assent._client.channels.apps import check_app

        check_type(int, optional=True, daily_sats=daily_sats, max_fee_sats=max_fee_sats, life_s=life_s)
        check_type(str, name=name)
        allowed = parse_scopes([scopes] if isinstance(scopes, str) else map(str, scopes))
        keys, limits = self._unlocked("connect an app"), AppLimits(daily_sats, max_fee_sats)
        self._prepare()
        with opened(self._datadir, "client") as party:
            order, relay_url = check_app(party, TokenOrder(name, allowed, self.name, life_s=life_s), limits)
            return create_connection(party, keys, order, limits, relay_url).text

    def watch(
        self, *, after: str | None = None, follow: bool = True, every_s: float = 10
    ) -> Generator[WalletEvent]:
        """Yield the events after the cursor `after`, or all of them, and sync every `every_s` seconds for more.

        It ends when the wallet is closed or, without `follow`, after one sync. Iterate in one thread only. A cursor
        that the event log no longer has raises StateError (`cursor-expired`).
        """
        check_type(str, optional=True, after=after)
        check_type(bool, follow=follow)
        check_seconds(every_s=every_s)
        self._check_open()
        return self._events(after, every_s if follow else None)

    def latest_cursor(self, *, sync: bool = True) -> str:
        """Return the cursor after which `watch` yields only future events."""
        with self._reading(sync, needs_chain=False) as wallet:
            return EventLog(wallet.book).latest()

    def forget_payee(self, payee: str) -> str:
        """Forget the wrong payee with this address or name, and return its address.

        It loses its label, and counts as never paid. The books keep its payments.
        """
        check_type(str, payee=payee)
        with self._opened() as wallet:
            return forget_payee(wallet, self._datadir, payee).address

    # Paying.

    def preview(
        self,
        to: Payees,
        sats: int | None = None,
        *,
        fee: str = "",
        within: int = 6,
        intent: str | None = None,
        new_address: str | Sequence[str] = (),
    ) -> Preview:
        """Return the coins and the fee of a new payment, and how each node would decide. Nothing is stored."""
        moved = names_of(new_address)
        listed, wanted_fee = check_payees(to, sats), fee_of(fee, within)
        with self._paying() as command:
            # With a new key, the order is no repeat of an equal payment.
            order = Order(
                PaymentKind.PAY, fee=wanted_fee, key=os.urandom(16).hex(), intent=intending_of(intent)
            )
            order = completed(order, command.wallet, listed, moved)
            warnings = unused_texts(order, command.wallet, [(to, name) for to, _, name in listed])
            return structs.replace(preview_order(command, order), warnings=warnings)

    def pay(
        self,
        to: Payees,
        sats: int | None = None,
        *,
        key: str,
        note: str = "",
        fee: str = "",
        within: int = 6,
        replaces: str | None = None,
        expires_s: int | None = None,
        intent: str | None = None,
        sign_intent: bool = False,
        wait_s: float = 0,
        new_address: str | Sequence[str] = (),
    ) -> PaymentResult:
        """Pay one or many payees in one transaction, once for this `key`, and return when it is broadcast.

        Raises Waiting if an approval is still missing after `wait_s` seconds; call again with the same key.
        Even after `wait_s`, it waits while the nodes sign, and up to ten minutes for the change of payments ahead of
        it, as do the other calls that spend coins. `queue` does not wait for coins.
        The payment waits for `expires_s` seconds: by default a day, and at most a week.
        If the policies demand an intent, give the text of its file as `intent`, or have this client `sign_intent`.
        A listed payee's name on another address raises UsageError (`payee-name-taken`), unless `new_address` has it.
        """
        moved = names_of(new_address)
        listed, order = check_payees(to, sats), order_of(key, note, fee, within, replaces, expires_s)
        order = replace(order, intent=intending_of(intent, signs=sign_intent))
        self._prepare()
        with self._paying(wait_s, key=key) as command:
            return pay_order(command, completed(order, command.wallet, listed, moved), until_confirmed=False)

    def queue(
        self,
        to: Payees,
        sats: int | None = None,
        *,
        key: str,
        batch: bool = False,
        note: str = "",
        fee: str = "",
        within: int = 6,
        replaces: str | None = None,
        expires_s: int | None = None,
        intent: str | None = None,
        new_address: str | Sequence[str] = (),
    ) -> PaymentInfo:
        """Store a payment for the running wallet service, once for this `key`, and return before it is drafted.

        With `batch`, it waits to share a transaction with others. A known key returns its payment, even a stopped
        one. Raises StateError (`not-running`) and stores nothing if no service runs. A payment with an `intent` is
        not batched.
        """
        check_type(bool, batch=batch)
        moved = names_of(new_address)
        listed, order = check_payees(to, sats), order_of(key, note, fee, within, replaces, expires_s)
        order = replace(order, intent=intending_of(intent))
        self._prepare()
        with self._paying(key=key) as command:
            return queue_payment(command, completed(order, command.wallet, listed, moved), batch=batch)

    def pay_invoice(
        self,
        invoice: str,
        *,
        key: str,
        amount_msat: int | None = None,
        via: Via | None = None,
        max_fee_msat: int | None = None,
        provider: str = "",
        note: str = "",
        fee: str = "",
        within: int = 6,
        wait_s: float = 0,
        ignore_link: bool = False,
    ) -> InvoiceReceipt:
        """Pay a Lightning invoice through this wallet's channels if they can, and otherwise by a swap.

        `invoice` may also be an offer, a Lightning address, an LNURL or a link with one. Those take `amount_msat`,
        unless the offer or the link fixes it, and so does an invoice without an amount. That and an offer need a
        channel.

        `via` allows only one way, as do a cap on the routing fee and the URL of a swap `provider`. A swap takes at
        least one block. Raises Waiting if the receipt is still missing after `wait_s` seconds.
        `ignore_link` overrides the error `named-in-paid-link`; ask the invoice's payee first.
        """
        check_type(str, invoice=invoice, provider=provider)
        check_type(int, optional=True, max_fee_msat=max_fee_msat, amount_msat=amount_msat)
        check_type(bool, ignore_link=ignore_link)
        way = way_of(via, provider, max_fee_msat)
        order = replace(
            order_of(key, note, fee, within, None), kind=PaymentKind.INVOICE, ignores_links=ignore_link
        )
        self._prepare()
        with self._paying(wait_s, key=key) as command:
            network = self._wallet.public.network
            order = with_link_texts(order, command.wallet, [(invoice, "")])
            if names_source(invoice, skips_address=True):
                from assent._client.channels.payments.sources import sourced_order

                source = read_source(invoice, network)
                order = sourced_order(command, order, source, amount_msat, via=way, max_fee_msat=max_fee_msat)
            else:
                command.bill = invoice_bill(order, invoice, network, amount_msat)
                order = order.with_link(invoice, network, amount_msat)
            parsed = order.invoice or parse_invoice(invoice, network)
            check_address_half(command, order)
            if is_channel_wallet(self._wallet.charter) or way is Via.CHANNEL:
                by_channel = (
                    order
                    if order.invoice
                    else channel_order(order, invoice, network, max_fee_msat, amount_msat)
                )
                if name := paying_wallet(command, by_channel, is_named=True, via=way):
                    with on_wallet(command, name, key=key) as holder:
                        return channel_receipt_of(pay_by_channel(holder, by_channel))
            return receipt_of(pay_invoice(command, InvoicePayment(parsed, order, provider)))

    def loop_out(
        self,
        sats: int,
        *,
        key: str,
        provider: str,
        channel: str = "",
        max_fee_msat: int | None = None,
        max_cost_sats: int | None = None,
        wait_s: float = 0,
    ) -> LoopOut:
        """Pay `sats` through channels to the `provider` at a URL, and get them back on the chain, less fees.

        Raises Waiting unless the coins are back after `wait_s` seconds. The wallet service then finishes it. Unless
        that is running, no loop out starts: StateError is raised with the code `service-not-running`.
        """
        from assent._client.channels.loop_out.following import follow_loop_out
        from assent._client.channels.loop_out.starting import LoopWish, start_loop_out

        check_type(int, sats=sats)
        check_type(str, key=key, provider=provider, channel=channel)
        check_type(int, optional=True, max_fee_msat=max_fee_msat, max_cost_sats=max_cost_sats)
        check_seconds(wait_s=wait_s)
        wish = LoopWish(sats, provider, channel, max_fee_msat, max_cost_sats)
        order = Order(PaymentKind.INVOICE, key=key, front_end="python")
        if uses_store(self._datadir) and all(loop.key != key for loop in self.loop_outs()):
            self._prepare()  # a repeat may have to raise a claim's fee, which never waits for the store
        with self._connected("loop out") as (client, wallet):
            command = PaymentCommand(wallet, lambda: client, wait_s=wait_s)
            return follow_loop_out(command, start_loop_out(command, wish, order)[0])

    def loop_outs(self) -> tuple[LoopOut, ...]:
        """Return all loop outs of this wallet as stored, newest first."""
        with self._opened() as wallet:
            return list_loop_outs(wallet.ledger, -1)

    def collect(
        self,
        *,
        to: str = "",
        renew: str = "",
        close: str = "",
        fee: str = "",
        within: int = 6,
        wait_s: float = 0,
    ) -> Collected:
        """Move this channel wallet's coins to the savings, or to the wallet `to`, except the reserve for forced closes.

        A channel's balance moves too only if `renew` or `close` has its id. After `close` it receives nothing more.
        Raises Waiting while a peer, an approval or a close's six blocks are missing. Repeat the call to continue.
        """
        from assent._client.channels.collecting import Collecting, collect

        check_type(str, to=to, renew=renew, close=close)
        asked = Collecting(to, [renew] if renew else [], [close] if close else [], fee_of(fee, within))
        self._prepare()
        with self._paying(wait_s) as command:
            return collect(command, replace(asked, front_end="python"))

    def bump_fee(
        self,
        payment: str,
        *,
        fee: str = "",
        within: int = 2,
        intent: str | None = None,
        sign_intent: bool = False,
        wait_s: float = 0,
        from_amount: bool = False,
    ) -> PaymentResult:
        """Raise the fee of the unconfirmed payment with this key or id (RBF). Give `fee` to make a repeat harmless.

        A payment of all funds needs `from_amount`, because its payee then gets less.
        """
        check_type(str, payment=payment)
        check_type(bool, from_amount=from_amount)
        wanted_fee, intending = fee_of(fee, within), intending_of(intent, signs=sign_intent)
        with self._paying(wait_s) as own, at_named(own, payment) as (command, payment_id):
            plan = start_bump(command, payment_id, wanted_fee, intending, from_amount=from_amount)
            return command.settle(plan, until_confirmed=False)

    def cancel(
        self,
        payment: str,
        *,
        on_chain: bool = False,
        fee: str = "",
        within: int = 2,
        intent: str | None = None,
        sign_intent: bool = False,
        wait_s: float = 0,
    ) -> PaymentResult:
        """Withdraw an unsigned payment, or replace a signed one by a transaction back to this wallet.

        `on_chain` uses a transaction in either case. The payment can still be mined until it is `final`. Raises
        AlreadyPaid if it is too late.
        """
        check_type(str, payment=payment)
        check_type(bool, on_chain=on_chain)
        wanted_fee, intending = fee_of(fee, within), intending_of(intent, signs=sign_intent)
        with self._paying(wait_s) as own, at_named(own, payment) as (command, payment_id):
            plan = start_cancel(command, payment_id, wanted_fee, on_chain=on_chain, intent=intending)
            return settle_cancel(command, plan, until_confirmed=False)

    def prove_address(
        self, address: str, message: str, *, bare: bool = False, again: bool = False, wait_s: float = 30
    ) -> ProvenAddress:
        """Have the nodes sign a text with one of this wallet's addresses (BIP 322). `bare` leaves out the prefix `smp`.

        People must approve it. Raises Waiting if they have not after `wait_s` seconds; the same call then resumes the
        request, for 7 days. A signed proof is returned as stored, unless `again`.
        """
        check_type(str, address=address, message=message)
        asking = _asking(bare, again, wait_s)
        self._prepare()
        with self._connected("request proofs") as (client, _):
            return prove_address(client, self.name, address, message, asking)

    def prove_reserves(
        self, challenge: str, *, bare: bool = False, again: bool = False, wait_s: float = 30
    ) -> ProvenReserves:
        """Prove this wallet's confirmed coins, as `assent prove --reserves`. It resumes as `prove_address`."""
        check_type(str, challenge=challenge)
        asking = _asking(bare, again, wait_s)
        self._prepare()
        with self._connected("request proofs") as (client, wallet):
            return prove_reserves(client, wallet, challenge, asking)

    def sign_psbt(
        self, psbt: bytes | str, *, note: str = "", leaf: str = "", wait_s: float = 30
    ) -> SignedPsbt:
        """Have the nodes sign another program's PSBT, given in binary, Base64 or hex. It is not broadcast.

        This is no payment: it has no key and reserves no coins. Raises Waiting if an approval is still missing after
        `wait_s` seconds; the same PSBT and note then resume the request, for 24 hours.
        """
        check_type((bytes, str), psbt=psbt)
        check_type(str, note=note, leaf=leaf)
        check_seconds(wait_s=wait_s)
        keys, request = self._unlocked(), Request(psbt_of(psbt), note, NO_ID, None, leaf)
        self._prepare()
        with opened(self._datadir, "client") as party, as_usage_error("the PSBT"):
            client = ClientSession(self._progress, party, keys, wallets_of_client(party))
            signed = sign_psbt(
                client, self.name, request, timeout_s=max(1, round(wait_s)), life_s=_REQUEST_LIFE_S
            )
            return signed_psbt_of(signed.signatures)
