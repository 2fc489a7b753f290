"""A PSBT that locks coins in a swap gets the proof of that, whichever command made it."""

from __future__ import annotations

from collections.abc import Callable

from cluster.errors import Refused, UsageError
from cluster.walletdb.swaps import Offered, Swaps
from cluster.wallets.wallet import Wallet
from policy.profile.wording import sats
from taproot import PsbtRefused
from taproot.reading import read_document
from taproot.swap_fields import with_proofs

__all__ = ["proven"]


def proven(
    psbt: bytes,
    wallet: Wallet,
    swaps: Swaps,
    wanted: Offered | None = None,
    *,
    follow: Callable[[Offered], object] = lambda _: None,
) -> bytes:
    """With a proof at each output that is a known swap's; one of them must be the `wanted` one.

    `follow` reads what the chain says of a swap, where there is a line to it.

    Raises:
        UsageError: an amount is not the offer's.
        Refused: the provider knows the preimage already, and would take the coins for nothing.
    """
    if wanted is None and swaps.is_empty:
        return psbt
    try:
        outputs = read_document(psbt).psbt.outputs
    except PsbtRefused as refused:
        if wanted is None:  # such as one that a co-signer signed first: its reader decides
            return psbt
        raise UsageError(str(refused)) from None
    found = {
        at: one for at, output in enumerate(outputs) for one in swaps.at(bytes(output.script_pub_key or b""))
    }
    if wanted is not None and wanted not in found.values():
        raise UsageError(
            f"this PSBT pays nothing to swap {wanted.id}: `assent swap show {wanted.id}` has its address"
        )
    for at, one in found.items():
        for other in swaps.of(one.swap.invoice):
            follow(other)
        _check_payable(one, outputs[at].amount, swaps)
    if not found:
        return psbt
    height = max(one.offered_at for one in found.values())
    proofs = {at: one.swap for at, one in found.items()}
    return with_proofs(psbt, wallet.public, proofs, height, swaps.receipts())


def _check_payable(one: Offered, locked_sats: int | None, swaps: Swaps) -> None:
    if any(other.preimage for other in swaps.of(one.swap.invoice)):
        raise Refused(
            f"the invoice of swap {one.id} is paid already: the provider would take this for nothing"
        )
    # Dust that anybody can send there must not stop a payment.
    before = (amount for other in swaps.of(one.swap.invoice) for amount in swaps.coins(other).values())
    if any(amount >= one.swap.invoice.amount_sats for amount in before):
        raise Refused(
            f"coins were locked for the invoice of swap {one.id} already: the provider would take both"
        )
    if not one.provider:
        raise Refused(f"no provider offered swap {one.id} to this client: it is kept for its refund alone")
    if locked_sats != one.sats:
        raise UsageError(
            f"swap {one.id} wants exactly {sats(one.sats)}: the provider pays for no other amount"
        )
