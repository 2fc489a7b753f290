"""Restore a lost phone: find its roster entry and rebuild its records."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.errors import ConfigError
from cluster.features.pairing.restored_policies import note_records, notes_of, policy_records, restorable
from cluster.features.phone.device.backup import Papers
from cluster.features.phone.device.device import DEVICE_VERSION, DeviceRecord, sealed
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.copies import (
    history_of,
    open_backup,
    removed_error,
    roster_records,
    verified_history,
)
from cluster.protocol.members.effective import effective_roster
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup import BackupError, decode_backup
from cluster.protocol.wallets.backup_channels import settings_in
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.recovery.recovering import newest_settings, recovery_records, settings_records

__all__ = ["GATEWAY_PORT", "RESTORED_POLICY", "again", "papers_of", "restored_policy", "unconfirmed_policy"]

GATEWAY_PORT = 7712
"""The gateway's port if no link names one."""

RESTORED_POLICY = "restored-policy"
"""The storage key of the date of a restored policy, or 0 if that is unknown, until the owner confirms the policy."""


def unconfirmed_policy(papers: Papers, roster: Roster, name: str) -> dict[str, bytes]:
    """Return the storage entry for a restored phone's policy. Its own note in the backups has the date."""
    notes = notes_of([decode_backup(file.encode()).rules for file in papers.backups], roster)
    changed_ms = next((noted.note.changed_ms for noted in notes.values() if noted.note.name == name), 0)
    return {RESTORED_POLICY: changed_ms.to_bytes(8)}


def restored_policy(journal: Journal) -> dict[str, int] | None:
    """Return the date of a restored policy that the owner has not confirmed, or None if there is none."""
    stored = journal.things.get(RESTORED_POLICY)
    return {"changed_ms": int.from_bytes(stored)} if stored else None


def papers_of(file: str) -> Papers:
    """Convert a wallet's backup file into the data that restores a phone. Raise ConfigError if the file is invalid."""
    try:
        backup, _ = open_backup(file.encode())
        return Papers(backup.roster, (file,)).in_epoch(history_of(backup))
    except BackupError as error:
        raise ConfigError(f"this backup cannot be used: {error}", code="invalid-backup") from None


def again(
    seed: Seed,
    papers: Papers,
    passkey: bytes,
    secret: bytes,
    gateway: str,
    world: PhoneHost,
    ready: Mapping[str, str],
) -> tuple[DeviceRecord, list[Record]]:
    """Rebuild a lost phone's identity and records from a backup. Raise ConfigError if `seed` is not in its roster."""
    history, at_ms = verified_history(decode(papers.roster, Roster), papers.links), world.now().wall_ms
    backups = [open_backup(file.encode(), history) for file in papers.backups]
    roster = effective_roster(history, [wallet.first_charter for _, wallet in backups], NO_ID)
    keys = seed.keys(roster.network)
    identity = keys.identity().public
    node = roster.node(identity)
    if roster.standing(identity).is_gone:
        raise removed_error(roster.name_of(identity))
    if node is None and roster.role_of(identity) != "person":
        raise ConfigError(
            "this seed phrase belongs to no device of that wallet; check the phrase and the backup file",
            code="wrong-seed",
        )
    records = roster_records(history, at_ms)
    policies = {wallet_id: Texts(text, base) for wallet_id, text, base in papers.policies}
    if node is not None and papers.backups:
        records = recovery_records(backups, keys, node, at_ms=at_ms, random=world.random)
        rules = [decode_backup(file.encode()).rules for file in papers.backups]
        notes = notes_of(rules, roster)
        sealed_settings = [settings_in(file.encode()) for file in papers.backups]
        sealed_settings += [notes[identity].note.settings] if identity in notes else []
        records += settings_records(*newest_settings(sealed_settings, keys), at_ms)
        records += note_records(notes.values(), at_ms)
        if not policies and (found := restorable(rules, keys, roster, ready)) and found.is_whole:
            policies = dict(found.policies)
        records += [
            note(UsedRecord(at_ms, receive, change), wallet_id) for wallet_id, receive, change in papers.used
        ]
    elif node is not None:  # it may have certified a share of a wallet that it had not stored yet
        records.append(note(RecoveredRecord(at_ms, confirmed=False), NO_ID))
    records += policy_records(policies, roster.network, at_ms)
    host = roster.coordinators[0].endpoint.removeprefix("tcp://").rpartition(":")[0]
    device = DeviceRecord(
        DEVICE_VERSION,
        "person" if node is None else "node",
        roster.name_of(identity),
        sealed(seed, secret, world),
        passkey,
        roster.network,
        gateway or f"{host}:{GATEWAY_PORT}",
    )
    return device, records
