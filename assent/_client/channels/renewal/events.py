"""What the renewal of a channel reports."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from policy.profile.wording import sats

__all__ = ["ForwardingMoved", "InvoicesRerouted", "OverlapUncovered", "RenewalPlanned", "RenewalWaits"]


class RenewalPlanned(Event, frozen=True, kw_only=True):
    """The summary. `new_sats` is what the successor can receive, and `others_sats` what all further channels can."""

    channel: str
    peer: str
    amount_sats: int
    we_fund: bool
    ours_sats: int
    old_sats: int
    new_sats: int
    others_sats: int
    now_sats: int
    is_open: bool
    opened: str
    """The short id of the successor, if that is already open."""
    is_forward_listed: bool = False
    has_balance: bool = True
    """False if the successor has no balance of ours, or will start without one."""

    def describe(self) -> str:
        """Return what can be received afterwards, and then the steps."""
        lines = [
            f"afterwards the wallet can receive about {sats(self.others_sats + self.new_sats)}; now it can receive "
            f"{sats(self.now_sats)}"
        ]
        if self.we_fund and self.new_sats < self.old_sats:
            lines.append(
                "  a channel that you fund receives only what it has paid; `--funder peer` avoids that"
            )
        if not self.we_fund and self.ours_sats:
            lines.append("  a channel that the peer funds pays only what it has received")
        returns = f", and {sats(self.ours_sats)} less fees returns to the wallet" if self.ours_sats else ""
        end = (
            f"once that works, the old one closes{returns}"
            if self.is_open
            else "the old one is no longer open"
        )
        start = f"{'you fund' if self.we_fund else 'the peer funds'} a successor of {sats(self.amount_sats)}"
        if self.opened:
            start = f"its successor {self.opened} of {sats(self.amount_sats)} is already open"
        lines.append(f"replace channel {self.channel} with {self.peer}\n  {start}\n  {end}")
        if self.is_forward_listed:
            lines.append(
                "  channels.forward lists the old one, so it stays open until the policies also list the successor; "
                "that waits for their cooldown, and payees then need a new route hint"
            )
        if self.is_forward_listed and not self.has_balance:
            lines.append(
                "  warning: the successor has no balance of ours, so nothing is forwarded to this peer until it has "
                "paid through the successor; `--funder us` avoids that in a new renewal"
            )
        return "\n".join(lines)


class ForwardingMoved(Event, frozen=True):
    """A channel that forwards is about to close, and its `successor` forwards."""

    level: ClassVar[Level] = Level.WARNING
    successor: str

    def describe(self) -> str:
        """Return what the payees need."""
        return (
            "warning: route hints that name the old channel stop working now; give the payee the one from "
            f"`assent channel hint {self.successor}`, and new ones to payees whose payments came in through it"
        )


class OverlapUncovered(Event, frozen=True):
    """The reserve does not cover being paid in both a channel and its successor."""

    level: ClassVar[Level] = Level.WARNING
    missing_sats: int
    wallet: str

    def describe(self) -> str:
        """Return the shortfall, and when it matters."""
        return (
            f"warning: the reserve lacks {sats(self.missing_sats)} for both channels, so they may receive less until "
            "the old one has closed; to avoid that, or if the members decline the successor, send that amount to "
            f"`assent receive --wallet {self.wallet}`"
        )


class InvoicesRerouted(Event, frozen=True):
    """Open invoices name the channel that closes, but others can receive their amounts, or it has no room for them."""

    level: ClassVar[Level] = Level.WARNING
    invoices: str

    def describe(self) -> str:
        """Return which, and what helps."""
        return (
            f"warning: {self.invoices} can now be paid only through other channels; give a payer who finds no route "
            "a new invoice"
        )


class RenewalWaits(Event, frozen=True):
    """Why the old channel is not closed yet."""

    reason: str

    def describe(self) -> str:
        """Return the reason."""
        return f"waiting: {self.reason}"
