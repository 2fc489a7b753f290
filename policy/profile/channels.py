"""A profile's `channels:` section: which Lightning channels this node agrees to, and who may open and close them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from policy.profile.routing import ForwardRule, LoopOutRule
from policy.profile.values import Plain
from policy.profile.wording import duration, rate, sats, share
from taproot import Network

PEER_DELAY, OUR_DELAY = 1_008, 2_016
"""The fewest blocks that the peer waits after its forced close, and the most that we do. A profile may only tighten."""

COMMITMENT_RATE, MAINNET_COMMITMENT_RATE = 10_000, 50_000
"""The highest rate that lnd and Eclair usually give a commitment, and one that allows for full mempools.

A peer that funds follows its mempool's minimum fee above the first, and never withdraws an update that we refuse.
"""

BOOK_BITS = 18

Names = frozenset[str] | None
"""Roster names of clients. None stands for every client."""


@dataclass(frozen=True, slots=True)
class Accept:
    """The channels that peers may open to us: `count` in `window_ms`. `peers` has node ids, or is None for anyone."""

    peers: frozenset[bytes] | None
    min_sats: int
    count: int
    window_ms: int

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        peers = None if self.peers is None else tuple(sorted(self.peers))
        return (peers, self.min_sats, self.count, self.window_ms)

    def __str__(self) -> str:
        who = "anyone" if self.peers is None else ", ".join(f"node:{key.hex()}" for key in sorted(self.peers))
        return f"{who}, from {sats(self.min_sats)}, {self.count:_} in {duration(self.window_ms)}"


@dataclass(frozen=True, slots=True)
class PaymentLimits:
    """Routing may cost `fee_sats` plus `fee_share` basis points of the amount, and lock the money for `blocks`."""

    fee_sats: int = 10
    fee_share: int = 300
    blocks: int = 2_016

    def most_fee_msat(self, msat: int) -> int:
        """Return the highest fee cap for a payment of `msat`."""
        return 1_000 * self.fee_sats + msat * self.fee_share // 10_000

    def __str__(self) -> str:
        return f"fees of {sats(self.fee_sats)} plus {share(self.fee_share)}, for {self.blocks:_} blocks"


@dataclass(frozen=True, slots=True)
class ChannelRule:
    """The limits on channels. `dealers` has each dealer's roster name and cap. Fee rates are in sat per 1,000 vB."""

    dealers: tuple[tuple[str, int], ...]
    max_sats: int
    funding_sats: int
    funding_window_ms: int
    accept: Accept | None = None
    peer_delay: int = PEER_DELAY
    our_delay: int = OUR_DELAY
    reserve_sats: int = 200_000
    commitment_rate: int = COMMITMENT_RATE
    exit_rate: int = 25_000
    close_fee_sats: int = 20_000
    opened_by: Names = None
    closed_by: Names = None
    payments: PaymentLimits = PaymentLimits()
    total_sats: int | None = None
    line: int = field(default=0, compare=False)
    book_bits: int = BOOK_BITS
    forward: ForwardRule | None = None
    loop_out: LoopOutRule | None = None

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest. Later keys enter it only if they are set."""
        limits = self.payments
        return (
            "channels",
            self.dealers,
            (self.max_sats, self.funding_sats, self.funding_window_ms),
            None if self.accept is None else self.accept.plain(),
            (self.peer_delay, self.our_delay, self.reserve_sats),
            (self.commitment_rate, self.exit_rate, self.close_fee_sats),
            tuple(
                None if names is None else tuple(sorted(names)) for names in (self.opened_by, self.closed_by)
            ),
            *(() if limits == PaymentLimits() else ((limits.fee_sats, limits.fee_share, limits.blocks),)),
            *(() if self.total_sats is None else (("total", self.total_sats),)),
            *(() if self.book_bits == BOOK_BITS else (("book_bits", self.book_bits),)),
            *(rule.plain() for rule in (self.forward, self.loop_out) if rule is not None),
        )

    def words(self) -> dict[str, str]:
        """Return the value of each key of the section but `forward` and `loop_out`, as text."""
        return {
            "dealers": ", ".join(f"{name} up to {sats(cap)}" for name, cap in self.dealers),
            "max": sats(self.max_sats),
            "total": "not set" if self.total_sats is None else sats(self.total_sats),
            "funding": f"{sats(self.funding_sats)} in {duration(self.funding_window_ms)}",
            "accept": str(self.accept or "nobody"),
            "peer_delay": f"{self.peer_delay:_} blocks",
            "our_delay": f"{self.our_delay:_} blocks",
            "reserve": sats(self.reserve_sats),
            "commitment_rate": rate(self.commitment_rate),
            "exit_rate": rate(self.exit_rate),
            "close_fee": sats(self.close_fee_sats),
            "opened_by": _clients(self.opened_by),
            "closed_by": _clients(self.closed_by),
            "payments": str(self.payments),
            "book_bits": str(self.book_bits),
        }


def total_cap(rules: Iterable[ChannelRule], network: Network) -> int | None:
    """Return the most that all channels may hold, or None for no limit. On mainnet, no `total` allows nothing."""
    written = (rule.total_sats for rule in rules if rule.total_sats is not None)
    return min(written, default=0 if network is Network.MAINNET else None)


def _clients(names: Names) -> str:
    return "any client" if names is None else ", ".join(sorted(names))


def forward_rules(sections: Sequence[ChannelRule]) -> tuple[ForwardRule, ...]:
    """Return the rules that a forward must all meet. It is off, with none, unless every section has one."""
    rules = tuple(section.forward for section in sections if section.forward is not None)
    return rules if len(rules) == len(sections) else ()


def loop_out_rules(sections: Sequence[ChannelRule]) -> tuple[LoopOutRule, ...]:
    """Return the rules that a loop out must all meet. It is off, with none, unless every section has one."""
    rules = tuple(section.loop_out for section in sections if section.loop_out is not None)
    return rules if len(rules) == len(sections) else ()
