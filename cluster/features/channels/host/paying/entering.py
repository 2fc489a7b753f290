"""Puts the `pay` and `ended` steps of payments into the next entry of the log."""

from __future__ import annotations

from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.paying.arrivals import SPARE_ENTRIES
from cluster.features.channels.host.paying.ledger import Ledger
from cluster.features.channels.host.paying.pending import Pending
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.host.updating.htlcs import Usable
from cluster.features.channels.protocol.clients.payments import Progress
from lightning.log.queries import end_of, free_slots
from lightning.log.steps import Pay, Preimage
from lightning.log.tags import Tag


def enter_payments(ledger: Ledger, entry: NextEntry) -> None:
    """Enter the verdicts that have come, and keep the place of each payment that may not get them in time."""
    held = {paying.payment.id: paying for paying in entry.state.payments}
    approved = [
        Pay(pending.payment, pending.verdicts)
        for pending in ledger.open.values()
        if pending.verdicts and not pending.stop and not (pending.id in held and held[pending.id].is_approved)
    ]
    for step, refusal in entry.add_each(approved):
        if refusal.tag != Trouble.ENTRY_FULL:
            ledger.stop(ledger.open[step.payment.id], shown(refusal))
    entered, height = {paying.payment.id for paying in entry.state.payments}, entry.state.height
    places = [Pay(p.payment) for p in ledger.open.values() if p.id not in entered and _needs_place(p, height)]
    for step, refusal in entry.add_each(places):
        if refusal.tag in {Tag.ONCE, Tag.LOG_VERDICTS}:  # the host's records are older than the log
            ledger.drop(ledger.open[step.payment.id])


def can_wait(ledger: Ledger, entry: NextEntry, usable: Usable) -> bool:
    """Return True if no payment is worth an entry now: HTLCs are under way, and no further one could be added."""
    if entry.steps or not any(held.parts for held in entry.state.payments):
        return False
    entered = {held.payment.id for held in entry.state.payments}
    waiting = [pending for pending in ledger.open.values() if pending.id not in entered]
    if not waiting and all(held.is_approved for held in entry.state.payments):
        return True
    return not any(_is_due(p, entry.state.height) for p in waiting) and not any(map(free_slots, usable()))


def end_payments(ledger: Ledger, entry: NextEntry) -> None:
    """End each payment without open HTLCs that is paid or stopped, or of which the host has no record."""
    idle = [(held, ledger.of(held.payment)) for held in entry.state.payments if not held.parts]
    # A peer can reveal the preimage and then fail the HTLC. The invoice is paid all the same.
    known = {p.preimage for held, p in idle if p and p.preimage and held.is_approved and not held.preimage}
    lacking = {
        step.preimage for step, _ in entry.add_each([Preimage(preimage) for preimage in sorted(known)])
    }
    ending = {
        held.payment.id
        for held, p in idle
        if p is None
        or ((p.stop or p.preimage or held.preimage or held.sent_msat) and p.preimage not in lacking)
    }
    entry.add_each([end_of(held) for held in entry.state.payments if held.payment.id in ending])


def _needs_place(pending: Pending, height: int) -> bool:
    return _is_due(pending, height) or pending.progress is not Progress.JUDGING


def _is_due(pending: Pending, height: int) -> bool:
    return pending.payment.last_height - height < SPARE_ENTRIES or pending.stop is not None
