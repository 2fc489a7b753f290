"""What the handler of proposals to all nodes needs of its node."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from cluster.protocol.board.board import Board
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.machine.turn import Turn
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.policies.own_changes import Changes
from cluster.signer.node.policies.payees.payee_texts import PolicyEditor, place_of
from cluster.signer.node.policies.payees.policy_past import PolicyPast


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The node's parts. `is_settled` is False while the log may have been rolled back."""

    roster: Roster
    me: bytes
    board: Board
    judge: Judge
    wallets: Mapping[bytes, Wallet]
    changes: Changes
    past: PolicyPast
    editor: PolicyEditor
    is_settled: Callable[[], bool]
    judge_again: Callable[[Turn], object]

    def place(self, dossier: Dossier) -> bytes | None:
        """Return the id under which the policy that a proposal changes is stored, or None."""
        return place_of(dossier.wallet_id, self.judge.profiles.kept, self.wallets)
