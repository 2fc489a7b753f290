"""The initial records of a node that is restored from its seed and wallet backups."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from cluster.errors import ConfigError
from cluster.keys.seed import Keys
from cluster.members.copies import history_of, joint_history, roster_records
from cluster.messages.kinds import NO_ID
from cluster.node.vault import Vault
from cluster.records.clocks import RecoveredRecord
from cluster.records.journal import CopyConfirmed, WalletComplete, WalletRecord, note
from cluster.records.log import Record
from cluster.roster.roster import NodeEntry
from cluster.wallets.backup import Backup, BackupError, every_wallet
from cluster.wallets.scheme import KeygenError
from cluster.wallets.wallet import Wallet, known_keys

__all__ = ["recovery_records"]


def recovery_records(
    read: Sequence[tuple[Backup, Wallet]],
    keys: Keys,
    entry: NodeEntry,
    *,
    at_ms: int,
    random: Callable[[int], bytes],
) -> list[Record]:
    """Return the first records of a restored node.

    Args:
        read: the backups with their wallets, all of the same cluster but perhaps of different epochs.
        entry: the node's entry in that roster.
        random: returns the given number of fresh random bytes.

    Raises:
        ConfigError: the backups are inconsistent, or the seed does not yield a share of every wallet.
    """
    try:
        wallets, history = every_wallet(read), joint_history([history_of(backup) for backup, _ in read])
    except BackupError as error:
        raise ConfigError(str(error), code="invalid-backup") from None
    vault = Vault(keys.secrets, keys.sealing_key())
    records = [
        *roster_records(history, at_ms),
        note(RecoveredRecord(at_ms, confirmed=False), NO_ID),
    ]
    recovered: dict[bytes, Wallet] = {}
    for backup, wallet in wallets:
        charter = wallet.charter
        if charter.participant(entry.identity) is None:
            raise ConfigError(
                f"node {entry.name} is not a member of wallet {charter.name}", code="not-a-member"
            )
        try:
            vault.recover(charter, backup.recovery_data, known_keys(recovered))
        except (KeygenError, ValueError) as error:
            raise ConfigError(
                f"this seed phrase gives no share of wallet {charter.name} ({error}); check that it is this node's",
                code="wrong-seed",
            ) from None
        recovered[charter.wallet_id] = wallet
        sealed = vault.seal(charter.wallet_id, backup.recovery_data, random(32))
        ack = vault.acknowledge(wallet, random(32))
        records += [
            note(WalletRecord(at_ms, backup.charter, sealed), charter.wallet_id),
            note(CopyConfirmed(at_ms, ack), charter.wallet_id),
        ]
        if backup.acks:
            records.append(note(WalletComplete(at_ms, backup.acks), charter.wallet_id))
    return records
