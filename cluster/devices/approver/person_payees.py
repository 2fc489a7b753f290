"""An approver's proposals to all nodes, and her replies to those of others."""

from __future__ import annotations

from cluster.protocol.board.board import Board
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_drafts import Draft, propose
from cluster.protocol.board.payee_words import title
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.payees import PayeeState
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.requests.changes.destinations_shown import WalletNames
from cluster.protocol.requests.changes.payee_proposals import Action, rule_in
from cluster.protocol.roster.roster import Roster


class PersonPayees:
    """Signs an approver's proposals and replies. `book` has those on her board."""

    def __init__(self, board: Board, wallet_names: WalletNames) -> None:
        self.me = board.me
        self.book = PayeeBook(board, wallet_names)
        self.proposed: Dossier | None = None
        """The proposal that this device made or joined last."""

    def rights(self, dossier: Dossier, roster: Roster, wall_ms: int) -> list[str]:
        """Return how this approver may reply: `consent`, `cancel`, both or none. Each node checks that again."""
        said, is_withdrawn = dossier.replies.get(self.me), not dossier.replies[dossier.proposer]
        has_ended = is_withdrawn or not any(dossier.is_open_at(node.identity) for node in roster.nodes)
        if dossier.is_lowering and has_ended and dossier.state(wall_ms) == PayeeState.IN_FORCE:
            return ["consent"] * (said is None)  # it still counts at a node that is restored or joins later
        if said is False or has_ended or dossier.has_expired(wall_ms):
            return []
        rules = [rule_in(report) for report in dossier.waiting().values()]
        if dossier.kind is Action.REMOVE:  # only a node's owner and the proposer can stop one that waits
            may_remove = not rules or any(may_send(rule, roster, self.me, yes=False) for rule in rules)
            return ["consent"] * (may_remove and said is None) + ["cancel"] * (
                self.me == dossier.proposer and bool(rules)
            )
        may_consent, may_cancel = (
            not rules or any(may_send(rule, roster, self.me, yes) for rule in rules) for yes in (True, False)
        )
        is_open = dossier.state(wall_ms) != PayeeState.CANCELLED or dossier.awaits(self.me, roster, wall_ms)
        may_cancel = may_cancel or self.me == dossier.proposer
        if dossier.is_lowering and not rules and not dossier.consenters.issuperset(dossier.changed_at()):
            may_cancel = False  # it has had its consents, so it binds the silent nodes too
        return ["consent"] * (may_consent and is_open and said is None) + ["cancel"] * may_cancel

    def offer(self, draft: Draft, roster: Roster, turn: Turn) -> None:
        """Make a proposal, or consent if the same one is pending. Raise UsageError if it cannot be made."""
        self.proposed = propose(draft, self.book, turn)
        if "consent" in self.rights(self.proposed, roster, turn.now.wall_ms):
            self.reply(self.proposed, True, roster, turn)

    def reply(self, dossier: Dossier, yes: bool, roster: Roster, turn: Turn) -> None:
        """Sign and store this approver's reply, unless it is a repeat. Raise ValueError if it is not allowed."""
        if dossier.replies.get(self.me) is yes:
            return
        if ("consent" if yes else "cancel") not in self.rights(dossier, roster, turn.now.wall_ms):
            state = (
                PayeeState.CANCELLED
                if self.me in dossier.said(yes=False)
                else dossier.state(turn.now.wall_ms)
            )
            why = (
                "needs no reply from your roles"
                if state == PayeeState.PENDING
                else f"is {state.replace('-', ' ')}"
            )
            raise ValueError(f"{title(dossier.kind, dossier.id.hex())} {why}, so no reply was sent")
        self.book.reply(dossier, yes, turn)

    def confirming(self, dossier: Dossier) -> list[bytes]:
        """Return the nodes whose reports show that they have this approver's reply, or no longer need it."""
        self.book.refresh()
        has_consented = dossier.replies.get(self.me)
        return [
            node
            for node, report in dossier.reports.items()
            if report.state != PayeeState.PENDING or (has_consented and self.me[:8] in report.consents)
        ]
