"""Add to a PSBT the evidence that an output pays a Lightning invoice through a submarine swap.

This evidence, called a swap proof, is the invoice and the swap's terms. The nodes verify the output against it.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.errors import Refused, UsageError
from cluster.io.walletdb.swaps import StoredSwap, Swaps
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.wording import sats
from taproot import PsbtRefused
from taproot.lightning.swap_fields import with_proofs
from taproot.reading import read_document

__all__ = ["with_swap_proofs"]


def with_swap_proofs(
    psbt: bytes,
    wallet: Wallet,
    swaps: Swaps,
    required: StoredSwap | None = None,
    *,
    sync: Callable[[StoredSwap], object] = lambda _: None,
) -> bytes:
    """Return the PSBT with the invoice and swap terms attached to each output that pays a known Lightning swap.

    Args:
        required: a swap that the PSBT must pay.
        sync: called to update each swap from the chain before the swap is checked.

    Raises:
        UsageError: the PSBT does not pay `required`, or pays a swap the wrong amount.
        Refused: paying is unsafe, for example because the invoice is already paid.
    """
    if required is None and swaps.is_empty:
        return psbt
    try:
        outputs = read_document(psbt).psbt.outputs
    except PsbtRefused as refused:
        if required is None:  # it may be valid all the same, such as one that a co-signer signed first
            return psbt
        raise UsageError(str(refused), code="invalid-psbt") from None
    funded = {
        index: offer
        for index, output in enumerate(outputs)
        for offer in swaps.at(bytes(output.script_pub_key or b""))
    }
    if required is not None and required not in funded.values():
        raise UsageError(
            f"this PSBT pays nothing to swap {required.id}; `assent swap show {required.id}` shows its address",
            code="swap-not-funded",
        )
    for index, offer in funded.items():
        for sibling in swaps.of(offer.swap.invoice):
            sync(sibling)
        _check_payable(offer, outputs[index].amount, swaps)
    if not funded:
        return psbt
    height = max(offer.offered_at for offer in funded.values())
    proofs = {index: offer.swap for index, offer in funded.items()}
    return with_proofs(psbt, wallet.public, proofs, height, swaps.receipts())


def _check_payable(offer: StoredSwap, lock_sats: int | None, swaps: Swaps) -> None:
    invoice = offer.swap.invoice
    if any(sibling.preimage for sibling in swaps.of(invoice)):
        raise Refused(
            f"the invoice of swap {offer.id} is paid already, so the provider could take these coins for nothing",
            code="invoice-already-paid",
        )
    # Anybody can send dust to a swap's address, and that must not block the payment.
    earlier = (amount for sibling in swaps.of(invoice) for amount in swaps.coins(sibling).values())
    if any(amount >= invoice.amount_sats for amount in earlier):
        raise Refused(
            f"a swap for the same invoice as {offer.id} is already funded, and the provider could claim both",
            code="invoice-already-funded",
        )
    if not offer.provider and not offer.offered_at:
        raise Refused(
            f"cannot fund swap {offer.id}: it was restored from a backup or the nodes, so it can only be refunded",
            code="swap-refund-only",
        )
    if lock_sats != offer.sats:
        raise UsageError(
            f"swap {offer.id} needs exactly {sats(offer.sats)}; the provider accepts no other amount",
            code="swap-amount-mismatch",
        )
