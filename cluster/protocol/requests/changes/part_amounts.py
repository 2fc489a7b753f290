"""Names and describes the amounts in one part of a policy. Only these can be changed by a proposal."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from policy.profile.setting import SETTINGS
from policy.profile.units import COUNT, RATE, SATS, SHARE, Unit

__all__ = [
    "EVIL_NODES",
    "UNLIMITED",
    "PartAmount",
    "WalletShape",
    "amounts_in",
    "unit_at",
]

UNLIMITED = "unlimited"

EVIL_NODES = "evil_nodes"
"""The row with the policy's key of this name, which sets how much of a limit over time each node signs."""

_OVER_TIME = {"sum": (SATS, "total"), "fees": (SATS, "fees"), "count": (COUNT, "payments")}
_IN_TIER = {
    "sent_up_to": (SATS, "a payment up to"),
    "sent_above": (SATS, "a payment above"),
    "total_up_to": (SATS, "a payment with its fee up to"),
    "total_above": (SATS, "a payment with its fee above"),
    "each_up_to": (SATS, "to each payee up to"),
    "each_above": (SATS, "to one payee above"),
    "balance_share_up_to": (SHARE, "a share of the balance up to"),
    "balance_share_above": (SHARE, "a share of the balance above"),
    "keeps": (SATS, "a remaining balance of at least"),
    "fee_up_to": (SATS, "a fee up to"),
    "fee_above": (SATS, "a fee above"),
    "fee_rate_up_to": (RATE, "a fee rate up to"),
    "fee_rate_above": (RATE, "a fee rate above"),
    "fee_share_up_to": (SHARE, "a fee's share of the payment up to"),
    "fee_share_above": (SHARE, "a fee's share of the payment above"),
    **{f"velocity.{key}": kind for key, kind in _OVER_TIME.items()},
}
_IN_LIMITS = {
    "amount.sent": (SATS, "a payment up to"),
    "amount.total": (SATS, "a payment with its fee up to"),
    "amount.output": (SATS, "to each payee up to"),
    "amount.share": (SHARE, "a share of the balance up to"),
    "amount.keep": (SATS, "a remaining balance of at least"),
    "fee.max": (SATS, "a fee up to"),
    "fee.min": (SATS, "a fee of at least"),
    "fee.max_rate": (RATE, "a fee rate up to"),
    "fee.min_rate": (RATE, "a fee rate of at least"),
    "fee.max_share": (SHARE, "a fee's share of the payment up to"),
    "swaps.fee": (SATS, "a swap provider's fee up to"),
    "swaps.fee_share": (SHARE, "a swap provider's share up to"),
    **{f"velocity.{key}": kind for key, kind in _OVER_TIME.items()},
}
_GROUPS = {"when": "", "limits": ", or it refuses", "unless": ", as an exception"}
_PER = {
    "recipient": " to each payee",
    "initiator": " of each client",
    "kind": " on the chain or through channels",
}
_MAY_BE_UNLIMITED = frozenset(setting.key for setting in SETTINGS if setting.unlimited)


@dataclass(frozen=True, slots=True)
class WalletShape:
    """A wallet's threshold and its number of nodes."""

    t: int
    n: int


@dataclass(frozen=True, slots=True)
class PartAmount:
    """An amount or a number of payments in a tier or in `limits`.

    Attributes:
        name: what an owner types, such as `usual`, `usual.sum` or `fee.max`.
        fraction: the numerator and denominator that turn the written value into the figure that `label` describes.
        period: for a limit over time, the words for its window.
    """

    path: str
    name: str
    label: str
    unit: Unit[int]
    may_be_unlimited: bool
    fraction: tuple[int, int] = (1, 1)
    period: str = ""

    def figure(self, written: int | None) -> int | None:
        """Return the figure that screens give for a value in the policy. None means unlimited."""
        return None if written is None else written * self.fraction[0] // self.fraction[1]

    def written(self, figure: int | None) -> int | None:
        """Return the least value in the policy that gives this figure."""
        return None if figure is None else -(-figure * self.fraction[1] // self.fraction[0])

    def show(self, written: int | None) -> str:
        """Format the figure for a value in the policy."""
        figure = self.figure(written)
        if figure is None:
            return UNLIMITED
        if self.unit is not SATS:
            return self.unit.show(figure).replace("_", ",").replace("sat/", " sat/")
        if figure < 10_000_000:
            return f"{figure:,} sat"
        return f"{figure // 10**8:,}.{figure % 10**8:08d}".rstrip("0").rstrip(".") + " BTC"


def unit_at(tier: str, path: str) -> Unit[int] | None:
    """Return the unit of the amount at `path` in a tier, or with "" in `limits`. Return None for any other value."""
    kind = _kind(tier, path)
    return None if kind is None else kind[0]


def amounts_in(tier: str, values: Mapping[str, str], shape: WalletShape | None) -> Iterator[PartAmount]:
    """Yield the amounts among a part's values by path. With `shape`, a limit over time is one node's part of it."""
    for path in values:
        if (kind := _kind(tier, path)) is None:
            continue
        unit, words = kind
        fraction = None
        period = ""
        if "velocity" in path:
            rule = path.rpartition(".")[0]
            per = values.get(f"{rule}.per", "")
            # Payments through channels have a part of their own, so no one figure is true of both kinds.
            fraction = None if shape is None or per == "kind" else _node_fraction(values, shape)
            whose = "for all devices together" if fraction is None else "on each device"
            period = _period(values.get(f"{rule}.window", ""))
            words = f"{words}{_PER.get(per, '')} {period}, {whose}"
        label = f"{tier}{_GROUPS[path.partition('.')[0]]}: {words}" if tier else f"every tier: {words}"
        may_be_unlimited = not tier and f"limits.{path}" in _MAY_BE_UNLIMITED
        yield PartAmount(
            path, _name(tier, path, values), label, unit, may_be_unlimited, fraction or (1, 1), period
        )


def _kind(tier: str, path: str) -> tuple[Unit[int], str] | None:
    if not tier:
        return _IN_LIMITS.get(re.sub(r"^velocity\[\d+\]", "velocity", path))
    group, _, key = path.partition(".")
    return _IN_TIER.get(key) if group in _GROUPS else None


def _name(tier: str, path: str, values: Mapping[str, str]) -> str:
    if not tier:
        return re.sub(r"\[(\d+)\]", lambda index: str(int(index[1]) + 1), path)
    group, _, key = path.partition(".")
    is_plain = group == "when" or (group == "limits" and f"when.{key}" not in values)
    words = [tier] if is_plain else [tier, group]
    if key != "sent_up_to":
        words.append(key.removeprefix("velocity.").removesuffix("_up_to"))
    return ".".join(words)


def _period(window: str) -> str:
    if window == "lifetime":
        return "in the wallet's lifetime"
    return f"in a calendar {window}" if window.isalpha() else f"in {window}"


def _node_fraction(values: Mapping[str, str], shape: WalletShape) -> tuple[int, int]:
    """Return (t-f, n-f), as `policy.judging.velocity.node_part` applies it to a policy."""
    written = values.get(EVIL_NODES, "")
    assumed = int(written) if written.isdigit() else int(shape.n >= 3)
    evil = min(assumed, shape.t - 1)
    return shape.t - evil, shape.n - evil
