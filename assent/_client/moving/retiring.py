"""Lets the owner of a client or viewer stop it from handing out a wallet's addresses, or let it go on."""

from __future__ import annotations

import time

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.keeping import kept_client
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.records.client.moves import Retirement, RetirementRecord
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["reopen_wallet", "retire_wallet"]


def retire_wallet(datadir: DataDir, name: str) -> None:
    """Hand out no more addresses of a wallet here. Raise UsageError for a channel wallet."""
    with kept_client(datadir) as party:
        charter = wallet_of(wallets_of_client(party), name).charter
        if is_channel_wallet(charter):
            raise UsageError(
                f"wallet {charter.name} is a channel wallet, which cannot move; close its channels instead",
                code="channel-wallet-fixed",
            )
        party.append_records(_record(Retirement.BY_OWNER), wallet_id=charter.wallet_id)


def reopen_wallet(datadir: DataDir, name: str) -> None:
    """Hand out addresses of a moved wallet here again. One that was not moved can still be stopped later."""
    with kept_client(datadir) as party:
        entry = wallet_of(wallets_of_client(party), name)
        if entry.refuses_deposits:
            party.append_records(_record(Retirement.OVERRIDDEN), wallet_id=entry.charter.wallet_id)


def _record(retirement: Retirement) -> RetirementRecord:
    return RetirementRecord(time.time_ns() // 1_000_000, retirement)
