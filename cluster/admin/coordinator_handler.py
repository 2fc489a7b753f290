"""Handle the control requests that a running coordinator receives."""

from __future__ import annotations

from msgspec import UNSET

from cluster.admin.control.member_requests import ExportMembers, ListMembers
from cluster.admin.control.replies import BackupFile, CoordinatorWallets
from cluster.admin.control.requests import GetBackup, GetCoordinatorStatus, ListCoordinatorWallets
from cluster.admin.control.status_replies import CoordinatorStatus, NodeReach, WalletMade
from cluster.admin.control.verbs import VerbTable, controlled, query, with_sections
from cluster.admin.facts import called, complaints_shown
from cluster.admin.members.member_files import roster_store_copy
from cluster.admin.members.member_views import members_shown
from cluster.admin.wallet_facts import wallet_facts
from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.wallets.keygens import Stage
from cluster.protocol.board.moves import is_moved
from cluster.protocol.machine.step import Now
from cluster.protocol.members.copies import with_history
from cluster.protocol.wallets.backup import backup_of, write_backup
from cluster.protocol.wallets.backup_channels import Rules
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["CoordinatorHandler"]

STATES = ("open", "final", "refused", "expired", "closed")


class CoordinatorHandler(VerbTable):
    """Answers a coordinator's control socket requests. All are read-only, because only nodes make decisions."""

    def __init__(self, coordinator: Coordinator, identity: bytes, roster_exact: bytes) -> None:
        self._coordinator = coordinator
        self._identity = identity
        self._roster_exact = roster_exact
        verbs = (
            query(GetCoordinatorStatus, lambda _, now: self._status(now)),
            query(ListCoordinatorWallets, lambda _, now: self._wallets()),
            query(GetBackup, lambda request, _: self._backup(request.wallet)),
            query(
                ListMembers,
                lambda _, now: members_shown(
                    coordinator.roster_store, coordinator.members, wall_ms=now.wall_ms
                ),
            ),
            query(ExportMembers, lambda _, now: roster_store_copy(coordinator.roster_store)),
            *(verb for feature in controlled(coordinator.parts) for verb in feature.verbs(coordinator)),
        )
        super().__init__(verbs, {}, "a coordinator does not support this command; run it on a node")

    def _wallets(self) -> CoordinatorWallets:
        keygen = self._coordinator.keygen
        made = [making for making in keygen.makings.values() if making.stage in {Stage.MADE, Stage.COMPLETE}]
        staged = ((keygen.wallets[making.charter.wallet_id], making.stage) for making in made)
        board = self._coordinator.board
        return CoordinatorWallets(
            [wallet_facts(wallet, stage, is_moved=is_moved(board, wallet)) for wallet, stage in staged]
        )

    def _status(self, now: Now) -> CoordinatorStatus:
        coordinator, roster = self._coordinator, self._coordinator.roster
        counts, makings = coordinator.signing.jobs.counts(), coordinator.keygen.makings.values()
        status = CoordinatorStatus(
            role="coordinator",
            name=roster.name_of(self._identity),
            network=roster.network,
            records=coordinator.head.height,
            other_releases=tuple(coordinator.members.mismatches().values()),
            record_head=coordinator.head.hash.hex(),
            nodes=tuple(
                NodeReach(entry.name, coordinator.reach(entry.identity, now)) for entry in roster.nodes
            ),
            wallets=tuple(WalletMade(entry.charter.name, entry.stage, entry.code) for entry in makings),
            requests={state: counts.get(state, 0) for state in STATES},
            complaints=complaints_shown(coordinator.complaints.counts, roster),
            dropped=complaints_shown(coordinator.complaints.dropped, roster),
            air_gapped=tuple(n.name for n in roster.nodes if n.identity in coordinator.air_gapped) or UNSET,
        )
        return with_sections(status, coordinator, coordinator.parts, now)

    def _backup(self, name: str) -> BackupFile:
        makings = self._coordinator.keygen.makings.values()
        making = called(name, (making for making in makings if making.recovery_data))
        wallet = self._coordinator.keygen.wallets[making.charter.wallet_id]
        acks = (
            tuple(making.acks[i] for i in range(making.charter.n)) if making.stage == Stage.COMPLETE else ()
        )
        wallets, history = self._coordinator.keygen.wallets.values(), self._coordinator.roster_store.history
        backup = with_history(backup_of(self._roster_exact, wallet, making.exact, acks, wallets), history)
        rules = Rules(notes=() if is_channel_wallet(making.charter) else self._coordinator.notes.signed)
        return BackupFile(making.charter.name, making.stage, write_backup(backup, rules=rules).decode())
