"""Tells why one of our own invoices could not or should not be paid now."""

from __future__ import annotations

from assent._client.addresses.lanes import stored_history
from assent._client.channels.stored_capacity import read_capacity
from assent._client.channels.warnings import ChannelWarning, ChannelWarningCode, too_little_capacity
from assent._client.state import SyncedWallet
from cluster.protocol.members.thefts import deposit_warning

__all__ = ["has_recent_warnings", "keep_warnings", "theft_warning", "warnings_for"]

_RECENT_MS = 20_000


def keep_warnings(wallet: SyncedWallet, warnings: tuple[ChannelWarning, ...]) -> None:
    """Keep the warnings that follow from the host's latest status, for the invoices that this process makes next."""
    wallet.channel_warnings = wallet.ledger.now_ms(), tuple((each.code, each.message) for each in warnings)


def has_recent_warnings(wallet: SyncedWallet) -> bool:
    """Return True if this process has lately asked the host what keeps the channels from receiving."""
    return 0 <= wallet.ledger.now_ms() - wallet.channel_warnings[0] < _RECENT_MS


def theft_warning(wallet: SyncedWallet) -> str:
    """Return why nobody should pay an invoice of this wallet, or "" unless a stolen node has a share of it."""
    party = wallet.ledger.party
    if party is None or party.board is None:
        return ""
    with wallet.ledger.locked():
        return deposit_warning(stored_history(party), wallet.known.wallet.first_charter)


def warnings_for(wallet: SyncedWallet, amount_msat: int) -> tuple[ChannelWarning, ...]:
    """Return why paying an invoice of ours for this amount would fail or may, as the host last showed the channels."""
    if (capacity := read_capacity(wallet.ledger, wallet.known.wallet.charter.name)) is None:
        return ()
    kept = (ChannelWarning(ChannelWarningCode(code), text) for code, text in wallet.channel_warnings[1])
    warnings = tuple(kept) if has_recent_warnings(wallet) else capacity.warnings
    if amount_msat > capacity.receivable_msat:
        return too_little_capacity(capacity.receivable_msat), *warnings
    return tuple(each for each in warnings if each.code is not ChannelWarningCode.TOO_FEW_COINS)
