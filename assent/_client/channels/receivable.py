"""Tells why one of our own invoices could not or should not be paid now.

A client without channels loads this module too, so it imports their code late.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from assent._client.addresses.lanes import stored_history
from assent._client.channels.stored_capacity import read_totals
from assent._client.channels.warnings import below_minimum, too_little_capacity
from assent._client.syncing.state import SyncedWallet
from cluster.errors import Refused
from cluster.protocol.members.thefts import deposit_warning
from cluster.protocol.requests.service.channel_results import ChannelWarning, ChannelWarningCode

if TYPE_CHECKING:
    from cluster.features.channels.protocol.clients.receivable import Shortfall

__all__ = ["has_recent_warnings", "shortfall_error", "theft_warning", "warnings_for"]

_RECENT_MS = 20_000

_ONLY_IF_SHORT = {
    ChannelWarningCode.TOO_FEW_COINS,
    ChannelWarningCode.OPENING,
    ChannelWarningCode.CLOSING,
    ChannelWarningCode.BUSY,
    ChannelWarningCode.HIGH_FEE,
}
"""The warnings that do not concern an invoice which the channels can take."""

_NO_LIMITS = {
    ChannelWarningCode.BOOK_LOW,
    ChannelWarningCode.REORGANISED,
    ChannelWarningCode.NO_HINT,
    ChannelWarningCode.DISABLED,
}
"""The warnings that never explain why the channels can take too little."""


def has_recent_warnings(wallet: SyncedWallet) -> bool:
    """Return True if this process has lately asked the host what keeps the channels from receiving."""
    return 0 <= wallet.ledger.now_ms() - wallet.channels_asked_ms < _RECENT_MS


def theft_warning(wallet: SyncedWallet) -> str:
    """Return why nobody should pay an invoice of this wallet, or "" unless a stolen node has a share of it."""
    party = wallet.ledger.party
    if party is None or party.roster_store is None:
        return ""
    with wallet.ledger.locked():
        return deposit_warning(stored_history(party), wallet.known.wallet.first_charter)


def warnings_for(wallet: SyncedWallet, amount_msat: int) -> tuple[ChannelWarning, ...]:
    """Return why paying an invoice of ours for this amount would fail or may, as the host last showed the channels."""
    from cluster.features.channels.protocol.clients.receivable import Shortfall, shortfall

    if (totals := read_totals(wallet.ledger)) is None:
        return ()
    warnings = tuple(each for each in totals.warnings if each.code is not ChannelWarningCode.FROZEN)
    lacking = shortfall(amount_msat, totals.receivable_msat, totals.ranges_msat)
    if lacking in (Shortfall.NOTHING, Shortfall.TOO_LARGE):
        is_explained = any(each.code not in _NO_LIMITS for each in warnings)
        return too_little_capacity(totals.receivable_msat, is_explained=is_explained), *warnings
    warnings = tuple(each for each in warnings if each.code not in _ONLY_IF_SHORT)
    if lacking is Shortfall.TOO_SMALL:
        return below_minimum(min(least for least, _ in totals.ranges_msat if least > amount_msat)), *warnings
    return warnings


def shortfall_error(lacking: Shortfall) -> Refused:
    """Return the error for a payer or an app, who may learn what to try, but not the balance."""
    from cluster.features.channels.protocol.clients.receivable import Shortfall

    if lacking is Shortfall.TOO_LARGE:
        return Refused("this amount cannot be received now; try a smaller one", code="amount-too-large")
    if lacking is Shortfall.TOO_SMALL:
        return Refused("this amount is too small to be received; try a larger one", code="amount-too-small")
    return Refused("no payment can be received now; try again later", code="cannot-receive")
