"""Decides which wallet takes a channel wallet's earnings. Members and clients choose alike."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet

USUAL_NAME = "savings"


def savings_among(wallets: Iterable[Wallet]) -> Wallet | None:
    """Return the wallet called `savings`, or else the only one without channels. Return None if that is unclear."""
    plain = [wallet for wallet in wallets if not is_channel_wallet(wallet.charter)]
    candidates = [wallet for wallet in plain if wallet.charter.name == USUAL_NAME] or plain
    return candidates[0] if len(candidates) == 1 else None
