"""The results of `Wallet` calls that no workflow returns in this form. Their fields are those of `--json`."""

from __future__ import annotations

from base64 import b64encode

from msgspec import Struct

from assent._client.channels.payments.choosing import Via
from assent._client.lightning.payment import PaidInvoice
from assent._client.payments.results.results import Outcome, PaymentInfo, PaymentResult
from assent._client.signing.signing import SigningResult
from cluster.protocol.requests.cosign_psbt import with_parts
from cluster.protocol.requests.service.payment_results import NodeVerdict

__all__ = ["InvoiceReceipt", "SignedPsbt", "channel_receipt_of", "receipt_of", "signed_psbt_of"]


class InvoiceReceipt(Struct, frozen=True):
    """A paid Lightning invoice.

    Attributes:
        id: the id of the swap, or of the payment if it went through channels.
        preimage: the proof of payment, in hex.
        lock_sats, provider_fee_sats: 0 without a swap; `payment.channel` then has the fee.
        payment: None if this client has no record of the swap's lockup as a payment.
    """

    id: str
    payment_hash: str
    preimage: str
    lock_sats: int
    provider_fee_sats: int
    payment: PaymentInfo | None
    outcome: Outcome
    via: Via = Via.SWAP


class SignedPsbt(Struct, frozen=True):
    """A PSBT that the nodes have signed. Nothing was broadcast.

    Attributes:
        psbt: the PSBT with the signatures, in Base64.
        transaction: the finished transaction in hex, or None if the co-signers in `waits_for` must sign first.
    """

    request_id: str
    wallet: str
    psbt: str
    txid: str | None
    transaction: str | None
    waits_for: tuple[str, ...]
    sent_sats: int
    fee_sats: int
    verdicts: tuple[NodeVerdict, ...]


def receipt_of(paid: PaidInvoice) -> InvoiceReceipt:
    """Return the receipt of a paid invoice."""
    swap, details = paid.swap, paid.swap.details
    assert details.preimage is not None  # an invoice counts as paid only with its preimage
    return InvoiceReceipt(
        id=swap.id,
        payment_hash=swap.invoice.payment_hash,
        preimage=details.preimage,
        lock_sats=details.lock_sats,
        provider_fee_sats=details.provider_fee_sats,
        payment=paid.payment,
        outcome=paid.outcome,
    )


def channel_receipt_of(paid: PaymentResult) -> InvoiceReceipt:
    """Return the receipt of an invoice that was paid through channels."""
    payment, invoice = paid.payment, paid.payment.invoice
    assert invoice is not None
    assert invoice.preimage is not None  # it counts as paid only with its preimage
    return InvoiceReceipt(
        payment.id, invoice.payment_hash, invoice.preimage, 0, 0, payment, paid.outcome, Via.CHANNEL
    )


def signed_psbt_of(result: SigningResult) -> SignedPsbt:
    """Return the finished PSBT, or else the one for the external co-signers."""
    subject, final, signed = result.subject, result.final, result.signed
    psbt = with_parts(subject, result.parts) if signed is None else subject.finish(signed).psbt
    return SignedPsbt(
        request_id=subject.request_id.hex(),
        wallet=subject.wallet.charter.name,
        psbt=b64encode(psbt).decode(),
        txid=None if final is None else final.txid_hex,
        transaction=None if final is None else final.tx.hex(),
        waits_for=result.missing_cosigners if final is None else (),
        sent_sats=subject.spend.sent_sats,
        fee_sats=subject.spend.fee_sats,
        verdicts=result.verdicts.summary(),
    )
