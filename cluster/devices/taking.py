"""Imports wallets from backups into a client. Any client of a cluster may make requests for any of its wallets."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence

from cluster.devices.client_wallets import ClientWallets, full_name
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import CopyConfirmed, UsedRecord, WalletComplete
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import note
from cluster.protocol.wallets.backup import Backup, BackupError, every_wallet
from cluster.protocol.wallets.wallet import Wallet

Read = tuple[Backup, Wallet]
"""A backup and its wallet, as returned by `validate_backup`."""


def import_records(
    read: Iterable[Read], book: ClientWallets, at_ms: int, used: Callable[[Wallet], tuple[int, int]]
) -> list[Record]:
    """Return the records that add these backups' wallets to a client's `book`.

    A wallet that not every member has acknowledged, as in a backup printed during key generation, can spend but
    shows no addresses. An existing wallet is never replaced, but gains any acknowledgements that it lacks.

    Args:
        used: returns a wallet's first unused index on each branch, as far as it is known.

    Raises:
        BackupError: a different wallet with the same id exists, or the backups disagree.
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


def lacks(book: ClientWallets, backup: Backup, wallet: Wallet) -> bool:
    """Return True if importing `backup` would add anything to the client's wallets. Raise BackupError on a conflict."""
    same_id = [
        proposed for proposed in book.proposed.values() if proposed.charter.wallet_id == wallet.wallet_id
    ]
    if any(proposed.exact != backup.charter and not proposed.failed for proposed in same_id):
        raise BackupError(
            f"the backup of {wallet.charter.name} conflicts with a stored wallet that has the same id"
        )
    known = book.by_id.get(wallet.wallet_id)
    if known is not None and known.recovery_data != backup.recovery_data:
        raise BackupError(
            f"the backup of wallet {wallet.charter.name} has different keys than the stored wallet"
        )
    return known is None or len(known.acked) < len(wallet.acked)


def is_common(wallet: Wallet, roster_store: RosterStore) -> bool:
    """Return True if every present node holds a wallet, and every node of some epoch acknowledged it.

    Holding alone proves little: a node could have a key of its own dealt to all the others.
    """
    holders, makers = ({m.identity for m in c.members} for c in (wallet.charter, wallet.first_charter))
    is_made_by_all = any(
        epoch.nodes.present.keys() <= makers for epoch in roster_store.history.current.line()
    )
    return wallet.may_receive and is_made_by_all and holders.issuperset(roster_store.voting_nodes())


def unambiguous(book: ClientWallets, new: Sequence[Read]) -> list[Read]:
    """Return the wallets in `new` that have a unique name and a unique id among all stored and new wallets.

    Collisions are possible because a wallet's creator chooses both freely.
    """
    ids = {wallet.wallet_id for _, wallet in new}
    stored = [
        item.charter
        for item in book.proposed.values()
        if not item.failed and item.charter.wallet_id not in ids
    ]
    charters = [*stored, *(wallet.charter for _, wallet in new)]
    count = Counter[str | bytes]([item.name for item in charters] + [item.wallet_id for item in charters])
    return [item for item in new if count[item[1].charter.name] == count[item[1].wallet_id] == 1]


def find_by_name(name: str, book: ClientWallets, new: Sequence[Read]) -> list[Read]:
    """Return the wallets in `new` that match `name`: a unique wallet name, or else `NAME@DIGEST`."""
    unique = [candidate for candidate in unambiguous(book, new) if candidate[1].charter.name == name]
    return unique or [candidate for candidate in new if full_name(candidate[1].first_charter) == name]
