"""Keeps an invoice from being paid both through a channel and by a swap, from any of the client's wallets."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing

from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import InvoiceStage, Payment, Status, fingerprint
from assent._client.records import wallets_of_client
from assent.events import ignore
from cluster.errors import ClusterError, Refused, UsageError
from cluster.records.payments import PaymentKind
from cluster.walletdb.database import WalletDb
from cluster.walletdb.states import SwapState
from cluster.wallets.channel_wallet import is_channel_wallet
from taproot import Invoice

__all__ = ["OtherWallets", "check_no_swap", "check_not_by_channel", "live_payment", "other_way"]


class OtherWallets:
    """The ledgers of a client's other wallets, opened when first needed. Use them only under the client's lock."""

    def __init__(self, ledger: Ledger, *, only_channels: bool = False) -> None:
        self._ledger, self._only_channels, self._stack = ledger, only_channels, ExitStack()
        self._named: dict[str, Ledger] | None = None

    def __iter__(self) -> Iterator[tuple[str, Ledger]]:
        if self._named is None:
            self._named = dict(self._open())
        return iter(self._named.items())

    def close(self) -> None:
        """Close their databases."""
        self._stack.close()

    def _open(self) -> Iterator[tuple[str, Ledger]]:
        party = self._ledger.party
        assert party is not None  # only a client has payments
        for name, entry in wallets_of_client(party).wallets.items():
            wallet, is_wanted = entry.wallet, not self._only_channels or is_channel_wallet(entry.charter)
            if is_wanted and wallet is not None and wallet.wallet_id != self._ledger.wallet_id:
                book = self._stack.enter_context(WalletDb.opened(party.datadir, wallet))
                ledger = Ledger(book, wallet.wallet_id, party, ignore)
                ledger.catch_up()
                yield name, ledger


def live_payment(ledger: Ledger, payment_hash: bytes) -> tuple[PaymentState, Payment] | None:
    """Return the wallet's newest payment of this hash that has paid, or that still can, with its state."""
    for payment_id in ledger.index.equal(fingerprint(PaymentKind.INVOICE, (), payment_hash)):
        state = ledger.state_of(payment_id)
        payment = state.payments[payment_id]
        if state.has_paid(payment) or not state.is_final(payment):
            return state, payment
    return None


def check_not_by_channel(ledger: Ledger, payment_hash: bytes) -> None:
    """Raise Refused if a channel of any wallet has paid this hash, or still can."""
    with ledger.locked(), closing(OtherWallets(ledger, only_channels=True)) as others:
        for name, each in (("", ledger), *others):
            live = live_payment(each, payment_hash)
            if live is not None and live[1].channel is not None:
                raise other_way(*live, name)


def check_no_swap(ledger: Ledger, invoice: Invoice, wallet_name: str) -> None:
    """Raise Refused if the wallet has a funded swap of this hash. It need not have a payment, as after a recovery."""
    for offer in ledger.swaps.of(invoice):
        if (state := ledger.swaps.state(offer)) not in (SwapState.OFFERED, SwapState.REFUNDED):
            raise Refused(
                f"this invoice is {state} already (see `assent swap show {offer.id} --wallet {wallet_name}`); "
                "to pay again, ask for a new invoice",
                code="invoice-already-paid" if state is SwapState.PAID else "invoice-already-funded",
            )


def other_way(state: PaymentState, payment: Payment, wallet_name: str) -> ClusterError:
    """Return the error for an order that `payment` stands in the way of. Its outcome is that payment's."""
    how = "by a swap" if payment.channel is None else "through a channel"
    named = payment.short_id + (f" --wallet {wallet_name}" if wallet_name else "")
    error: ClusterError
    if state.stage(payment) is InvoiceStage.PAID:
        text = f"this invoice was already paid {how}; `assent payments {named}` shows the receipt"
        error = Refused(text, code="invoice-already-paid")
        error.facts = {"outcome": "already_paid"}
    elif state.is_final(payment):
        text = (
            f"the key belongs to payment {payment.short_id}, which went {how} and has ended; give a new key"
        )
        error = UsageError(text, code="key-reused")
    else:
        can_cancel = payment.channel is None and state.status(payment) in (Status.WITHDRAWN, Status.FAILED)
        advice = (
            f"`assent cancel {named} --on-chain` ends it" if can_cancel else f"see `assent payments {named}`"
        )
        text = (
            f"payment {payment.short_id} can still pay this invoice {how}, so no other was started; {advice}"
        )
        error = Refused(text, code="invoice-already-funded")
        error.facts = {"outcome": "pending"}
    return error
