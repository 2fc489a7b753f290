"""Restore a client, viewer or approver's device from its seed phrase and the roster or wallet backups."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from assent._client.backups.swaps import give_client, swaps_of_file
from assent._device.directory.datadir import make_datadir, unused_datadir
from assent._device.recover.common import (
    Prompts,
    Recovered,
    RecoveryOptions,
    check_name,
    check_network,
    confirm_roster,
    entry_of_seed,
    now_ms,
    recovered_fields,
    report_incomplete,
    verified_part,
)
from assent._device.recover.epochs import known_epochs
from assent._device.recover.events import ApproverRestored, ClientRestored
from assent.events import Progress
from cluster.devices.client_wallets import ClientWallets
from cluster.devices.taking import Read, import_records
from cluster.errors import ConfigError, UsageError
from cluster.process.settings.config import Config
from cluster.protocol.members.copies import roster_records
from cluster.protocol.members.history import History
from cluster.protocol.records.client.own import ProgramsHeld
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import Reachable
from cluster.protocol.wallets.backup import BackupError, every_wallet

__all__ = ["RecoveredClient", "client_records", "recover_client"]


class RecoveredClient(Recovered, frozen=True):
    """A restored client or approver, with the names of the wallets that its backups held."""

    wallets: tuple[str, ...]


def recover_client(
    options: RecoveryOptions,
    role: str,
    roster_file: Path | None,
    backup_files: Sequence[Path],
    prompts: Prompts,
    progress: Progress,
) -> RecoveredClient:
    """Restore a client, a viewer, or an approver's device (`role` is `person`), from its seed phrase into a new data
    directory.

    The roster is read from `roster_file` and from the wallet backups. At least one is needed, and all must belong
    to one cluster. The newest epoch in any of them counts.
    """
    if not backup_files and roster_file is None:
        raise UsageError(
            "the member list is needed: pass --roster with any member's file of it, or --backup with a wallet's backup",
            code="missing-option",
        )
    backups, history, roster = known_epochs(backup_files, roster_file, options.epoch)
    wallets = [wallet for _, wallet in backups]
    check_network(options.network, roster)
    by_role: dict[str, Sequence[Reachable]] = {
        "client": roster.clients,
        "viewer": roster.viewers,
        "person": roster.people,
    }
    entries = by_role[role]
    check_name(roster, entries, role, options.name)
    datadir = unused_datadir(options.root, roster.network)
    seed = prompts.seed()
    entry = entry_of_seed(roster, entries, options.name, seed, progress)
    config = Config(role, entry.name, roster.network)
    part = verified_part(roster, config, seed, entry)
    try:
        records = client_records(history, backups, options, role)
    except BackupError as error:
        raise ConfigError(str(error), code="invalid-backup") from None
    confirm_roster(prompts, roster)
    make_datadir(datadir, config, seed, part, prompts.new_passphrase(), options.cost, records=records)
    seed.wipe()
    for path, wallet in zip(backup_files, wallets, strict=True):
        give_client(swaps_of_file(progress, path), wallet, datadir)
    names = tuple(wallet.charter.name for wallet in wallets)
    shown_role = "receiver" if roster.receiver(entry.identity) else role
    progress(
        ApproverRestored(entry.name) if role == "person" else ClientRestored(entry.name, names, shown_role)
    )
    if role != "person":
        report_incomplete(backups, role, progress)
    return RecoveredClient(*recovered_fields(config, datadir), wallets=names)


def client_records(
    history: History, backups: Sequence[Read], options: RecoveryOptions, role: str = "client"
) -> list[Record]:
    """Return a restored client's first records: the roster, its links, and the wallets in `backups`."""
    at_ms = now_ms()
    wallets = import_records(backups, ClientWallets(), at_ms, lambda _: (0, 0))
    if options.next_receive or options.next_change:
        used = UsedRecord.by_owner(at_ms, options.next_receive, options.next_change)
        wallets += [note(used, wallet.wallet_id) for _, wallet in every_wallet(tuple(backups))]
    held = [] if role == "person" else [note(ProgramsHeld(at_ms))]
    return [*roster_records(history, at_ms), *wallets, *held]
