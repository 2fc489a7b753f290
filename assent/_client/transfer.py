"""Pay to on-chain addresses, or preview such a payment."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from assent._client.coin_selection import draft_payment
from assent._client.dry_run import Preview, preview_draft
from assent._client.events import PaymentResumed
from assent._client.fees import Fee, check_dust, choose_rate, terms_of
from assent._client.payment import Deliver, PaymentResult, begin, resume_or_draft, settle
from assent._client.restore import restore_payments
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from cluster.errors import UsageError
from cluster.process.party import Party
from cluster.walletdb.payments import Payments, PendingPayment, State, onchain_key
from taproot import OutPoint, Payment
from taproot.choose import Draft

__all__ = ["Transfer", "is_first_attempt", "pay", "preview"]


@dataclass(frozen=True, slots=True)
class Transfer:
    """An on-chain payment as the user describes it. UsageError is raised if its outputs are invalid.

    Attributes:
        everything: send all funds to the only output, whose amount is ignored.
        coins: spend exactly these UTXOs. By default they are selected.
        leaf: the recovery leaf to spend by; "" for the key path.
        offline: an air-gapped signer is needed, so the request stays valid for a round trip.
        again: pay a second time, although the same payment is still unconfirmed.
    """

    outputs: Sequence[Payment]
    fee: Fee = field(default_factory=Fee)
    everything: bool = False
    coins: Collection[OutPoint] = ()
    leaf: str = ""
    offline: bool = False
    again: bool = False

    def __post_init__(self) -> None:
        if not self.outputs:
            raise UsageError("no payee was given", code="no-payee")
        if self.everything and len(self.outputs) != 1:
            raise UsageError("sending all funds needs exactly one payee", code="sweep-to-several")
        if not self.everything:
            check_dust(self.outputs)

    @property
    def payment_key(self) -> str:
        """The string that identifies this payment in the wallet's database, so that a retry does not pay twice."""
        return onchain_key(self.outputs, everything=self.everything, leaf=self.leaf)

    def draft(self, wallet: SyncedWallet) -> Draft:
        """Choose the fee rate and the coins, and build the transaction. Nothing is stored."""
        terms = terms_of(wallet, choose_rate(wallet, self.fee), self.leaf, offline=self.offline)
        key = "" if self.again else self.payment_key
        return draft_payment(wallet, terms, self.outputs, key, coins=self.coins, everything=self.everything)


def pay(
    client: ClientSession, wallet: SyncedWallet, transfer: Transfer, deliver: Deliver, *, wait_s: float = 0
) -> PaymentResult:
    """Sign and broadcast the payment `transfer`, resuming an identical unfinished payment if there is one.

    `deliver` is called to show the result. See `settle` for `wait_s` and the errors.
    """
    payment = _plan(client, wallet, transfer)
    if isinstance(payment, PendingPayment):
        wallet.payments.note_resumed(payment)
        client.progress(PaymentResumed(payment.txid[::-1].hex(), is_broadcast=payment.state is State.SENT))
    pending = begin(client, wallet, transfer.payment_key, payment)
    if transfer.offline:
        wallet.payments.note_offline(pending)
    return settle(client, wallet, pending, deliver, wait_s=wait_s)


def preview(client: ClientSession, wallet: SyncedWallet, transfer: Transfer) -> Preview:
    """Dry-run a payment to get the nodes' verdicts. Raise UsageError if the same payment has already started."""
    payment = _plan(client, wallet, transfer)
    if isinstance(payment, PendingPayment):
        raise UsageError(
            "this payment has already started, so it cannot be previewed", code="already-started"
        )
    return preview_draft(client, wallet, payment, transfer.leaf)


def is_first_attempt(party: Party, payments: Payments, transfer: Transfer) -> bool:
    """Return True if this client has certainly never tried the payment `transfer`, so it cannot already be signed."""
    if payments.is_empty:  # the database may have been lost, and then the record log has the signatures
        return not any(record.kind == "request" for record in party.records)
    key = transfer.payment_key
    return payments.open(key) is None and not payments.shared(key, ())


def _plan(client: ClientSession, wallet: SyncedWallet, transfer: Transfer) -> PendingPayment | Draft:
    wallet.book.prepare_payment(wallet.next_change())
    restore_payments(client, wallet)
    return resume_or_draft(
        wallet,
        transfer.payment_key,
        lambda: transfer.draft(wallet),
        resumes=lambda earlier: not (transfer.again and earlier.state is State.SENT),
    )
