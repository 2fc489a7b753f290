"""Tells why one of our own invoices could not or should not be paid now."""

from __future__ import annotations

from assent._client.addresses.lanes import stored_history
from assent._client.channels.stored_capacity import read_totals
from assent._client.channels.warnings import (
    ChannelWarning,
    ChannelWarningCode,
    below_minimum,
    too_little_capacity,
)
from assent._client.state import SyncedWallet
from cluster.protocol.members.thefts import deposit_warning

__all__ = ["has_recent_warnings", "theft_warning", "warnings_for"]

_RECENT_MS = 20_000

_ONLY_IF_SHORT = {
    ChannelWarningCode.TOO_FEW_COINS,
    ChannelWarningCode.OPENING,
    ChannelWarningCode.CLOSING,
    ChannelWarningCode.BUSY,
    ChannelWarningCode.HIGH_FEE,
}
"""The warnings that do not concern an invoice which the channels can take."""


def has_recent_warnings(wallet: SyncedWallet) -> bool:
    """Return True if this process has lately asked the host what keeps the channels from receiving."""
    return 0 <= wallet.ledger.now_ms() - wallet.channels_asked_ms < _RECENT_MS


def theft_warning(wallet: SyncedWallet) -> str:
    """Return why nobody should pay an invoice of this wallet, or "" unless a stolen node has a share of it."""
    party = wallet.ledger.party
    if party is None or party.board is None:
        return ""
    with wallet.ledger.locked():
        return deposit_warning(stored_history(party), wallet.known.wallet.first_charter)


def warnings_for(wallet: SyncedWallet, amount_msat: int) -> tuple[ChannelWarning, ...]:
    """Return why paying an invoice of ours for this amount would fail or may, as the host last showed the channels."""
    if (totals := read_totals(wallet.ledger)) is None:
        return ()
    warnings = tuple(each for each in totals.warnings if each.code is not ChannelWarningCode.FROZEN)
    if amount_msat > totals.receivable_msat:
        return too_little_capacity(totals.receivable_msat), *warnings
    warnings = tuple(each for each in warnings if each.code not in _ONLY_IF_SHORT)
    too_high = [least for least, _ in totals.ranges_msat if least > amount_msat]
    if too_high and amount_msat > sum(most for least, most in totals.ranges_msat if least <= amount_msat):
        return below_minimum(min(too_high)), *warnings
    return warnings
