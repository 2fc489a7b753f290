"""Follows the restores and tightenings in a node's log, which decide what older proposals may still do."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.board.board import Board
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import NodeJoined
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.signer.payees import PayeeTimed, ProposalEnded
from cluster.signer.node.policies.own_changes import is_set_at_once


@dataclass(frozen=True, slots=True)
class Tightening:
    """A policy that an owner set at once, the one before it, and the number of the node's last statement then."""

    old: PolicyRecord | None
    new: PolicyRecord
    number: int


class PolicyPast:
    """When a node was last restored, and how its owner has tightened the policy of each wallet id."""

    def __init__(self, board: Board) -> None:
        self._board = board
        self.restored_ms = 0
        self.tightenings: dict[bytes, list[Tightening]] = {}
        self._policies: dict[bytes, PolicyRecord] = {}
        self._is_newly_restored = False
        """True from a recovery with an unconfirmed date until the next start."""
        self._previous: Body | None = None

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        match entry:
            case RecoveredRecord():
                self._is_newly_restored = not entry.confirmed
                self.restored_ms = entry.at_ms if entry.confirmed else max(self.restored_ms, entry.at_ms)
            case NodeJoined():
                self.restored_ms = max(self.restored_ms, entry.at_ms)
            case BootRecord() if self._is_newly_restored:
                # The clock may have been slow at the recovery, and proposals can arrive before peers confirm it.
                self._is_newly_restored = False
                self.restored_ms = max(self.restored_ms, entry.at_ms)
            case PolicyRecord():
                if is_set_at_once(entry, self._previous) and not self._was_proposed(entry):
                    old = self._policies.get(wallet_id) or self._policies.get(NO_WALLET)
                    self.tightenings.setdefault(wallet_id, []).append(
                        Tightening(old, entry, self._board.count)
                    )
                self._policies[wallet_id] = entry
        self._previous = entry

    def _was_proposed(self, policy: PolicyRecord) -> bool:
        """The records must tell, because an owner can also tighten a policy while the node is stopped."""
        return isinstance(self._previous, ProposalEnded | PayeeTimed) and self._previous.at_ms == policy.at_ms
