"""Keeps the wallet backups in a node's data directory up to date.

A backup is first written before any member has acknowledged it, so it must be written again when all have.
It is also written again after each change of members or shares, and when that change is final. A node that joined
later gets its first file here. That of a channel wallet is also written again when its channels change, and
that of any other when the node's policies, suspensions or kept settings do, or a peer's note.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from cluster.admin.status.node_facts import backup_file_of, channel_items, rules_of, sealed_settings
from cluster.errors import ConfigError, StateError
from cluster.io.presence import exists
from cluster.io.storage.files import move, read_file, write_private
from cluster.process.party import Party
from cluster.protocol.members.copies import history_of, joint_history, open_backup, with_history
from cluster.protocol.members.history import History, id_of
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.backup import (
    MAX_FILE_BYTES,
    Backup,
    BackupError,
    backup_of,
    decode_backup,
    made_ms_in,
    refuse_newer,
    write_backup,
)
from cluster.protocol.wallets.backup_channels import channels_in, rules_in, settings_in
from cluster.protocol.wallets.backup_file import swaps_in
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.node import Node
from cluster.signer.node.wallets.wallet_proposals import WalletProposal

__all__ = ["CHANGES_BACKUPS", "refresh_backups"]

CHANGES_BACKUPS = frozenset(
    {"wallet-complete", "roster-link", "channel-notes", "settings-kept", "policy", "policy-lists"}
)
"""The kinds of record after which a backup file may be outdated, as it is after a new note."""


def refresh_backups(party: Party, node: Node, judge: Judge, report: Callable[[str, str], None]) -> None:
    """Rewrite each complete wallet's backup file that is outdated or damaged, and call `report(wallet, text)`.

    A failure is only reported, because the node must go on signing. The next start tries again.
    """
    for plan in node.keygen.plans.values():
        file = party.datadir.backup_file(plan.charter.name)
        if not plan.acks or not (exists(file) or node.keygen.wallets[plan.charter.wallet_id].holders):
            continue
        try:
            text = _refresh(file, party, node, judge, plan)
        except StateError as error:
            text = f"cannot update the backup ({error}); export a new copy, and replace the earlier ones"
        except BackupError as error:
            text = f"cannot update the backup, as the new one would not be valid ({error}); keep your earlier copies"
        if text:
            report(plan.charter.name, text)


def _refresh(file: Path, party: Party, node: Node, judge: Judge, plan: WalletProposal) -> str:
    """Rewrite one file if that is due, and return what to tell the owner, or ""."""
    stored = read_file(file, max_bytes=MAX_FILE_BYTES) if exists(file) else b""
    try:
        refuse_newer(stored)
    except BackupError as error:
        return f"{file} is not updated: {error}"
    wallets, history, old = node.keygen.wallets, node.members.roster_store.history, _decoded(stored)
    wallet = wallets[plan.charter.wallet_id]
    own = with_history(
        backup_of(party.roster_exact, wallet, plan.exact, plan.acks, wallets.values()), history
    )
    thresholds = {plan.charter.t, wallet.charter.t}
    channels = channel_items(node, wallet.wallet_id)
    is_own = old is not None and old.recovery_data == own.recovery_data
    has_old_channels = is_own and channels_in(stored) != (channels, 0)
    settings, rules, old_rules = sealed_settings(node, plan), rules_of(node, plan), rules_in(stored)
    has_old_settings = is_own and (settings_in(stored), old_rules.policies) != (settings, rules.policies)
    has_old_items = has_old_channels or has_old_settings
    has_old_notes = is_own and old_rules.notes != rules.notes
    is_worth_a_copy = old is None or has_old_items or _is_outdated(old, own, history, thresholds)
    if not is_worth_a_copy and not has_old_notes:
        return ""
    content = backup_file_of(node, judge, party.roster_exact, plan).file.encode()
    if old is not None and (joint := _joint_history(own, old)):
        merged = with_history(own, joint)
        is_worth_a_copy = is_worth_a_copy and (has_old_items or _is_outdated(old, merged, joint, thresholds))
        if not is_worth_a_copy and not has_old_notes:
            return ""
        content = write_backup(merged, made_ms_in(content), swaps_in(content)[0], channels, settings, rules)
    elif old is not None and old.links:
        # The new file lacks its links, and they may be the only way to some shares.
        write_private(file.with_name(f"{file.name}.{digest(stored).hex()[:8]}.old"), stored)
    backup, _ = open_backup(content)  # a recovery must accept it
    _write_and_read_back(file, content)
    if not is_worth_a_copy:  # the peer whose note has changed asks its own owner for a copy
        return ""
    has_new_shares = old is not None and old.sharing != backup.sharing
    if has_old_channels or (has_old_settings and not has_new_shares):
        what = "wallet's present channels" if has_old_channels else "present policy, suspensions and settings"
        return f"the backup {file} now has the {what}; copy it off this device again"
    return _news_of_shares(file, backup)


def _news_of_shares(file: Path, backup: Backup) -> str:
    if backup.sharing:
        state = "final" if backup.sharing.final else "not final yet"
        return (
            f"the backup {file} now has share version {backup.sharing.epoch} ({state}); copy it off this device, "
            "since earlier copies restore only earlier shares"
        )
    return f"the backup {file} was updated; copy it again, to replace the copies that you made earlier"


def _decoded(stored: bytes) -> Backup | None:
    try:
        return decode_backup(stored).backup
    except BackupError:
        return None


def _joint_history(own: Backup, old: Backup) -> History | None:
    """Return the links of both backups, or None if the old one has none that can be used.

    A node from an old disk learns the roster links before the share links, and may never get those again.
    """
    if not old.links:
        return None
    try:
        mine, stored = history_of(own), history_of(old)
        joint = joint_history([mine, stored])
    except (BackupError, ConfigError):
        return None
    # After `assent recover --epoch`, the members can go on from an earlier epoch than the file's.
    has_forked = mine.current.id not in stored.epochs and not joint.current.follows(mine.current)
    return None if has_forked else joint


def _is_outdated(old: Backup, new: Backup, history: History, thresholds: set[int]) -> bool:
    if old.recovery_data != new.recovery_data:
        return False  # another wallet's
    if old.with_links(()) != new.with_links(()) or (new.sharing and new.sharing != old.sharing):
        return True
    return bool(_milestones(new, history, thresholds) - _milestones(old, history, thresholds))


def _milestones(backup: Backup, history: History, thresholds: set[int]) -> set[tuple[bytes | int, str]]:
    """Return what is worth a new copy: each link, its t-th signature, and its becoming final."""
    reached: set[tuple[bytes | int, str]] = set()
    for link in backup.links:
        key = id_of(link)
        reached.add((key, "linked"))
        reached.update((key, f"signed by {t}") for t in thresholds if len(link.signatures) >= t)
        epoch = None if is_share_link(link) else history.epochs.get(key)
        if epoch is not None and len(link.acknowledgements) == len(epoch.nodes.present):
            reached.update((earlier.id, "final") for earlier in epoch.line())
    if sharing := backup.sharing:
        reached.update((number, "shares final") for number in range(sharing.epoch + sharing.final))
    return reached


def _write_and_read_back(file: Path, content: bytes) -> None:
    """Replace `file`, but only once the new content has been read back from the same disk."""
    new = file.with_name(f".{file.name}.checked")
    write_private(new, content)
    try:
        if read_file(new, max_bytes=MAX_FILE_BYTES) != content:
            raise StateError(f"{new}: differs from what was written; check the disk", code="write-failed")
        move(new, file, replace=True)
    except OSError as error:
        raise StateError(f"{file}: {error.strerror}", code="write-failed") from None
