"""An air-gapped signer's unlocked data directory: its addresses, backups and status."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from assent._client.backups.backups import read_backup_file
from assent._client.backups.sheet import write_sheet
from assent.events import Event, Level, Progress, ignore
from cluster.admin.facts import called, findable_index, wallet_moved
from cluster.admin.status.node_facts import backup_file_of
from cluster.errors import Refused, StateError, one_line
from cluster.features.airgap.device.round_trip import RunContext
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.main.offline_node import premises
from cluster.process.backup_files import refresh_backups
from cluster.process.party import Party, opened
from cluster.protocol.board.moves import is_moved
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.wallets.wallet_proposals import WalletProposal
from taproot import RECEIVE, WalletPath

__all__ = [
    "AirGappedSigner",
    "BackupNotice",
    "SignerStatus",
    "WalletAddress",
    "WalletStatus",
    "open_signer",
]


class BackupNotice(Event, frozen=True):
    """The backup file of a wallet was rewritten, or could not be. Either way its owner should make a new copy."""

    level: ClassVar[Level] = Level.WARNING
    wallet: str
    text: str

    def describe(self) -> str:
        """Return what happened to the file, and what to do."""
        return f"wallet {self.wallet}: {one_line(self.text)}"


@dataclass(frozen=True, slots=True)
class WalletAddress:
    """An address that the signer derived from its own copy of a wallet."""

    wallet: str
    address: str
    path: WalletPath


@dataclass(frozen=True, slots=True)
class WalletStatus:
    """One wallet on an air-gapped signer, and how far its creation has got."""

    name: str
    stage: Stage


@dataclass(frozen=True, slots=True)
class SignerStatus:
    """An air-gapped signer's status: its wallets, and the ids of changes to its policy that are still pending."""

    wallets: tuple[WalletStatus, ...]
    pending_changes: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class AirGappedSigner:
    """A signing node that is never connected to a network, opened with its keys unlocked."""

    party: Party
    premises: RunContext

    def receiving_address(self, wallet_name: str, index: int | None) -> WalletAddress:
        """Return the receiving address at `index`, or the first unused address if `index` is None."""
        wallet = self._complete_wallet(wallet_name)
        if is_moved(self.premises.node.board, wallet):
            raise wallet_moved(wallet.charter.name)
        index = findable_index(wallet, index, self._plan_called(wallet_name).declared_used[RECEIVE])
        return _address_at(wallet, WalletPath(RECEIVE, index))

    def verify_address(self, wallet_name: str, script: bytes) -> WalletAddress:
        """Find an output script among the wallet's addresses. Raise Refused if it is not within the gap limit."""
        wallet = self._complete_wallet(wallet_name)
        ends = [used + wallet.public.gap_limit for used in self._plan_called(wallet_name).declared_used]
        path = wallet.public.locate([script], max(ends)).get(script)
        if path is None or path.index >= ends[path.branch]:
            raise Refused(
                f"this is NOT an address of wallet {wallet.charter.name} (checked up to index "
                f"{ends[RECEIVE] - 1}); do not send funds to it",
                code="foreign-address",
            )
        return _address_at(wallet, path)

    def export_backup(self, wallet_name: str, file: Path) -> str:
        """Write a wallet's backup to a new file, and return the wallet's name."""
        plan = self._plan_called(wallet_name)
        write_private(file, self._backup_file(plan), replace=False)
        return plan.charter.name

    def export_sheet(self, wallet_name: str, file: Path) -> str:
        """Write a wallet's sheet to a new file, with the leaving files beside it, and return the wallet's name."""
        plan = self._plan_called(wallet_name)
        write_sheet(self.party.datadir, self._backup_file(plan), file)
        return plan.charter.name

    def store_backup(self, plan: WalletProposal) -> tuple[Path, bytes]:
        """Save the backup of a newly generated wallet in the data directory, and read it back as a check.

        Return the file's path and a value derived from the file's content. Passing that value to the node
        proves that an intact backup exists.
        """
        file = self.party.datadir.backup_file(plan.charter.name)
        write_private(file, self._backup_file(plan))
        return file, read_backup_file(file)[1].acknowledgement

    def refresh_backups(self, progress: Progress) -> None:
        """Rewrite the backups in the data directory that are outdated."""
        node, judge = self.premises.node, self.premises.judge
        refresh_backups(self.party, node, judge, lambda wallet, text: progress(BackupNotice(wallet, text)))

    def status(self) -> SignerStatus:
        """Return the signer's wallets and pending policy changes."""
        node = self.premises.node
        wallets = tuple(WalletStatus(plan.charter.name, plan.stage) for plan in node.keygen.plans.values())
        return SignerStatus(wallets, tuple(change.terms.id for change in node.policies.own.pending.values()))

    def _complete_wallet(self, name: str) -> Wallet:
        wallet = called(name, self.premises.node.keygen.wallets.values())
        if not wallet.may_receive:
            raise StateError(
                f"wallet {wallet.charter.name} is not complete on this device; run `assent offline export` on an "
                "online device, and read that bundle here with `assent offline sign`",
                code="wallet-incomplete",
            )
        return wallet

    def _plan_called(self, wallet_name: str) -> WalletProposal:
        return called(wallet_name, [plan for plan in self.premises.node.keygen.plans.values() if plan.sealed])

    def _backup_file(self, plan: WalletProposal) -> bytes:
        backup = backup_file_of(self.premises.node, self.premises.judge, self.party.roster_exact, plan)
        return backup.file.encode()


@contextmanager
def open_signer(
    datadir: DataDir, unlock: Callable[[DataDir], Seed], progress: Progress = ignore
) -> Iterator[AirGappedSigner]:
    """Lock the data directory, decrypt its seed with `unlock`, load the node, and update its backups."""
    with opened(datadir, "node") as party:
        party.need_roster()
        with premises(party, party.keys(unlock(party.datadir))) as loaded:
            signer = AirGappedSigner(party, loaded)
            signer.refresh_backups(progress)
            yield signer


def _address_at(wallet: Wallet, path: WalletPath) -> WalletAddress:
    return WalletAddress(wallet.charter.name, wallet.public.address(path), path)
