"""Progress events of a Lightning payment."""

from __future__ import annotations

from assent.events import Event

__all__ = ["ProviderReported", "ReceiptAwaited"]


class ReceiptAwaited(Event, frozen=True):
    """The swap's funding transaction is unconfirmed, and the provider pays the invoice only once it confirms."""

    swap_id: str

    def describe(self) -> str:
        """Return who must act, and how to check on the swap."""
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
        """Return the status and the next step."""
        return f"swap {self.swap_id}: {'; '.join(filter(None, (self.status, self.next_step)))}"
