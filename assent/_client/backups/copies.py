"""Track whether each wallet's backup has been copied off the node's disk, so that `assent doctor` can warn."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from hashlib import sha256
from pathlib import Path

from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.protocol.messages.changes.device_notes import DeviceNote, SignedNote
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.roster import Holders
from cluster.protocol.wallets.backup import MAX_FILE_BYTES
from cluster.protocol.wallets.backup_channels import channels_in

__all__ = [
    "has_complete_copy_outside",
    "has_copy_outside",
    "has_policies_outside",
    "has_shares_outside",
    "may_lack_channels",
    "no_copy_warning",
    "old_shares_warning",
    "store_copy",
]


def store_copy(
    datadir: DataDir,
    wallet_id: str,
    copy: Path,
    *,
    is_complete: bool,
    holders: Holders | None,
    is_scan: bool = False,
    notes: Sequence[SignedNote] = (),
) -> bool:
    """Record the path of a verified copy, and return True, if it `is_scan` of paper or on another disk than `datadir`.

    `is_complete` says that the copy has every owner's acknowledgement, and `holders` which later shares it restores.
    `notes` are the nodes' notes in it.
    """
    if is_scan or (exists(copy) and os.stat(copy).st_dev != os.stat(datadir.path).st_dev):
        kinds = ["outside", "complete"] if is_complete else ["outside"]
        kinds += [_policies_kind(notes)] if notes else []
        for kind in kinds + ([_shares_kind(holders)] if holders else []):
            write_private(_marker(datadir, wallet_id, kind), f"{copy.absolute()}\n".encode())
        return True
    return False


def has_copy_outside(datadir: DataDir, wallet_id: str) -> bool:
    """Return True if a copy of the wallet's backup was ever verified on paper or on another disk."""
    return exists(_marker(datadir, wallet_id, "outside"))


def no_copy_warning(name: str) -> tuple[str, str]:
    """Return what is missing while `has_copy_outside` is False for the wallet `name`, and what to do."""
    copy = f"/media/stick/{name}"
    return (
        f"no backup of wallet {name} has been verified on paper or on another disk",
        f"run `assent backup show --wallet {name} --sheet {copy}.html --out {copy}.json`, then "
        f"`assent backup check {copy}.json`; keep a copy with every seed phrase, which restores nothing without it",
    )


def has_complete_copy_outside(datadir: DataDir, wallet_id: str) -> bool:
    """Return True if such a copy is known to have every owner's acknowledgement."""
    return exists(_marker(datadir, wallet_id, "complete"))


def has_shares_outside(datadir: DataDir, wallet_id: str, holders: Holders) -> bool:
    """Return True if such a copy is known to restore the shares of this epoch."""
    if exists(_marker(datadir, wallet_id, _shares_kind(holders))):
        return True
    from assent_migrations.backup_markers import shares_kind

    return exists(_marker(datadir, wallet_id, shares_kind(holders.number)))


def has_policies_outside(datadir: DataDir, wallet_id: str, notes: Sequence[SignedNote]) -> bool:
    """Return True if such a copy is known to have the policies in these notes, or if there are none."""
    return not notes or exists(_marker(datadir, wallet_id, _policies_kind(notes)))


def old_shares_warning(name: str, holders: Holders) -> tuple[str, str]:
    """Return what is missing while `has_shares_outside` is False for the wallet `name`, and what to do."""
    return (
        f"the verified copy of wallet {name}'s backup lacks the present shares (share version {holders.number})",
        f"make a new copy with `assent backup show --wallet {name} --out FILE`, then run `assent backup check FILE`",
    )


def may_lack_channels(datadir: DataDir, wallet_id: str, name: str, present: bytes) -> bool:
    """Return True if the verified copy lacks a channel's note that the backup `present` has.

    A copy that cannot be read now, as on an unplugged disk, does if the node's own file has changed since its check.
    """
    marker, own, needed = (
        _marker(datadir, wallet_id, "outside"),
        datadir.backup_file(name),
        channels_in(present)[0],
    )
    if not needed or not exists(marker):
        return False
    try:
        copy = read_user_file(Path(os.fsdecode(marker.read_bytes()[:-1])), max_bytes=MAX_FILE_BYTES)
    except (ClusterError, OSError):
        return exists(own) and own.stat().st_mtime_ns > marker.stat().st_mtime_ns
    return not set(needed) <= set(channels_in(copy)[0])


def _policies_kind(notes: Sequence[SignedNote]) -> str:
    policies = []
    for signed in notes:
        with suppress(ValueError):
            note = decode(signed.body, DeviceNote)
            policies.append(encode((signed.node, note.policy, note.own_policies)))
    return f"policies-{sha256(b''.join(sorted(policies))).hexdigest()[:16]}"


def _shares_kind(holders: Holders) -> str:
    return f"shares-{holders.id.hex()[:16]}"  # not the epoch's number, which a rival can have too


def _marker(datadir: DataDir, wallet_id: str, kind: str) -> Path:
    return datadir.backup_dir / f"{wallet_id[:16]}.{kind}"
