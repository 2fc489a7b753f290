"""Broadcast signed payments. This needs no key."""

from __future__ import annotations

import time

from assent._client.events import Broadcast, BroadcastFailed, RebroadcastFailed
from assent._client.state import SyncedWallet
from chain.source import ChainFault, ChainTx, NoEvidence, NotTaken
from cluster.errors import ChainError
from cluster.walletdb.payments import ASKED_FOR_S, NEVER_SENT, PendingPayment, State
from cluster.walletdb.states import OnChain

__all__ = ["broadcast", "broadcast_leftovers"]


def broadcast_leftovers(wallet: SyncedWallet) -> None:
    """Broadcast payments that were signed but never sent, because the command that made them was interrupted.

    Only payments from the last 24 hours are sent. The payee of an older payment may have been paid another way
    by now.
    """
    for pending in wallet.payments.unfinished():
        is_recent = pending.made_s > time.time() - ASKED_FOR_S
        if is_recent and wallet.source is not None and wallet.book.state(pending.txid) is OnChain.WAITING:
            try:
                broadcast(wallet, pending)
            except ChainError as error:
                wallet.progress(BroadcastFailed(pending.txid[::-1].hex(), str(error)))


def broadcast(wallet: SyncedWallet, pending: PendingPayment) -> None:
    """Broadcast a signed payment, even if it was broadcast before, since mempools drop transactions.

    Raises:
        ChainError: there is no evidence that the network has the transaction.
    """
    payments = wallet.payments
    pending = payments.of(pending.txid) or pending  # reload it, since signing changed its state
    had_evidence = pending.state not in {State.ASKED, State.SIGNED}
    try:
        _submit(wallet, pending, had_evidence)
    except (ChainFault, ChainError) as fault:
        wallet.sync()
        if wallet.book.state(pending.txid) is not OnChain.WAITING:
            return
        if not had_evidence:
            raise _failed_broadcast(wallet, pending, fault) from None
        if isinstance(fault, NotTaken | NoEvidence):  # the earlier evidence no longer holds
            raise _uncertain(
                pending, "was sent earlier, but may no longer be on the network", fault
            ) from None
        wallet.progress(RebroadcastFailed(str(fault)))
        return
    if had_evidence:
        return
    payments.move(pending.number, State.SENT)
    replaced = payments.of(pending.replaces) if pending.replaces else None
    if replaced is not None:
        payments.move(replaced.number, State.REPLACED)
    wallet.progress(Broadcast(pending.txid[::-1].hex()))


def _is_first_attempt(pending: PendingPayment) -> bool:
    return pending.state is State.ASKED or (pending.state, pending.why) == (State.SIGNED, NEVER_SENT)


def _submit(wallet: SyncedWallet, pending: PendingPayment, had_evidence: bool) -> None:
    raw, source = wallet.book.raw(pending.txid), wallet.online()
    assert raw is not None  # stored when it was signed
    if not had_evidence:
        _check_invoices(wallet, raw)
    if _is_first_attempt(pending):
        # Store first: from here on the transaction may be on the network, even if this process dies.
        wallet.payments.move(pending.number, State.SIGNED)
    try:
        source.send(raw)
    except ChainFault as fault:
        if _is_first_attempt(pending) and not isinstance(
            fault, NotTaken | NoEvidence
        ):  # no backend received it
            wallet.payments.move(pending.number, State.SIGNED, NEVER_SENT)
        raise


def _check_invoices(wallet: SyncedWallet, raw: bytes) -> None:
    """Raise NotTaken if the transaction `raw` would pay a swap provider for a Lightning invoice that has
    expired.

    The provider cannot pay an expired invoice, so the coins would be locked until the swap times out.
    """
    funded = [offer for script, _ in ChainTx.read(raw).pays for offer in wallet.swaps.at(script)]
    if any(offer.swap.invoice.expires_s <= time.time() for offer in funded):
        raise NotTaken("the invoice has expired since the payment was signed, so it was not broadcast")


def _failed_broadcast(wallet: SyncedWallet, pending: PendingPayment, fault: Exception) -> ChainError:
    """Return the error to show when a payment could not be broadcast.

    If the chain backend rejected the very first attempt, also mark the payment as failed, so that the user can
    retry. A backend that lied and relayed the transaction cannot cause a double payment, because the retry
    spends one of the same coins.
    """
    if isinstance(fault, NoEvidence) or not _is_first_attempt(pending):
        return _uncertain(pending, "is signed, but may not have reached the network", fault)
    if not isinstance(fault, NotTaken):
        return ChainError(
            f"the payment is signed, but sending it failed: {fault}; run the same command again to retry",
            code="not-broadcast",
        )
    wallet.book.drop(pending.txid)
    wallet.payments.move(pending.number, State.FAILED, str(fault))
    outcome = "the original payment is unchanged" if pending.replaces else "nothing was paid"
    return ChainError(f"{fault}; {outcome}", code="transaction-rejected")


def _uncertain(pending: PendingPayment, status: str, fault: Exception) -> ChainError:
    return ChainError(
        f"{pending.txid[::-1].hex()} {status}: {fault}. It can still be mined, so do not pay another way: "
        "run the same command again, raise the fee with `assent bump`, or cancel it with `assent cancel`",
        code="broadcast-uncertain",
    )
