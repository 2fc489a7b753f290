"""A signed payment goes to the network; that needs no key."""

from __future__ import annotations

import time

from assent._client.events import Broadcast, BroadcastFailed, RebroadcastFailed
from assent._client.state import SyncedWallet
from chain.source import ChainFault, NoEvidence, NotTaken, Seen
from cluster.errors import ChainError
from cluster.walletdb.payments import ASKED_FOR_S, NEVER_SENT, PendingPayment, State
from cluster.walletdb.states import OnChain

__all__ = ["send", "send_signed"]


def send_signed(found: SyncedWallet) -> None:
    """Send what an interrupted command left signed within the day; an older one may have been paid otherwise."""
    for begun in found.payments.unfinished():
        is_recent = begun.made_s > time.time() - ASKED_FOR_S
        if is_recent and found.source is not None and found.book.state(begun.txid) is OnChain.WAITING:
            try:
                send(found, begun)
            except ChainError as error:
                found.progress(BroadcastFailed(begun.txid[::-1].hex(), str(error)))


def send(found: SyncedWallet, begun: PendingPayment) -> None:
    """Broadcast a payment, also one that was broadcast before: nodes forget. ChainError without evidence."""
    payments = found.payments
    begun = payments.of(begun.txid) or begun  # as it stands now that it is signed
    had_evidence = begun.state not in {State.ASKED, State.SIGNED}
    try:
        _hand_over(found, begun, had_evidence)
    except (ChainFault, ChainError) as fault:
        found.follow()
        if found.book.state(begun.txid) is not OnChain.WAITING:
            return
        if not had_evidence:
            raise _unsent(found, begun, fault) from None
        if isinstance(fault, NotTaken | NoEvidence):  # the earlier evidence no longer holds
            raise _in_doubt(begun, "was sent before, but may no longer be on the network", fault) from None
        found.progress(RebroadcastFailed(str(fault)))
        return
    if had_evidence:
        return
    payments.move(begun.number, State.SENT)
    replaced = payments.of(begun.replaces) if begun.replaces else None
    if replaced is not None:
        payments.move(replaced.number, State.REPLACED)
    found.progress(Broadcast(begun.txid[::-1].hex()))


def _is_new(begun: PendingPayment) -> bool:
    return begun.state is State.ASKED or (begun.state, begun.why) == (State.SIGNED, NEVER_SENT)


def _hand_over(found: SyncedWallet, begun: PendingPayment, had_evidence: bool) -> None:
    raw, source = found.book.raw(begun.txid), found.online()
    assert raw is not None  # it was written down when it was signed
    if not had_evidence:
        _check_invoices(found, raw)
    if _is_new(
        begun
    ):  # stored first: from here on it may be on the network, whatever becomes of this command
        found.payments.move(begun.number, State.SIGNED)
    try:
        source.send(raw)
    except ChainFault as fault:
        if _is_new(begun) and not isinstance(fault, NotTaken | NoEvidence):  # no backend got it
            found.payments.move(begun.number, State.SIGNED, NEVER_SENT)
        raise


def _check_invoices(found: SyncedWallet, raw: bytes) -> None:
    """NotTaken for a lockup that comes too late: its coins would only wait for their refund."""
    locked = [one for script, _ in Seen.read(raw).pays for one in found.swaps.at(script)]
    if any(one.swap.invoice.expires_s <= time.time() for one in locked):
        raise NotTaken("its invoice has expired since it was signed, so it is not sent")


def _unsent(found: SyncedWallet, begun: PendingPayment, fault: Exception) -> ChainError:
    """Explain a failed broadcast. Only a rejection at the first try ends the payment; its next try shares a coin."""
    if isinstance(fault, NoEvidence) or not _is_new(begun):
        return _in_doubt(begun, "is signed, but may not have reached the network", fault)
    if not isinstance(fault, NotTaken):
        return ChainError(f"signed, and not sent: {fault}; the same command sends it")
    found.book.drop(begun.txid)
    found.payments.move(begun.number, State.FAILED, str(fault))
    stands = "what it was to replace stands" if begun.replaces else "nothing was paid"
    return ChainError(f"{fault}; {stands}")


def _in_doubt(begun: PendingPayment, status: str, fault: Exception) -> ChainError:
    return ChainError(
        f"{begun.txid[::-1].hex()} {status}: {fault}. It can still be mined, so do not pay another way: "
        "repeat the command, raise the fee with `assent bump --fee RATE`, or take it back with `assent cancel`"
    )
