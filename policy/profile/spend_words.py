"""Text that describes a spend, with warnings about timelocks, replaced spends and unusual fees."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from policy.profile.lock_words import UNKNOWN, Present, blocks_ahead, height_line
from policy.profile.wording import fee_words, msats, place, remaining, sats, shown_in_ascii
from taproot import Locks, Network, Spend
from taproot.spend import Invoice, Swap, Unproven

HIGH_RATE, LOW_RATE = 500_000, 100
"""The fee rates in msat/vB above which a fee is unusually high, and below which it is not relayed."""

HIGH_SHARE, HIGH_FEE_SATS = 10, 10_000
"""A fee is unusually high if it exceeds both this percentage of the amount sent and this many sats."""


@dataclass(frozen=True, slots=True)
class Earlier:
    """An earlier spend of the same coins. `txid` is in display byte order, or "" if unknown."""

    leaving_sats: int
    fee_sats: int
    txid: str = ""

    @classmethod
    def of(cls, spend: Spend) -> Earlier:
        """Summarise a spend that is about to be replaced."""
        return cls(spend.sent_sats + spend.fee_sats, spend.fee_sats, spend.txid_hex)

    def __str__(self) -> str:
        called = f" {self.txid}" if self.txid else ""
        return (
            f"REPLACES the earlier spend{called} (of {sats(self.leaving_sats)} in all, "
            f"{sats(self.fee_sats)} of that as the fee): only one of the two can be mined"
        )


def describe(spend: Spend, earlier: Sequence[Earlier] = (), present: Present = UNKNOWN) -> tuple[str, ...]:
    """Return lines that describe a spend: payments, change, fee, total, and any warnings."""
    if (claim := spend.proof) is not None:
        count = "1 address" if len(claim.paths) == 1 else f"{len(claim.paths)} addresses"
        heading = f"sign this text with {count} of the wallet ({spend.network.value}); no coin moves:"
        return heading, *(f"  | {line}" for line in claim.text.split("\n"))
    if (payment := spend.channel_payment) is not None:
        invoice = payment.invoice
        return (
            f"pay {msats(invoice.amount_msat)} to {place(spend.outputs[0])}",
            "  a Lightning invoice, paid through this wallet's channels",
            *(
                ["  the invoice has no amount; the requester chose this one"]
                if invoice.is_amount_chosen
                else []
            ),
            *_payee_lines(invoice),
            *(
                [f"  a loop out; NOT PROVEN: that {sats(payment.loop.owed_sats)} comes back on chain"]
                if payment.loop
                else []
            ),
            *([f"  its words (unverified): “{shown_in_ascii(invoice.words)}”"] if invoice.words else []),
            f"routing fee: at most {msats(payment.max_fee_msat)}",
            f"leaves the wallet at most: {msats(invoice.amount_msat + payment.max_fee_msat)} ({spend.network.value})",
            *Unusual.of(spend).lines(),
        )
    lines = [refund_line(coin.amount_sats, coin.refund) for coin in spend.inputs if coin.refund is not None]
    for output in spend.outputs_to_others:
        lines.append(f"pay {sats(output.amount_sats)} to {place(output)}")
        lines += swap_lines(output.amount_sats, output.swap, output.unproven)
    lines += total_lines(spend)
    if not lines:
        lines = ["pay nobody: all outputs are this wallet's own"]
    lines.append(f"back to this wallet: {sats(spend.change_sats)}")
    lines.append(f"fee: {fee_words(spend)}")
    lines.append(
        f"leaves the wallet in all: {sats(spend.sent_sats + spend.fee_sats)} ({spend.network.value})"
    )
    if spend.leaf is not None:
        signers = (
            f"{spend.leaf.needed} of its {spend.leaf.keys} keys" if spend.leaf.keys > 1 else "its one key"
        )
        lines.append(f"by the recovery leaf {spend.leaf.name} (signed by {signers}), not the ordinary way")
    unusual = Unusual.of(spend, earlier, present)
    return (*lines, *unusual.notes(), *unusual.lines())


def _payee_lines(invoice: Invoice) -> Iterator[str]:
    if invoice.offer_id:
        yield f"  proven: it belongs to this offer, and is signed by the offer's key {invoice.payee.hex()}"
        yield "  not proven: who made the offer, or what is bought"
    elif invoice.is_blinded:
        yield "  its paths are blinded, so this key may be made for one invoice, and names nobody"
    if invoice.issuer:
        yield f"  its issuer (unverified): “{shown_in_ascii(invoice.issuer)}”"


def total_lines(spend: Spend) -> list[str]:
    """Return a line with the sum and the number of a spend's payees, if it has several."""
    count = len(spend.outputs_to_others)
    return [f"total: {sats(spend.sent_sats)} to {count:,} payees"] if count > 1 else []


def swap_lines(locked_sats: int, swap: Swap | None, unproven: Unproven | None) -> list[str]:
    """Return the detail lines for an output that is a swap or claims to be one."""
    if swap is None:
        return [f"  NOT PROVEN to pay an invoice: {shown_in_ascii(unproven.text, 200)}"] if unproven else []
    invoice = swap.invoice
    return [
        f"  a Lightning invoice of {sats(invoice.amount_sats)}; "
        f"the provider keeps {sats(locked_sats - invoice.amount_sats)}",
        *([f"  its words (unverified): “{shown_in_ascii(invoice.words)}”"] if invoice.words else []),
        f"  if it is not paid, the coins can come back from block {swap.timeout:_} on",
    ]


def refund_line(locked_sats: int, swap: Swap) -> str:
    """Return the line that describes a refunded swap input."""
    return f"take back {sats(locked_sats)} that were locked for an invoice of node:{swap.invoice.payee.hex()}"


def odd_fee(fee_sats: int, sent_sats: int, vsize: int) -> str:
    """Return "high" or "low" if the fee is unusual, else "". A payment through channels has a `vsize` of 0."""
    is_large_part = fee_sats > HIGH_FEE_SATS and 0 < sent_sats * HIGH_SHARE < fee_sats * 100
    if is_large_part or 0 < HIGH_RATE * vsize < fee_sats * 1_000:
        return "high"
    return "low" if fee_sats * 1_000 < LOW_RATE * vsize else ""


@dataclass(frozen=True, slots=True)
class Unusual:
    """The things to warn an approver about: a spend's timelocks, a "high" or "low" fee, and the spends it replaces."""

    network: Network
    locks: Locks
    fee: str = ""
    replaces: Sequence[Earlier] = ()
    present: Present = UNKNOWN

    @classmethod
    def of(cls, spend: Spend, replaces: Sequence[Earlier] = (), present: Present = UNKNOWN) -> Unusual:
        """Collect the unusual properties of `spend`, which replaces the spends in `replaces`."""
        fee = odd_fee(spend.fee_sats, spend.sent_sats, spend.signed_vsize)
        locks = Locks.of(spend.version, spend.locktime, [coin.sequence for coin in spend.inputs])
        return cls(spend.network, locks, fee, replaces, present)

    @property
    def _blocks_ahead(self) -> int | None:
        return blocks_ahead(self.locks.height, self.network, self.present) if self.locks.height else 0

    def notes(self) -> tuple[str, ...]:
        """Return a line for a lock until a block that has been reached, which needs no warning."""
        is_reached = self.locks.height and self._blocks_ahead == 0
        return (height_line(self.locks.height, self.network, 0),) if is_reached else ()

    def lines(self) -> tuple[str, ...]:
        """Return one warning per line, or nothing for an ordinary spend."""
        fee = {
            "high": "the fee is FAR ABOVE the ordinary: look at it twice",
            "low": "the fee is BELOW what the network passes on: it may never be mined",
        }
        until = [f"locked until {lock}: it cannot be mined before" for lock in self._until()]
        if self._blocks_ahead != 0:
            until.insert(0, height_line(self.locks.height, self.network, self._blocks_ahead))
        return (*([fee[self.fee]] if self.fee else ()), *until, *map(str, self.replaces))

    def _until(self) -> Iterator[str]:
        locks, now_ms = self.locks, self.present.wall_ms
        if (left_ms := 1_000 * locks.time_s - (now_ms or 0)) > 0:
            distance = f", {remaining(left_ms)} from now" if now_ms else ""
            yield f"{datetime.fromtimestamp(locks.time_s, UTC):%Y-%m-%d %H:%M} UTC{distance}"
        if locks.coin_blocks:
            yield f"each of its coins is {locks.coin_blocks:_} blocks old ({remaining(600_000 * locks.coin_blocks)})"
        if locks.coin_s:
            yield f"each of its coins is old enough ({remaining(1_000 * locks.coin_s)})"

    def facts(self) -> dict[str, object]:
        """Return the warnings (timelocks, unusual fee, replaced spends) as a dict for JSON output."""
        locked = {
            "height": self.locks.height or None,
            "until_ms": 1_000 * self.locks.time_s or None,
            "coin_blocks": self.locks.coin_blocks or None,
            "coin_s": self.locks.coin_s or None,
        }
        return {
            "locked": locked if any(locked.values()) else None,
            **({"lock_blocks_ahead": self._blocks_ahead} if self.locks.height else {}),
            "unusual_fee": self.fee or None,
            "replaces": [
                {
                    "txid": earlier.txid or None,
                    "leaving_sats": earlier.leaving_sats,
                    "fee_sats": earlier.fee_sats,
                }
                for earlier in self.replaces
            ],
        }
