"""The initial records of a node that is restored from its seed and wallet backups."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from cluster.errors import ConfigError
from cluster.protocol.keys.seed import Keys
from cluster.protocol.members.copies import history_of, joint_history, roster_records
from cluster.protocol.members.effective import effective_roster
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import CopyConfirmed, WalletComplete, WalletRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.members import SettingsKept, Suspended
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import NodeEntry
from cluster.protocol.wallets.backup import Backup, BackupError, every_wallet
from cluster.protocol.wallets.origin import as_in
from cluster.protocol.wallets.scheme import KeygenError, Known
from cluster.protocol.wallets.wallet import Wallet, known_keys
from cluster.signer.node.recovery.kept_settings import Settings, unsealed_settings
from cluster.signer.node.vault import Vault

__all__ = ["newest_settings", "recovery_records", "settings_records"]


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
    roster = effective_roster(history, [wallet.first_charter for _, wallet in wallets], entry.identity)
    recovered: dict[bytes, Wallet] = {}
    for backup, given in wallets:
        wallet = recovered[given.wallet_id] = as_in(roster, given)
        _derive_share(vault, wallet, entry, known_keys(recovered))
        sealed = vault.seal(wallet.wallet_id, backup.recovery_data, random(32))
        entries: list[Body] = [WalletRecord(at_ms, backup.charter, sealed)]
        if wallet.first_charter.participant(entry.identity) is not None:
            entries.append(CopyConfirmed(at_ms, vault.acknowledge(wallet.origin, random(32))))
        if backup.acks:
            entries.append(WalletComplete(at_ms, backup.acks))
        records += [note(body, wallet.wallet_id) for body in entries]
    return records


def newest_settings(candidates: Iterable[bytes], keys: Keys) -> tuple[Settings | None, bytes]:
    """Return the newest of the sealed settings that these keys open, also as sealed. Other nodes' do not open."""
    vault = Vault(keys.secrets, keys.sealing_key())
    opened = [(settings, sealed) for sealed in candidates if (settings := unsealed_settings(vault, sealed))]
    return max(opened, key=lambda pair: pair[0].changed_ms) if opened else (None, b"")


def settings_records(settings: Settings | None, sealed: bytes, at_ms: int) -> list[Record]:
    """Return the records that give a node from backups its suspensions again. It can end them as before."""
    if settings is None:
        return []
    return [*(note(Suspended(at_ms, key)) for key in settings.suspended), note(SettingsKept(at_ms, sealed))]


def _derive_share(vault: Vault, wallet: Wallet, entry: NodeEntry, known: Known) -> None:
    name = wallet.charter.name
    if wallet.charter.participant(entry.identity) is None:
        raise ConfigError(
            f"node {entry.name} is not a member of wallet {name}; if it got its share later, use a newer backup, "
            "and otherwise leave out this one",
            code="not-a-member",
        )
    try:
        vault.recover(wallet.first_charter, wallet.recovery_data, known, wallet.holders)
    except (KeygenError, ValueError) as error:
        raise ConfigError(
            f"this seed phrase gives no share of wallet {name} ({error}); check that it is this node's",
            code="wrong-seed",
        ) from None
