"""What the owner's commands ask of a running coordinator: it shows how things stand, and decides nothing."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from cluster.admin.facts import called, complaints_shown, text_of
from cluster.admin.replies import BackupFile, CoordinatorStatus, NodeReach, WalletMade
from cluster.admin.wallet_facts import wallet_facts
from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.plans import Stage
from cluster.errors import UsageError
from cluster.machine.step import Now, Step
from cluster.wallets.backup import backup_of, write_backup

__all__ = ["CoordinatorHandler"]

Request = Mapping[str, object]
Facts = dict[str, object]

STATES = ("open", "final", "refused", "expired", "closed")


class CoordinatorHandler:
    """The owner's side of a running coordinator: it shows how things stand, and decides nothing."""

    def __init__(self, coordinator: Coordinator, identity: bytes, roster_exact: bytes) -> None:
        self._coordinator = coordinator
        self._identity = identity
        self._roster_exact = roster_exact

    def handle(self, request: Request, now: Now, entropy: bytes) -> tuple[Facts | Struct, Step | None]:
        """Answer one request."""
        match request.get("do"):
            case "status":
                return self._status(now), None
            case "wallets":
                makings = self._coordinator.keygen.makings.values()
                made = [making for making in makings if making.stage in {Stage.MADE, Stage.COMPLETE}]
                wallets = self._coordinator.keygen.wallets
                return {"wallets": [wallet_facts(wallets[m.charter.wallet_id], m.stage) for m in made]}, None
            case "backup":
                return self._backup(text_of(request, "wallet")), None
            case _:
                raise UsageError(
                    "a coordinator does not know this command; nodes decide, not the coordinator"
                )

    def _status(self, now: Now) -> CoordinatorStatus:
        coordinator, roster = self._coordinator, self._coordinator.roster
        counts, makings = coordinator.signing.jobs.counts(), coordinator.keygen.makings.values()
        return CoordinatorStatus(
            role="coordinator",
            name=roster.name_of(self._identity),
            network=roster.network,
            records=coordinator.head.height,
            record_head=coordinator.head.hash.hex(),
            nodes=tuple(NodeReach(one.name, coordinator.reach(one.identity, now)) for one in roster.nodes),
            wallets=tuple(WalletMade(one.charter.name, one.stage, one.code) for one in makings),
            requests={state: counts.get(state, 0) for state in STATES},
            complaints=complaints_shown(coordinator.complaints.counts, roster),
            dropped=complaints_shown(coordinator.complaints.dropped, roster),
        )

    def _backup(self, name: str) -> BackupFile:
        makings = self._coordinator.keygen.makings.values()
        making = called(name, (making for making in makings if making.recovery_data))
        wallet = self._coordinator.keygen.wallets[making.charter.wallet_id]
        acks = (
            tuple(making.acks[i] for i in range(making.charter.n)) if making.stage == Stage.COMPLETE else ()
        )
        backup = backup_of(
            self._roster_exact, wallet, making.exact, acks, self._coordinator.keygen.wallets.values()
        )
        return BackupFile(making.charter.name, making.stage, write_backup(backup).decode())
