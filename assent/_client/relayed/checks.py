"""Checks a fee bump, a cancellation or a swap that the first device drafted, and the receipt that it reports."""

from __future__ import annotations

import hashlib

from assent._client.payments.errors import bump_lowers_amount
from assent.node import Node
from cluster.admin.control.draft_needs import WeighDraft
from cluster.admin.signing.draft_verbs import CheckCancel
from cluster.errors import Misbehaviour, PeerError, Refused, Waiting
from cluster.protocol.requests.service.draft_checks import check_cancel, check_payees
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.wallet_payloads import Drafted
from cluster.protocol.requests.subject import Subject
from taproot import Invoice, Payment, Spend

__all__ = ["check_lockup", "check_receipt", "check_relayed_bump", "check_relayed_cancel"]


def check_relayed_bump(node: Node | None, subject: Subject, drafted: Drafted, *, from_amount: bool) -> None:
    """Act as `check_bump`, with the transaction that `node` has seen signed. A device without a node has none."""
    payment = drafted.payment
    if node is None or payment is None or not payment.txid:
        raise Refused(
            "this device has not seen that transaction signed, so it cannot check a replacement; "
            "raise the fee on the first device",
            code="bump-unverified",
        )
    is_sweep = payment.kind == "sweep"
    if is_sweep and not from_amount:
        raise bump_lowers_amount(payment.id[:12])
    name = subject.wallet.charter.name
    node._call(WeighDraft(name, drafted.psbt, subject.client, payment.txid, is_sweep))


def check_relayed_cancel(node: Node | None, subject: Subject, drafted: Drafted) -> None:
    """Act as `check_cancel`, with the records of `node`. A device without a node has none."""
    txid = None if drafted.payment is None else drafted.payment.txid
    if node is None or txid is None:
        check_cancel(subject.spend, txid, lambda spend: ())
    else:
        node._call(CheckCancel(subject.wallet.charter.name, drafted.psbt, subject.client, txid))


def check_lockup(spend: Spend, invoice: Invoice | None) -> Invoice:
    """Return the invoice of the one proven swap that `spend` pays besides change: `invoice`, if that is given."""
    swaps = [(out, out.swap.invoice) for out in spend.outputs if out.swap is not None]
    if len(swaps) != 1 or (invoice is not None and swaps[0][1].text != invoice.text):
        raise Misbehaviour(
            "the first device drafted a payment that is not for this invoice, so this device rejects it; "
            "the first device may be compromised: freeze the wallet on all devices",
            code="draft-mismatch",
        )
    [(lockup, paid)] = swaps
    check_payees(spend, [Payment(lockup.script_pubkey, lockup.amount_sats)])
    return paid


def check_receipt(payment: PaymentInfo, payment_hash: str) -> None:
    """Raise Waiting while a payment has no preimage of this hash, and PeerError if it never will have one."""
    progress = payment.invoice
    if progress is not None and progress.preimage:
        preimage = bytes.fromhex(progress.preimage.zfill(64))
        if hashlib.sha256(preimage).hexdigest() != payment_hash:
            raise PeerError("the first device reports a receipt of another invoice", code="malformed-reply")
    elif progress is not None and progress.stage == "refunded":
        raise PeerError(
            "the provider did not claim the coins, and they are back in the wallet; "
            "it may have paid all the same, so ask the payee before you pay a new invoice",
            code="swap-refunded",
        )
    else:
        raise Waiting(
            f"payment {payment.id[:12]} has no receipt yet; the first device says: {payment.explanation}; "
            "do not pay another way, and run the same command again to keep waiting",
            code="awaiting-receipt",
        )
