"""Handle the control requests that a running coordinator receives."""

from __future__ import annotations

from msgspec import UNSET, Struct

from cluster.admin.facts import called, complaints_shown
from cluster.admin.member_files import board_copy
from cluster.admin.member_requests import ExportMembers, ListMembers
from cluster.admin.member_views import members_shown
from cluster.admin.replies import BackupFile, CoordinatorStatus, CoordinatorWallets, NodeReach, WalletMade
from cluster.admin.request_fields import Json
from cluster.admin.requests import GetBackup, GetCoordinatorStatus, ListCoordinatorWallets, by_verb
from cluster.admin.wallet_facts import wallet_facts
from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.keygens import Stage
from cluster.errors import UsageError
from cluster.machine.step import Now, Step
from cluster.members.copies import with_history
from cluster.wallets.backup import backup_of, write_backup

__all__ = ["COORDINATOR_VERBS", "CoordinatorHandler"]

COORDINATOR_VERBS = by_verb(
    GetCoordinatorStatus, ListCoordinatorWallets, GetBackup, ListMembers, ExportMembers
)
STATES = ("open", "final", "refused", "expired", "closed")


class CoordinatorHandler:
    """Answers a coordinator's control socket requests. All are read-only, because only nodes make decisions."""

    def __init__(self, coordinator: Coordinator, identity: bytes, roster_exact: bytes) -> None:
        self._coordinator = coordinator
        self._identity = identity
        self._roster_exact = roster_exact

    def handle(self, request: Json, now: Now, entropy: bytes) -> tuple[Struct, Step | None]:
        """Return `(reply, None)` for one control request. The None means that there are no records to commit."""
        request_type = COORDINATOR_VERBS.get(str(request.get("do")))
        match request_type and request_type.from_json(request):
            case GetCoordinatorStatus():
                return self._status(now), None
            case ListCoordinatorWallets():
                return self._wallets(), None
            case GetBackup(wallet):
                return self._backup(wallet), None
            case ListMembers():
                return members_shown(self._coordinator.board, self._coordinator.members), None
            case ExportMembers():
                return board_copy(self._coordinator.board), None
            case _:
                raise UsageError(
                    "a coordinator does not support this command; run it on a node", code="unknown-verb"
                )

    def _wallets(self) -> CoordinatorWallets:
        keygen = self._coordinator.keygen
        made = [making for making in keygen.makings.values() if making.stage in {Stage.MADE, Stage.COMPLETE}]
        return CoordinatorWallets(
            [wallet_facts(keygen.wallets[making.charter.wallet_id], making.stage) for making in made]
        )

    def _status(self, now: Now) -> CoordinatorStatus:
        coordinator, roster = self._coordinator, self._coordinator.roster
        counts, makings = coordinator.signing.jobs.counts(), coordinator.keygen.makings.values()
        offered = {roster.name_of(node): key.hex() for node, key in coordinator.oracles.offered.items()}
        return CoordinatorStatus(
            role="coordinator",
            name=roster.name_of(self._identity),
            network=roster.network,
            records=coordinator.head.height,
            record_head=coordinator.head.hash.hex(),
            nodes=tuple(
                NodeReach(entry.name, coordinator.reach(entry.identity, now)) for entry in roster.nodes
            ),
            wallets=tuple(WalletMade(entry.charter.name, entry.stage, entry.code) for entry in makings),
            requests={state: counts.get(state, 0) for state in STATES},
            complaints=complaints_shown(coordinator.complaints.counts, roster),
            dropped=complaints_shown(coordinator.complaints.dropped, roster),
            oracles_offered=offered or UNSET,
        )

    def _backup(self, name: str) -> BackupFile:
        makings = self._coordinator.keygen.makings.values()
        making = called(name, (making for making in makings if making.recovery_data))
        wallet = self._coordinator.keygen.wallets[making.charter.wallet_id]
        acks = (
            tuple(making.acks[i] for i in range(making.charter.n)) if making.stage == Stage.COMPLETE else ()
        )
        wallets, history = self._coordinator.keygen.wallets.values(), self._coordinator.board.history
        backup = with_history(backup_of(self._roster_exact, wallet, making.exact, acks, wallets), history)
        return BackupFile(making.charter.name, making.stage, write_backup(backup).decode())
