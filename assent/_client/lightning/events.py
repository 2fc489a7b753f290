"""Progress events of a Lightning payment."""

from __future__ import annotations

from assent.events import Event

__all__ = ["ProviderReported", "ReceiptAwaited"]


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
