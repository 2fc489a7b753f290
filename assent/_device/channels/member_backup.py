"""Writes and verifies a member's backup of a new channel wallet, as the other owners approve it."""

from __future__ import annotations

import os
import time
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from assent._client.backups.backups import VerifiedCopy, read_backup_file, verify_copy
from assent._device.approving.approvals import find_matter
from assent.events import Event, Progress
from assent.node import Node
from cluster.admin.control.pending import WalletProposed
from cluster.errors import ClusterError, StateError, Waiting
from cluster.io.presence import exists
from cluster.io.storage.files import write_private
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.charter import Charter

__all__ = ["GIVEN_UP", "back_up_when_made", "backup_path"]

GIVEN_UP = (
    "the coordinator reports that this proposal was declined or has failed; run `assent channel setup` again"
)

_POLL_S = 0.3


class AwaitingOwners(Event, frozen=True):
    """A new wallet waits for the other owners' `what`."""

    what: str

    def describe(self) -> str:
        """Return what is awaited, and where to see more."""
        return (
            f"waiting for the other owners' {self.what}; `assent channel setup` shows who is missing "
            "(after Ctrl-C, run this command again)"
        )


def backup_path(charter: Charter, typed: str) -> Path:
    """Return the file for a typed file or folder. Raise StateError if it cannot be written, or holds something else."""
    path = Path(os.path.expanduser(typed))
    if os.path.isdir(path) or typed.endswith("/"):
        path /= f"{charter.name}.json"
    if not os.path.isdir(path.parent):
        raise StateError(f"{path.parent}: no such folder; check the path", code="folder-missing")
    if not os.access(path.parent, os.W_OK):
        raise StateError(f"{path.parent}: cannot write there; choose another folder", code="write-failed")
    if not os.path.lexists(path):
        return path
    with suppress(ClusterError):
        if read_backup_file(path)[1].wallet_id == charter.wallet_id:
            return path
    raise StateError(f"{path}: already exists; choose another file", code="file-exists")


def back_up_when_made(
    node: Node, subject: str, charter: Charter, path: Path, timeout_s: int, progress: Progress
) -> VerifiedCopy:
    """Wait for the key, and verify its backup at `path`. Write it again once it has every owner's acknowledgement.

    Raises:
        Waiting: other owners are missing. Call again to resume.
        StateError: the proposal has ended without a wallet.
    """
    deadline_s = time.monotonic() + timeout_s
    _wait(node, subject, {Stage.MADE, Stage.COPIED, Stage.COMPLETE}, "approvals", deadline_s, progress)
    _write(node, charter, path)
    verify_copy(node.datadir, path, lambda event: None)
    _wait(node, subject, {Stage.COMPLETE}, "backups", deadline_s, progress)
    _write(node, charter, path)
    return verify_copy(node.datadir, path, progress)


def _write(node: Node, charter: Charter, path: Path) -> None:
    content, own = node.backup(charter.name).file.encode(), node.datadir.backup_file(charter.name)
    if not exists(own):  # from now on, the node keeps this file up to date
        write_private(own, content)
    # A finished copy may list channels or shares that this node has lost.
    if not exists(backup_path(charter, str(path))) or not read_backup_file(path)[1].may_receive:
        write_private(path, content)


def _wait(
    node: Node, subject: str, stages: Collection[str], what: str, deadline_s: float, progress: Progress
) -> None:
    is_told = False
    while (matter := find_matter(node, subject)).state not in stages:
        is_late = isinstance(matter, WalletProposed) and matter.expires_at_ms < time.time() * 1000
        if matter.state in {Stage.FAILED, Stage.DECLINED} or (matter.state == Stage.AGREED and is_late):
            raise StateError(
                "this proposal has ended without a wallet; run `assent channel setup` again",
                code="proposal-ended",
            )
        if matter.state in {Stage.AGREED, Stage.UNDECIDED} and node.member_needs(subject).is_given_up:
            raise StateError(GIVEN_UP, code="proposal-ended")
        if time.monotonic() >= deadline_s:
            raise Waiting(
                f"your approval is stored, but the other owners' {what} are missing; run this command again to finish",
                code="keygen-waiting",
            )
        if not is_told:
            progress(AwaitingOwners(what))
            is_told = True
        time.sleep(_POLL_S)
