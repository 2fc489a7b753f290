"""`channels.forward` and `channels.loop_out`: what this node lets through its channels without asking anybody."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from policy.profile.values import Plain
from policy.profile.wording import duration, sats, share, utc_date

MAX_FORWARD_CHANNELS = 64


class BalanceRange(NamedTuple):
    """A channel that may forward, and the range in which forwards must leave our balance."""

    id: bytes
    min_sats: int
    max_sats: int

    def __str__(self) -> str:
        return f"{self.id.hex()} (ours {sats(self.min_sats)} to {sats(self.max_sats)})"


@dataclass(frozen=True, slots=True)
class ForwardRule:
    """Unfinished forwards may total `open_sats`. Each must earn `fee_sats` plus `fee_share` basis points."""

    channels: tuple[BalanceRange, ...]
    open_sats: int
    fee_sats: int = 1
    fee_share: int = 10
    line: int = field(default=0, compare=False)

    def range_of(self, channel: bytes) -> BalanceRange | None:
        """Return a channel's range, or None if it is not listed."""
        return next((listed for listed in self.channels if listed.id == channel), None)

    def least_fee_msat(self, outgoing_msat: int) -> int:
        """Return the fee that a forward must earn, rounded down as in BOLT 7."""
        return 1_000 * self.fee_sats + outgoing_msat * self.fee_share // 10_000

    def risk(self) -> str:
        """Say who can take how much."""
        who = "a peer that delays our timeout, by pinning or replacement cycling,"
        return f"{who} takes up to {sats(self.open_sats)} each time"

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        ranges = tuple((channel, least, most) for channel, least, most in self.channels)
        return ("forward", ranges, self.open_sats, self.fee_sats, self.fee_share)

    def words(self) -> dict[str, str]:
        """Return the value of each key, as text."""
        return {
            "channels": ", ".join(map(str, self.channels)),
            "open": sats(self.open_sats),
            "fee": sats(self.fee_sats),
            "fee_share": share(self.fee_share),
        }


@dataclass(frozen=True, slots=True)
class LoopOutRule:
    """Loop outs may owe `open_sats`. Each may cost `fee_sats` plus `fee_share` basis points, and all `fees_sats`.

    `started_by` names the clients, or is None for any. Debts from before `forgiven_ms` end at that wall time.
    """

    providers: frozenset[bytes]
    open_sats: int
    fee_sats: int
    fee_share: int
    fees_window_ms: int
    fees_sats: int
    started_by: frozenset[str] | None = None
    forgiven_ms: int = 0
    line: int = field(default=0, compare=False)

    def most_cost_msat(self, invoice_msat: int) -> int:
        """Return the most that one loop out may cost: the provider's fee, the routing cap and the mining fee."""
        return 1_000 * self.fee_sats + invoice_msat * self.fee_share // 10_000

    def risk(self) -> str:
        """Say who can take how much."""
        fees = f"{sats(self.fees_sats)} in every {duration(self.fees_window_ms)}"
        return f"a stolen client gets {sats(self.open_sats)} once, and {fees}"

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        costs = (self.fee_sats, self.fee_share, self.fees_window_ms, self.fees_sats)
        clients = None if self.started_by is None else tuple(sorted(self.started_by))
        return ("loop_out", tuple(sorted(self.providers)), self.open_sats, costs, clients, self.forgiven_ms)

    def words(self) -> dict[str, str]:
        """Return the value of each key, as text."""
        return {
            "providers": ", ".join(f"node:{key.hex()}" for key in sorted(self.providers)),
            "open": sats(self.open_sats),
            "fee": sats(self.fee_sats),
            "fee_share": share(self.fee_share),
            "fees": f"{sats(self.fees_sats)} in {duration(self.fees_window_ms)}",
            "started_by": "any client" if self.started_by is None else ", ".join(sorted(self.started_by)),
            "forgiven": f"all debts before {utc_date(self.forgiven_ms)}" if self.forgiven_ms else "no debts",
        }
