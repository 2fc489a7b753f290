"""Defines a profile's single-valued settings: key, unit, default, and whether lower or higher values are stricter."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import cast

from policy.profile.units import COUNT, RATE, SATS, SHARE, VSIZE, Unit


class Stricter(Enum):
    """Which values of a setting are stricter: lower ones (as for a maximum fee) or higher ones (as for a minimum)."""

    LOWER = "lower"
    HIGHER = "higher"


@dataclass(frozen=True, slots=True)
class Setting[T]:
    """The definition of one single-valued profile setting, such as `limits.fee.max`.

    A `default` of None means no limit. If `required`, the profile must set a value. If `tighten_only`, the
    value may not be looser than `loosest` (or than `default`, if `loosest` is None). If `unlimited`, the
    profile may write the keyword `unlimited` as the value.
    """

    key: str
    unit: Unit[T]
    default: T | None
    stricter: Stricter
    meaning: str
    required: bool = False
    tighten_only: bool = False
    unlimited: bool = False
    loosest: T | None = None

    @property
    def group(self) -> str:
        """The path of the mapping that contains the setting, such as `limits.fee`."""
        return self.key.rpartition(".")[0]

    @property
    def name(self) -> str:
        """The setting's key within its group, such as `max_rate`."""
        return self.key.rpartition(".")[2]

    def looser(self, value: T | None) -> T | None:
        """Return whichever of `value` and this setting's default allows more spends. None means no limit."""
        if value is None or self.default is None:
            return None
        pick = max if self.stricter is Stricter.LOWER else min
        return cast("T", pick(cast("int", value), cast("int", self.default)))

    def show(self, value: T | None) -> str:
        """Format a value in profile syntax."""
        return "no limit" if value is None else self.unit.show(value)


def _baseline(
    key: str,
    unit: Unit[int],
    default: int | None,
    stricter: Stricter,
    meaning: str,
    loosest: int | None = None,
) -> Setting[int]:
    return Setting(
        f"baseline.{key}", unit, default, stricter, meaning, tighten_only=True, loosest=loosest or default
    )


MAX_INPUTS = _baseline("max_inputs", COUNT, 250, Stricter.LOWER, "the maximum number of inputs", 1_700)
MAX_OUTPUTS = _baseline("max_outputs", COUNT, 250, Stricter.LOWER, "the maximum number of outputs", 3_200)
MAX_VSIZE = _baseline(
    "max_vsize", VSIZE, 100_000, Stricter.LOWER, "the maximum size of the signed transaction"
)
MAX_VERSION = _baseline("max_version", COUNT, 3, Stricter.LOWER, "the highest transaction version")
MAX_LOCKTIME_HEIGHT = _baseline(
    "max_locktime_height",
    COUNT,
    499_999_999,
    Stricter.LOWER,
    "the highest block height allowed as a locktime",
)
MIN_OUTPUT = _baseline(
    "min_output", SATS, None, Stricter.HIGHER, "the minimum output amount, if above the dust limit"
)

FEE_MAX = Setting(
    "limits.fee.max", SATS, 100_000, Stricter.LOWER, "the highest fee of one spend", unlimited=True
)
FEE_MIN = Setting("limits.fee.min", SATS, None, Stricter.HIGHER, "the lowest fee of one spend")
FEE_MAX_RATE = Setting(
    "limits.fee.max_rate", RATE, 200_000, Stricter.LOWER, "the highest fee rate", unlimited=True
)
FEE_MIN_RATE = Setting("limits.fee.min_rate", RATE, 1_000, Stricter.HIGHER, "the lowest fee rate")
FEE_MAX_SHARE = Setting(
    "limits.fee.max_share",
    SHARE,
    1_000,
    Stricter.LOWER,
    "the highest fee as a share of the amount sent (of the amount returned, for a self-transfer)",
    unlimited=True,
)

AMOUNT_SENT = Setting(
    "limits.amount.sent",
    SATS,
    None,
    Stricter.LOWER,
    "the total that one spend may send to others",
    required=True,
    unlimited=True,
)
AMOUNT_TOTAL = Setting(
    "limits.amount.total",
    SATS,
    None,
    Stricter.LOWER,
    "the total that one spend may take from the wallet, fee included",
    unlimited=True,
)
AMOUNT_OUTPUT = Setting(
    "limits.amount.output", SATS, None, Stricter.LOWER, "the amount of any single output to others"
)
AMOUNT_SHARE = Setting(
    "limits.amount.share",
    SHARE,
    None,
    Stricter.LOWER,
    "the share of the wallet's balance that one spend may take",
)
AMOUNT_KEEP = Setting("limits.amount.keep", SATS, None, Stricter.HIGHER, "the minimum balance after a spend")
MIN_BLOCKS = Setting(
    "limits.pace.min_blocks", COUNT, None, Stricter.HIGHER, "the minimum number of blocks between two spends"
)

SETTINGS: tuple[Setting[int], ...] = (
    MAX_INPUTS,
    MAX_OUTPUTS,
    MAX_VSIZE,
    MAX_VERSION,
    MAX_LOCKTIME_HEIGHT,
    MIN_OUTPUT,
    FEE_MAX,
    FEE_MIN,
    FEE_MAX_RATE,
    FEE_MIN_RATE,
    FEE_MAX_SHARE,
    AMOUNT_SENT,
    AMOUNT_TOTAL,
    AMOUNT_OUTPUT,
    AMOUNT_SHARE,
    AMOUNT_KEEP,
    MIN_BLOCKS,
)
"""All settings, in the order of the reference page."""
