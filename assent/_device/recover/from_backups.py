"""Restore a node from its seed phrase and its wallets' backups. It gets its shares and rules, but not its history."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from assent._client.backups.backups import report_shares
from assent._client.backups.swaps import records_of_swaps, swaps_of_file
from assent._device.directory.anchors import (
    anchor_beside,
    anchor_command,
    anchored,
    new_anchor,
    report_anchor,
)
from assent._device.directory.datadir import make_datadir, unused_datadir
from assent._device.policies.ready import built_in_policy_texts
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
from assent._device.recover.companions import recover_companions
from assent._device.recover.epochs import known_epochs
from assent._device.recover.events import (
    AnchorSuggested,
    ChannelsForgotten,
    EpochRestored,
    NewWordsNeeded,
    OtherSharings,
    OtherWallets,
    RestoredFromBackups,
)
from assent._device.recover.policies import PolicyOffer
from assent._device.recover.settings import (
    asking_as_before,
    configs_in,
    restored_config,
    settings_restored,
    usable_here,
)
from assent.events import Progress
from cluster.devices.taking import Read
from cluster.features.pairing.restored_policies import note_records, notes_of, restorable
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.files import write_private
from cluster.process.settings.config import Config
from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.history import History
from cluster.protocol.members.targets import Target
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note
from cluster.protocol.wallets.backup import (
    MAX_FILE_BYTES,
    decode_backup,
    every_wallet,
    made_ms_in,
    write_backup,
)
from cluster.protocol.wallets.backup_channels import NO_RULES, Rules, channels_in, settings_in
from cluster.protocol.wallets.backup_file import swaps_in
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.recovery.recovering import newest_settings, recovery_records, settings_records

__all__ = ["RecoveredNode", "recover_from_backups"]


class RecoveredNode(Recovered, frozen=True):
    """The result of restoring a node from its seed phrase and wallet backups.

    `beside` lists the other roles on the same device that were restored too: `coordinator`, `client`, or
    neither.
    """

    anchor: str
    wallets: tuple[str, ...]
    budgets: str
    beside: tuple[str, ...]
    has_policy: bool = False


def recover_from_backups(
    options: RecoveryOptions, backup_files: Sequence[Path], anchor: str, prompts: Prompts, progress: Progress
) -> RecoveredNode:
    """Write a new data directory for a node, from its seed phrase and at least one wallet backup.

    `anchor` is the path for a new anchor file (rollback detection), or "".
    """
    whole, whole_history, _ = newest = known_epochs(backup_files, None, 0)
    backups, history, roster = known_epochs(backup_files, None, options.epoch) if options.epoch else newest
    sharings = partial(other_sharings, whole_history, [wallet for _, wallet in backups])
    check_network(options.network, roster)
    check_name(roster, roster.nodes, "node", options.name, sharings)
    datadir = unused_datadir(options.root, roster.network)
    anchor = new_anchor(anchor, "node", datadir)
    seed = prompts.seed()
    entry = entry_of_seed(roster, roster.nodes, options.name, seed, progress, sharings)
    config = Config("node", entry.name, roster.network, anchor=anchor)
    part = verified_part(roster, config, seed, entry)
    confirm_roster(prompts, roster)
    records = recovery_records(backups, seed.keys(roster.network), entry, at_ms=now_ms(), random=os.urandom)
    records += _wallet_records(options, backup_files, backups, progress)
    keys, given = (
        seed.keys(roster.network),
        [read_user_file(it, max_bytes=MAX_FILE_BYTES) for it in backup_files],
    )
    rules = [decode_backup(file).rules for file in given]
    notes = notes_of(rules, roster)
    own = notes[entry.identity].note if entry.identity in notes else None
    settings, sealed = newest_settings([*map(settings_in, given), own.settings if own else b""], keys)
    records += [*settings_records(settings, sealed, now_ms()), *note_records(notes.values(), now_ms())]
    files = _backup_files(given, whole, sealed, Rules(notes=tuple(noted.signed for noted in notes.values())))
    kept = usable_here(configs_in(settings), progress)
    config = asking_as_before(restored_config(config, kept), own, progress)
    names = {wallet.wallet_id: wallet.charter.name for _, wallet in every_wallet(backups)}
    found = restorable(rules, keys, roster, built_in_policy_texts())
    offer = PolicyOffer(entry, roster, names, {key: noted.note for key, noted in notes.items()}, found)
    records += offer.decide(prompts.restores_policy, now_ms(), progress)
    passphrase = prompts.new_passphrase()
    companions = recover_companions(
        options, datadir, seed, history, roster, passphrase, backups, kept, progress
    )
    if (
        companions and not config.anchor
    ):  # only `assent start` creates companions, and it creates an anchor too
        config = replace(config, anchor=anchor_beside(datadir))
    with anchored(config, seed):
        make_datadir(datadir, config, seed, part, passphrase, options.cost, records=records)
    seed.wipe()
    for name, content in files.items():
        write_private(datadir.backup_file(name), content)
    _report_shares(backups, () if options.epoch else sharings(entry.identity), progress)
    progress(RestoredFromBackups())
    progress(settings_restored(settings, settings.suspended if settings else (), roster, companions))
    progress(NewWordsNeeded(config.name))
    progress(EpochRestored(history.current.number))
    if anchor == config.anchor:  # otherwise it is where `assent start` had put it
        report_anchor(config, datadir, progress)
    if not config.anchor and (path := anchor_beside(datadir)):
        progress(AnchorSuggested(anchor_command(path, datadir)))
    offer.report(datadir, progress)
    report_incomplete(backups, "node", progress)
    _report_other_wallets(history, entry.identity, backups, progress)
    return RecoveredNode(
        *recovered_fields(config, datadir),
        anchor=config.anchor,
        wallets=tuple(wallet.charter.name for _, wallet in every_wallet(backups)),
        budgets="exhausted",
        beside=companions,
        has_policy=offer.is_accepted,
    )


def _wallet_records(
    options: RecoveryOptions, backup_files: Sequence[Path], backups: Sequence[Read], progress: Progress
) -> list[Record]:
    """Return the records of each wallet's used addresses, swaps and notes of channels.

    A file's creation date is left out. Nobody signs it, and a late one would make the scan skip coins.
    """
    at_ms, wallets = now_ms(), [wallet for _, wallet in backups]
    used = UsedRecord.by_owner(at_ms, options.next_receive, options.next_change)
    records = [note(used, wallet.wallet_id) for _, wallet in every_wallet(backups)]
    for path, wallet in zip(backup_files, wallets, strict=True):
        records += records_of_swaps(swaps_of_file(progress, path), wallet, at_ms)
        if is_channel_wallet(wallet.charter):
            from assent._device.channels.recover import channel_records

            records += channel_records(path, wallet, at_ms, progress)
    return records


def _backup_files(
    originals: Sequence[bytes], backups: Sequence[Read], settings: bytes, rules: Rules
) -> dict[str, bytes]:
    """Return each backup as a file, by wallet name. The node keeps it, and updates it when it is outdated."""
    files = {}
    for given, (backup, wallet) in zip(originals, backups, strict=True):
        files[wallet.charter.name] = write_backup(
            backup,
            made_ms_in(given),
            swaps_in(given)[0],
            channels_in(given)[0],
            b"" if is_channel_wallet(wallet.charter) else settings,
            NO_RULES if is_channel_wallet(wallet.charter) else rules,
        )
    return files


def _report_shares(backups: Sequence[Read], others: tuple[str, ...], progress: Progress) -> None:
    for backup, wallet in backups:
        report_shares(wallet.charter.name, backup.sharing, progress)
        if is_channel_wallet(wallet.charter):
            progress(ChannelsForgotten(wallet.charter.name))
    if others:
        progress(OtherSharings(others))


def _report_other_wallets(history: History, me: bytes, backups: Sequence[Read], progress: Progress) -> None:
    restored = {wallet.wallet_id for _, wallet in every_wallet(backups)}
    held = (target.origin for target in history.current.targets.values() if me in target.holders)
    if others := sorted(origin.name for origin in held if origin.wallet_id not in restored):
        progress(OtherWallets(tuple(others)))


# Tells which `--epoch` restores which holders of a key, for an owner whose seed phrases are of different times.


@dataclass(frozen=True, slots=True)
class _Sharing:
    """The holders and threshold of a key, and the newest roster epoch that has all of them."""

    t: int
    holders: tuple[bytes, ...]
    epoch: int


def other_sharings(history: History, restored: Iterable[Wallet], node: bytes) -> tuple[str, ...]:
    """Describe each set of holders that includes `node`, newest first, except those of the `restored` wallets.

    For a node that has been removed, even those are described.
    """
    lines = []
    for wallet in restored:
        members = tuple(member.identity for member in wallet.charter.members)
        seen = set() if node in history.removed else {(wallet.charter.t, members)}
        for sharing in sorted(_sharings(history, wallet.first_charter), key=lambda found: -found.epoch):
            if node in sharing.holders and (sharing.t, sharing.holders) not in seen:
                seen.add((sharing.t, sharing.holders))
                names = ", ".join(_name(history, key) for key in sharing.holders)
                lines.append(
                    f"--epoch {sharing.epoch} (wallet {wallet.charter.name}: {sharing.t} of {names})"
                )
    return tuple(lines)


def _sharings(history: History, first: Charter) -> Iterator[_Sharing]:
    chain = chain_of(history, first)
    dealt = [] if chain is None else [epoch.target for epoch in chain.epochs.values() if epoch.parent]
    made = (None, first.t, tuple(member.identity for member in first.members))
    for target, t, holders in (made, *((target, target.t, target.holders) for target in dealt)):
        for epoch in history.current.line():
            wanted = None if chain is None else epoch.targets.get(chain.origin.key_id)
            if _id(wanted) == _id(target) and epoch.nodes.present.keys() >= set(holders):
                yield _Sharing(t, holders, epoch.number)
                break


def _id(target: Target | None) -> bytes:
    return b"" if target is None else target.id


def _name(history: History, key: bytes) -> str:
    return history.nodes[key].name + " (old)" * (key in history.removed)
