"""The money commands on a computer that has only a node, such as the partner's in a couple."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from msgspec.structs import asdict

from assent._client.addresses.payee_names import (
    ask_own_node,
    check_claims,
    claims_of,
    learn_from_own_node,
    with_learned_names,
)
from assent._client.channels.payments.choosing import ChannelQuote, Via
from assent._client.channels.payments.relayed import pay_by_channels, pay_chosen_amount
from assent._client.channels.payments.sources import source_bill
from assent._client.client_device import client_device
from assent._client.parsing.payees import PayeeList
from assent._client.payees.knowing import knowledge_from
from assent._client.payment_state.database.contacts import Contacts
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order
from assent._client.relayed.connection import OwnerProof, RelayError, ServiceConnection
from assent._client.relayed.paying import RelayedCommand
from assent._client.relayed.reading import fetch_report, newest_signed, withdrawal_receipts
from assent.cli.common.call import Call
from assent.cli.common.owner import owner_signer
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.money.over_lightning import check_options, print_quote
from assent.cli.money.payee_texts import receipt_text, showing_delivered, warn_of_links, with_link_note
from assent.cli.money.paying import approving_here, is_started_by_hand
from assent.cli.money.results import print_payment, print_preview
from assent.events import Level
from cluster.admin.confirmations import confirmations_text
from cluster.errors import ConfigError, Refused
from cluster.io.walletdb.database import WalletDb
from cluster.process.settings.config import read_config
from cluster.protocol.inputs.destinations import check_has_amount, invoice_to_pay
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.wallet_payloads import DraftBump, DraftCancel, Overview
from taproot import Network

__all__ = ["bump_relayed", "cancel_relayed", "first_device", "pay_relayed", "relayed_report"]


def first_device(call: Call, wallet: str) -> ServiceConnection:
    """Return the wallet `wallet` at the first device's service."""
    return ServiceConnection.open(call.locate(), wallet)


def relayed_report(call: Call, wallet: str, *, with_history: bool = False) -> Overview | None:
    """Return the first device's report of a wallet, or None if this device should read the chain itself.

    It does so if it has its own chain backend, or if the first device does not answer.
    """
    if read_config(call.locate("client")).chain:
        return None
    try:
        return fetch_report(first_device(call, wallet), with_history=with_history)
    except RelayError as error:
        call.output.talk(
            f"{error}; reading the chain here instead, which shows no open payments", Level.WARNING
        )
        return None


def pay_relayed(
    call: Call,
    wallet: str,
    order: Order,
    read: Callable[[Network, Contacts], PayeeList],
    typed: Sequence[str],
    *,
    via: Via | None,
    has_route: bool,
    wait_s: int,
    yes: bool,
    dry_run: bool,
) -> None:
    """Run `assent pay` through the first device. `read` parses the `typed` payees, with this device's own labels.

    `has_route` means that the user chose a channel or a swap provider.
    """
    with (
        showing_delivered(call.output),
        _command(call, wallet, wait_s, may_ask=not yes) as command,
        command.reporting_outcome(),
        WalletDb.opened(command.service.node.datadir, command.service.wallet) as book,
    ):
        service = command.service
        asked = _read_with_names(command, read, typed, book)
        _check_options(service, order, has_route=has_route)
        for warning in asked.warnings:
            call.output.talk(warning, Level.WARNING)
        order = with_link_note(call.output, order, asked, typed)
        warn_of_links(call.output, order, asked, typed, service.wallet.public.network)
        order, result = order.paying(asked.payees), None
        command.source = asked.source or next((payee.source for payee in asked.payees), None)
        if asked.source is not None:
            check_options(order, asked)
            # The first device would draft a link's address, and not a swap.
            _check_options(service, order, has_route=bool(asked.source.script) and via is Via.SWAP)
            order = source_bill(order, asked.source, asked.msat)
            result = pay_by_channels(command, order, asked.source, via, dry_run=dry_run)
        if asked.invoice:
            invoice = invoice_to_pay(asked.invoice, service.wallet.public.network, asked.msat)
            if invoice.is_amount_chosen and via is not Via.SWAP:
                result = pay_chosen_amount(command, order, invoice, dry_run=dry_run)
            else:
                check_has_amount(invoice)
                order = replace(order, kind=PaymentKind.INVOICE, swapped=invoice)
        if isinstance(result, ChannelQuote):
            print_quote(call.output, result)
        elif dry_run:
            print_preview(call.output, command.preview(order))
        elif (result := result or command.pay(order)).payment.invoice is not None and not asked.payees:
            preimage = result.payment.invoice.preimage
            facts = {**asdict(result), **asdict(result.payment.invoice)}
            call.output.give(facts, receipt_text(result.payment, preimage))
        else:
            print_payment(call.output, result)


def _read_with_names(
    command: RelayedCommand,
    read: Callable[[Network, Contacts], PayeeList],
    typed: Sequence[str],
    book: WalletDb,
) -> PayeeList:
    datadir, wallet, labels = command.service.node.datadir, command.service.wallet, Contacts(book)
    network, is_fresh = wallet.public.network, ask_own_node(datadir, wallet.charter, labels)
    learn = partial(learn_from_own_node, datadir, wallet.charter, labels)
    asked = with_learned_names(partial(read, network, labels), typed, labels, learn)
    if is_fresh:
        check_claims(claims_of(Order(PaymentKind.PAY).paying(asked.payees), network), labels)
    command.knowledge = knowledge_from(labels, [wallet], network)
    return asked


def _check_options(service: ServiceConnection, order: Order, *, has_route: bool) -> None:
    """Raise ConfigError for an option that cannot be relayed to the first device."""
    if (
        has_route
        or order.chooses_coins
        or order.leaf
        or order.offline
        or order.intent
        or order.life_ms
        or order.may_queue
        or order.ignores_links
    ):
        raise ConfigError(
            "--via channel, --max-fee, --provider, --coins, --leaf, --offline, --expires, --queue, "
            "--ignore-link and intents need the wallet's client; "
            f"run this command on {client_device(service.node.datadir)}",
            code="wrong-role",
        )


def bump_relayed(
    call: Call, wallet: str, name: str, fee: Fee, *, from_amount: bool, wait_s: int, yes: bool
) -> None:
    """Run `assent bump` through the first device."""
    with (
        _command(call, wallet, wait_s, may_ask=not yes) as command,
        command.reporting_outcome(needs_payment=True),
    ):
        wish = DraftBump(name or newest_signed(command.service), fee.rate_kvb or 0, fee.within)
        print_payment(call.output, command.bump(wish, from_amount=from_amount))


def cancel_relayed(call: Call, wallet: str, wish: DraftCancel, *, wait_s: int, yes: bool) -> None:
    """Run `assent cancel` through the first device."""
    with (
        _command(call, wallet, wait_s, may_ask=not yes) as command,
        command.reporting_outcome(needs_payment=True),
    ):
        result = command.cancel(wish)
        if receipts := withdrawal_receipts(command.service, result.payment):
            text = confirmations_text("the withdrawal", receipts.confirmed, receipts.unconfirmed)
            call.output.talk(f"the first device says: {text}")
        print_payment(call.output, result)


@contextmanager
def _command(call: Call, wallet: str, wait_s: int, *, may_ask: bool) -> Iterator[RelayedCommand]:
    service = first_device(call, wallet)
    owner = _Owner(call, service, may_ask=may_ask)
    command = RelayedCommand(service, call.output.report, owner.authorise, wait_s, owner.is_present)
    try:
        with approving_here(call, command.has_confirmed if wait_s and owner.is_present else None):
            yield command
    except KeyboardInterrupt:
        if not call.output.given and command.may_be_stored:
            call.output.interruption_advice = "that stops nothing at the first device; see `assent payments`"
        raise


class _Owner:
    """The node's owner, who confirms a summary by typing the passphrase, or `yes` in an unlocked terminal."""

    def __init__(self, call: Call, service: ServiceConnection, *, may_ask: bool) -> None:
        self._call, self._node = call, service.node
        self._proof = service.terminal_proof() if call.passphrase.asks else None
        asks_if_unlocked = may_ask and not call.output.as_json and is_started_by_hand()
        self.is_present = (
            call.passphrase.asks and sys.stdin.isatty() and (self._proof is None or asks_if_unlocked)
        )

    def authorise(self) -> OwnerProof:
        """Have the owner confirm the summary that was just shown. Raise Refused if they do not."""
        if self._proof is None:
            if self.is_present:
                self._call.output.talk("Go ahead? Enter the passphrase to confirm, or press Ctrl-C to stop.")
            self._proof = OwnerProof(signer=owner_signer(self._call, self._node))
        elif self.is_present and not confirmed_by_user("Go ahead? Type yes"):
            raise Refused("not confirmed, so nothing was changed", code="not-confirmed")
        return self._proof
