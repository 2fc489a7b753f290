"""Why channels cannot move what their balances suggest. This loads no channel code."""

from __future__ import annotations

from cluster.protocol.requests.service.channel_results import ChannelWarning, ChannelWarningCode
from policy.profile.wording import sats

__all__ = ["below_minimum", "exact_amount", "too_few_coins", "too_little_capacity"]


def too_few_coins(receivable_msat: int, missing_sats: int) -> ChannelWarning:
    """Return the warning for channels that could receive more with a coin of `missing_sats`, which is 0 if unknown."""
    coin = (
        f"{sats(missing_sats)} more"
        if missing_sats
        else "170_218sat for each channel (at the default exit_rate)"
    )
    return ChannelWarning(
        ChannelWarningCode.TOO_FEW_COINS,
        f"being paid more than {sats(receivable_msat // 1000)} at once needs on-chain coins for a forced close; send "
        f"the channel wallet {coin} in one payment, and let it confirm",
    )


def too_little_capacity(receivable_msat: int, *, is_explained: bool) -> ChannelWarning:
    """Return the warning for an invoice of a larger amount. If it `is_explained`, another warning has the advice."""
    advice = (
        "; replace a full channel with `assent channel renew`, or do that and take the earnings with "
        "`assent channel collect`; if no peer has funded one, run `assent channel accept`"
    )
    return ChannelWarning(
        ChannelWarningCode.TOO_LITTLE_CAPACITY,
        f"the channels can receive only {sats(receivable_msat // 1000)} now, so paying it will fail"
        f"{'' if is_explained else advice}",
    )


def below_minimum(least_msat: int) -> ChannelWarning:
    """Return the warning for an invoice of a smaller amount."""
    return ChannelWarning(
        ChannelWarningCode.BELOW_MINIMUM,
        f"the peer forwards no payment below {exact_amount(least_msat)}, so paying it will fail; ask for at least "
        "that, or ask the peer's owner to lower the channel's minimum HTLC",
    )


def exact_amount(msat: int) -> str:
    """Format an amount in sat, or in msat if it has a fraction."""
    return f"{msat:_}msat" if msat % 1000 else sats(msat // 1000)
