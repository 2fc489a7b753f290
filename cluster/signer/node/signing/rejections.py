"""Applies the approvers' rejections and releases as they reach a node's board, and ends the rejections in time."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.protocol.board.board import Board
from cluster.protocol.board.holds import suspenders
from cluster.protocol.board.rejections import is_by_approver, payee_hash, releases_of
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.rejections import Rejected
from cluster.protocol.records.rejections import RejectionLifted, RejectionRecord
from cluster.protocol.requests.precedents import payees_of
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.requests.rejections import Rejection
from cluster.signer.node.signing.signing import SigningHandler

CHECK_EVERY_MS = 5_000

_FEWEST_TO_OVERRULE = 2
"""A suspension is one node's own word, so a stolen node could claim one."""


def is_overruled(roster: Roster, board: Board, person: bytes, wallet: Wallet) -> bool:
    """Return True if the nodes that have suspended an approver could sign alone. A newcomer then follows them."""
    others = filter(roster.node, suspenders(board, person) - {board.me})
    return len(wallet.charter.participants(others)) >= max(wallet.charter.t, _FEWEST_TO_OVERRULE)


class RejectionHandler(Part):
    """Stores the effect of each statement whose author is an approver of its wallet, or becomes one while it runs."""

    def __init__(self, roster: Roster, board: Board, signing: SigningHandler) -> None:
        self._roster = roster
        self._board = board
        self._signing = signing
        self._tickets = signing.tickets
        self._rejections = signing.tickets.precedents.rejections
        self._due_ms = 0
        self._ends_by_date = False
        self._has_read_board = False
        board.watch([StatementKind.REJECTION], self._rejected)
        board.watch([StatementKind.RELEASE], self._released)
        board.watch([StatementKind.HOLD, StatementKind.RELEASE], self._follow_suspensions)

    def _rejected(self, statements: Sequence[Kept], turn: Turn) -> None:
        counted = (kept for kept in statements if is_by_approver(self._roster, kept.statement))
        new = [kept for kept in counted if kept.id not in self._rejections.by_id]
        for kept in new:
            self._store(kept, turn)
            self._lift(self._rejections.by_id[kept.id], turn)
        self._judge_again([self._rejections.by_id[kept.id] for kept in new], turn)

    def _store(self, kept: Kept, turn: Turn) -> None:
        booked = self._tickets.booked.get(kept.statement.wallet_id)
        stopped = [] if booked is None else booked.stopped_by(kept.author, kept.read(Rejected).spend_id)
        turn.store(RejectionRecord(turn.now.wall_ms, kept.signed, bool(stopped)))
        for trace in stopped:
            for coordinator in turn.coordinators:
                self._signing.intake.send_ended(trace, coordinator, turn)

    def _released(self, statements: Sequence[Kept], turn: Turn) -> None:
        named = dict.fromkeys(key for kept in statements for key in kept.statement.after)
        known = [self._rejections.by_id[key] for key in named if key in self._rejections.by_id]
        self._judge_again([rejection for rejection in known if self._lift(rejection, turn)], turn)

    def _lift(self, rejection: Rejection, turn: Turn) -> bool:
        """Store the releases of a rejection, which may have arrived before it. Return True if one is new."""
        if not is_by_approver(self._roster, rejection.statement):
            return False
        approved = {release.subject for release in releases_of(self._board, rejection.id, rejection.person)}
        new = sorted(approved - rejection.approved) if rejection.is_standing else []
        for psbt_id in new:
            turn.store(RejectionLifted(turn.now.wall_ms, rejection.id, psbt_id))
        return bool(new)

    def _judge_again(self, changed: Sequence[Rejection], turn: Turn) -> None:
        """Judge the open requests for the spends and payees of these rejections."""
        spend_ids = {rejection.body.spend_id for rejection in changed}
        payees = {hashed for rejection in changed for hashed, _ in rejection.body.payments}
        for ticket in self._tickets.live() if changed else ():
            is_same = ticket.subject.spend_id in spend_ids
            if is_same or not payees.isdisjoint(map(payee_hash, payees_of(ticket.subject))):
                self._signing.verdicts.again(ticket, turn, "person-said", at_once=is_same)

    # Other nodes' suspensions.

    def _follow_suspensions(self, statements: Sequence[Kept], turn: Turn) -> None:
        if self._rejections.by_id and any(self._roster.node(kept.author) for kept in statements):
            self._signing.verdicts.judge_all(turn, quietly=True)

    # Time.

    def end_by_date(self, turn: Turn) -> None:
        """End the rejections by the present date, at an air-gapped signer, where no time passes safely.

        That of a request which it holds goes on, since the coordinator could falsify a bundle's date.
        """
        self._ends_by_date = True
        self._due_ms = 0
        self.tick(turn)

    def tick(self, turn: Turn) -> int | None:
        """Note which rejections have ended, and judge the requests that waited for their authors."""
        if not self._has_read_board:  # a new roster starts a new handler, and may have come after a rejection
            self._has_read_board = True
            stored = self._board.of_kind(StatementKind.REJECTION)
            self._rejected([kept for kept in stored if turn.now.wall_ms < kept.statement.until_ms], turn)
        if not self._rejections.by_id:
            return None
        if turn.now.monotonic_ms >= self._due_ms:
            self._due_ms = turn.now.monotonic_ms + CHECK_EVERY_MS
            applied = self._rejections.by_id.values()
            changed = [it for it in applied if it.is_running != self._is_running(it, turn.now)]
            for rejection in changed:
                rejection.is_running = not rejection.is_running
            self._judge_again(changed, turn)
        return self._due_ms

    def _is_running(self, rejection: Rejection, now: Now) -> bool:
        if self._ends_by_date and not self._tickets.keeps(rejection.statement.subject):
            return now.wall_ms < rejection.statement.until_ms
        kept = self._board.get(rejection.id)
        return kept is not None and self._board.is_running(kept, now)
