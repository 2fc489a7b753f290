"""Why channels cannot move what their balances suggest. This loads no channel code."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from policy.profile.wording import sats

__all__ = ["UNCOVERED_MSAT", "ChannelWarning", "ChannelWarningCode", "too_few_coins", "too_little_capacity"]

UNCOVERED_MSAT = 2_999_999
"""The most that members accept in one payment without coins for a forced close."""


class ChannelWarningCode(StrEnum):
    """What keeps channels from sending or receiving. The values appear in output that scripts parse."""

    TOO_LITTLE_CAPACITY = "too-little-capacity"
    TOO_FEW_COINS = "too-few-coins"
    PEER_AWAY = "peer-away"
    MEMBERS_ASLEEP = "members-asleep"
    BOOK_LOW = "book-low"
    THEFT = "theft"
    NOT_RESUMED = "not-resumed"
    HALTED = "halted"
    OPENING = "opening"
    CLOSING = "closing"
    REORGANISED = "reorganised"
    BELOW_MINIMUM = "below-minimum"
    NO_HINT = "no-hint"


class ChannelWarning(Struct, frozen=True):
    """One such reason, by the host's unverified account. `message` says what is missing, and what to do."""

    code: ChannelWarningCode
    message: str


def too_few_coins(receivable_msat: int) -> ChannelWarning:
    """Return the warning for channels that could receive more if the wallet had more coins."""
    return ChannelWarning(
        ChannelWarningCode.TOO_FEW_COINS,
        f"being paid more than {sats(receivable_msat // 1000)} at once needs on-chain coins for a forced close; send "
        "the channel wallet about 170_000sat for each channel (at the default exit_rate), and let it confirm",
    )


def too_little_capacity(receivable_msat: int) -> ChannelWarning:
    """Return the warning for an invoice of a larger amount."""
    return ChannelWarning(
        ChannelWarningCode.TOO_LITTLE_CAPACITY,
        f"the channels can receive only {sats(receivable_msat // 1000)} now, so paying it will fail",
    )
