"""Decides which wallets a device may call ours."""

from __future__ import annotations

from collections.abc import Container, Iterable

from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["our_wallets"]


def our_wallets(wallets: Iterable[Wallet], roster: Roster, suspended: Container[bytes] = ()) -> list[Wallet]:
    """Return the finished wallets that most nodes have acknowledged, so that no thief can have made them up.

    Suspended and removed nodes do not count. If they could spend a wallet, or are members of a channel wallet, that
    is left out, since a thief may want it paid.
    """
    trusted = {node.identity for node in roster.nodes if node.identity not in suspended}
    return [wallet for wallet in wallets if _is_ours(wallet, trusted)]


def _is_ours(wallet: Wallet, trusted: set[bytes]) -> bool:
    charter = wallet.charter
    holders = sum(member.identity in trusted for member in charter.members)
    most_distrusted = 0 if is_channel_wallet(charter) else charter.t - 1
    is_finished = wallet.may_receive or wallet.holders is not None
    return is_finished and 2 * holders > len(trusted) and len(charter.members) - holders <= most_distrusted
