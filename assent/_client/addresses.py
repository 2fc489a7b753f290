"""Hand out receiving addresses.

Also record which addresses other software has used, so that the wallet looks for payments beyond them.
"""

from __future__ import annotations

import time

from assent._client.records import wallet_of, wallets_of_client
from assent._client.wallets import require_complete, running_wallet
from cluster.admin.facts import address_window
from cluster.admin.replies import AddressWindow
from cluster.errors import UsageError
from cluster.process.party import opened
from cluster.records.journal import AddressRecord, UsedRecord
from cluster.storage.datadir import DataDir
from taproot import RECEIVE, PublicWallet, WalletPath

__all__ = ["client_address", "mark_used", "process_address"]


def client_address(datadir: DataDir, name: str, *, new: bool, index: int | None) -> tuple[str, int]:
    """Hand out a receiving address of a client's wallet, and return `(address, index)`.

    `index` selects a specific address. Otherwise `new` selects a fresh address, and the default is to repeat
    the last address handed out. The client records which addresses it has handed out.
    """
    with opened(datadir, "client") as party:
        entry = wallet_of(wallets_of_client(party), name)
        wallet = require_complete(entry.wallet)
        if index is None:
            unused = max(
                entry.next_address, wallet.next_receive
            )  # another client may have used later addresses
            index = unused if new or not entry.next_address else entry.next_address - 1
        address = _address_within_gap(wallet.public, index, wallet.next_receive)
        if index >= entry.next_address:
            party.append_records(
                AddressRecord(time.time_ns() // 1_000_000, index), wallet_id=wallet.wallet_id
            )
    return address, index


def process_address(datadir: DataDir, name: str, index: int | None) -> tuple[str, int]:
    """Return a receiving address and its index from a running node or coordinator (default: the first unused)."""
    summary, _, wallet = running_wallet(datadir, name)
    index = summary.next_receive if index is None else index
    return _address_within_gap(wallet.public, index, summary.next_receive), index


def mark_used(datadir: DataDir, name: str, next_receive: int, next_change: int) -> AddressWindow:
    """Mark all receive addresses below `next_receive` and all change addresses below `next_change` as used.

    Return the range of addresses that the client's wallet `name` now scans.
    """
    with opened(datadir, "client") as party:
        wallet = require_complete(wallet_of(wallets_of_client(party), name).wallet)
        try:
            wallet = wallet.with_claimed_use(next_receive, next_change)
        except ValueError as error:
            raise UsageError(str(error)) from None
        record = UsedRecord(time.time_ns() // 1_000_000, *wallet.next_indexes)
        party.append_records(record, wallet_id=wallet.wallet_id)
    return address_window(wallet)


def _address_within_gap(public: PublicWallet, index: int, next_receive: int) -> str:
    end = public.gap_end(RECEIVE, next_receive=next_receive)
    if index >= end:
        raise UsageError(
            f"index {index} is beyond the gap limit: the wallet scans below index {end}, {public.gap_limit:_} "
            f"addresses past the last used one; if more were used, run `assent address --used {end}`",
            code="index-beyond-gap",
        )
    return public.address(WalletPath(RECEIVE, index))
