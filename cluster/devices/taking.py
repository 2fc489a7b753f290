"""A client takes wallets from their backups: any client of a cluster may ask for any of its wallets."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence

from cluster.devices.wallet_book import WalletBook, full_name
from cluster.records.held import WalletHeld
from cluster.records.journal import CopyConfirmed, UsedRecord, WalletComplete, note
from cluster.records.log import Body, Record
from cluster.wallets.backup import Backup, BackupError, every_wallet
from cluster.wallets.wallet import Wallet

Read = tuple[Backup, Wallet]
"""A backup, and the wallet inside as `judged` gives it: with those who have acknowledged it."""


def taken(
    read: Iterable[Read], book: WalletBook, at_ms: int, used: Callable[[Wallet], tuple[int, int]]
) -> list[Record]:
    """The records by which a client has the wallets of these backups, beside those of its book.

    From a wallet that not every member has acknowledged, as in a print of the ceremony, it spends and shows no address.
    What is here is never replaced; acknowledgements that it lacks are added. BackupError where a wallet is another than
    the one that is here under its id, or the backups do not fit together.

    Args:
        used: the first unused address of each branch of a wallet, as far as that is known.
    """
    records = []
    for backup, wallet in every_wallet(tuple(read)):
        if not lacks(book, backup, wallet):
            continue
        entries: list[Body] = []
        if wallet.wallet_id not in book.by_id:
            entries += [
                WalletHeld(at_ms, backup.charter, backup.recovery_data, ()),
                UsedRecord(at_ms, *used(wallet)),
            ]
        if wallet.may_receive:
            entries.append(WalletComplete(at_ms, backup.acks))
        else:
            entries += [CopyConfirmed(at_ms, ack) for ack in backup.acks]
        records += [note(entry, wallet.wallet_id) for entry in entries]
    return records


def lacks(book: WalletBook, backup: Backup, wallet: Wallet) -> bool:
    """Whether a backup says more of a wallet than the book; BackupError where that has another under its id."""
    same_id = [one for one in book.proposed.values() if one.charter.wallet_id == wallet.wallet_id]
    if any(one.exact != backup.charter and not one.failed for one in same_id):
        raise BackupError(f"another wallet than {wallet.charter.name} is here under its id")
    known = book.by_id.get(wallet.wallet_id)
    if known is not None and known.recovery_data != backup.recovery_data:
        raise BackupError(
            f"the keys of wallet {wallet.charter.name} are others than those that are kept here"
        )
    return known is None or len(known.acked) < len(wallet.acked)


def unmistakable(book: WalletBook, new: Sequence[Read]) -> list[Read]:
    """Those that no other wallet, here or among them, could be taken for: a wallet's maker chooses name and id."""
    ids = {wallet.wallet_id for _, wallet in new}
    here = [
        one.charter for one in book.proposed.values() if not one.failed and one.charter.wallet_id not in ids
    ]
    charters = [*here, *(wallet.charter for _, wallet in new)]
    count = Counter[str | bytes]([one.name for one in charters] + [one.wallet_id for one in charters])
    return [one for one in new if count[one[1].charter.name] == count[one[1].wallet_id] == 1]


def called(name: str, book: WalletBook, new: Sequence[Read]) -> list[Read]:
    """The wallet of this name, or of this full name where others could be taken for it; nothing where there is none."""
    clear = [one for one in unmistakable(book, new) if one[1].charter.name == name]
    return clear or [one for one in new if full_name(one[1].charter) == name]
