"""Progress events of a Lightning payment."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from cluster.errors import one_line

__all__ = ["InvoiceEndsSoon", "ProviderReported", "ReceiptAwaited", "RefundDeferred", "RefundRequested"]


class InvoiceEndsSoon(Event, frozen=True):
    """An invoice expires before the blocks that its fee was meant for. `within` is the new target of an estimate."""

    level: ClassVar[Level] = Level.WARNING
    minutes: int
    within: int | None

    def describe(self) -> str:
        """Return a warning that the coins may stay locked until the swap's timeout."""
        blocks = "the next block" if self.within == 1 else f"{self.within} blocks"
        fee = "" if self.within is None else f", so the fee is estimated for {blocks}"
        return (
            f"the invoice expires in {self.minutes} minutes{fee}; if no block confirms the lockup in time, "
            "the coins stay locked until the swap's timeout, so prefer an invoice that is valid for a few hours"
        )


class RefundRequested(Event, frozen=True):
    """A swap has timed out, and a payment that refunds it was started."""

    swap_id: str
    payment: str

    def describe(self) -> str:
        """Return a line with the ids of the swap and of the payment."""
        return f"swap {self.swap_id} has timed out; payment {self.payment} takes its coins back"


class RefundDeferred(Event, frozen=True):
    """A swap has timed out, but its refund cannot be requested unattended now."""

    level: ClassVar[Level] = Level.WARNING
    swap_id: str
    reason: str

    def describe(self) -> str:
        """Return a warning with the reason, and the command that requests the refund."""
        return (
            f"swap {self.swap_id} has timed out, but its refund waits for the next block: {one_line(self.reason)}; "
            f"`assent swap refund {self.swap_id} --fee RATE` requests it now"
        )


class ReceiptAwaited(Event, frozen=True):
    """Event: a Lightning payment is waiting for its on-chain transaction to confirm.

    The swap provider pays the Lightning invoice only after that confirmation.
    """

    swap_id: str

    def describe(self) -> str:
        """Return a message that the provider pays after confirmation, with the command that shows the swap."""
        return (
            "waiting for the provider, which pays the invoice once the transaction is confirmed; "
            f"`assent swap show {self.swap_id}` shows the status"
        )


class ProviderReported(Event, frozen=True):
    """The status that a provider reports for a swap (unverified) has changed.

    If the provider reports a failure, `next_step` says how to get a refund.
    """

    swap_id: str
    status: str
    next_step: str = ""

    def describe(self) -> str:
        """Return a line with the swap's id, its reported status, and any refund advice."""
        return f"swap {self.swap_id}: {'; '.join(filter(None, (self.status, self.next_step)))}"
