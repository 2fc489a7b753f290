"""A signed payment goes to the network; that needs no key."""

from __future__ import annotations

import time

from chain.source import ChainFault, NoEvidence, NotTaken, Seen
from cluster.cli.money.purse import Purse
from cluster.errors import ChainError, one_line
from cluster.holdings.payments import ASKED_FOR_S, Begun, State
from cluster.holdings.states import OnChain

__all__ = ["send", "send_signed"]


def send_signed(found: Purse) -> None:
    """Send what an interrupted command left signed within the day; an older one may have been paid otherwise."""
    for begun in found.payments.unfinished():
        is_recent = begun.made_s > time.time() - ASKED_FOR_S
        if is_recent and found.source is not None and found.book.state(begun.txid) is OnChain.WAITING:
            try:
                send(found, begun)
            except ChainError as error:
                txid = begun.txid[::-1].hex()
                found.call.output.talk(str(error) if str(error).startswith(txid) else f"{txid}: {error}")


def send(found: Purse, begun: Begun) -> None:
    """Broadcast a payment, also one that was broadcast before: nodes forget. ChainError without evidence."""
    raw, talk = found.book.raw(begun.txid), found.call.output.talk
    assert raw is not None  # it was written down when it was signed
    is_first = begun.state in {State.ASKED, State.SIGNED}
    try:
        source = found.online()
        if is_first:
            _check_invoices(found, raw)
        source.send(raw)
    except (ChainFault, ChainError) as fault:
        found.follow()
        if found.book.state(begun.txid) is not OnChain.WAITING:
            return
        if is_first:
            raise _unsent(found, begun, fault) from None
        if isinstance(fault, NotTaken | NoEvidence):  # the earlier evidence no longer holds
            raise _in_doubt(begun, "was sent before, but may no longer be on the network", fault) from None
        talk(f"  sent before, and not again: {one_line(str(fault))}")
        return
    if not is_first:
        return
    found.payments.move(begun.number, State.SENT)
    replaced = found.payments.of(begun.replaces) if begun.replaces else None
    if replaced is not None:
        found.payments.move(replaced.number, State.REPLACED)
    talk(f"broadcast: {begun.txid[::-1].hex()}")


def _in_doubt(begun: Begun, status: str, fault: Exception) -> ChainError:
    return ChainError(
        f"{begun.txid[::-1].hex()} {status}: {fault}. It can still be mined, so do not pay another way: "
        "repeat this command, raise the fee with `assent bump`, or take it back with `assent cancel`"
    )


def _check_invoices(found: Purse, raw: bytes) -> None:
    """NotTaken for a lockup that comes too late: its coins would only wait for their refund."""
    locked = [one for script, _ in Seen.read(raw).pays for one in found.swaps.at(script)]
    if any(one.swap.invoice.expires_s <= time.time() for one in locked):
        raise NotTaken("its invoice has expired since it was signed, so it is not sent")


def _unsent(found: Purse, begun: Begun, fault: Exception) -> ChainError:
    """Why it was not sent; after a refusal it is given up, and the next try shares a coin with it."""
    if isinstance(fault, NoEvidence):
        return _in_doubt(begun, "is signed, but may not have reached the network", fault)
    if not isinstance(fault, NotTaken):
        return ChainError(f"signed, and not sent: {fault}; the same command sends it")
    found.book.drop(begun.txid)
    found.payments.move(begun.number, State.FAILED, str(fault))
    stands = "what it was to replace stands" if begun.replaces else "nothing was paid"
    return ChainError(f"{fault}; {stands}")
