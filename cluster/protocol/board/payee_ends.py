"""What a node has decided about each proposal to all nodes, and the reports that it signs of that."""

from __future__ import annotations

from collections import defaultdict

from msgspec.structs import replace

from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.statements import Kept, parse, statement_id
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PayeeReport, PayeeState
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.payees import PayeeStatement, PayeeTimed, ProposalEnded, StopsLifted
from policy.budget.elapsed import Moment

_DATE_SLACK_MS = 60_000
"""A report is signed again only if the end of its cooldown has moved further than this."""


class Decisions:
    """The state that a node's records build. Its own report in each dossier comes from here, never from the board."""

    def __init__(self, book: PayeeBook) -> None:
        self._book = book
        self._me = book.board.me
        self.ends: dict[bytes, ProposalEnded] = {}
        self.timed: dict[bytes, PayeeTimed] = {}
        self._lifted = defaultdict[tuple[bytes, bytes], set[str]](set)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        match entry:
            case PayeeTimed():
                self.timed[entry.proposal_id] = entry
            case ProposalEnded():
                self.ends[entry.proposal_id] = entry
                if (dossier := self._book.dossiers.get(entry.proposal_id)) is not None:
                    dossier.reports[self._me] = report_of(entry)
            case StopsLifted():
                for stop_id in entry.stop_ids:
                    self._lifted[stop_id, wallet_id].update(entry.subjects)
            case PayeeStatement():
                self._read_old(entry)

    def _read_old(self, entry: PayeeStatement) -> None:
        from assent_migrations.payees import read_statement

        author, said = read_statement(entry)
        dossier = self._book.dossiers.get(entry.proposal_id)
        if isinstance(said, Dossier):
            if dossier is None:
                self._book.add(said)
        elif dossier is not None and isinstance(said, bool):
            dossier.add_reply(author, yes=said)
        elif dossier is not None and isinstance(said, PayeeReport):
            dossier.reports[author] = said
            if author == self._me:
                self.ends[dossier.id] = _record(dossier, said, entry.at_ms, is_final=True)

    def needs(self, entry: Body) -> bool:
        """Return False for a record of a proposal that has been forgotten."""
        if isinstance(entry, PayeeStatement | PayeeTimed | ProposalEnded):
            return entry.proposal_id in self.ends or entry.proposal_id in self._book.dossiers
        return True

    def forget(self, now_ms: int) -> None:
        """Drop the ended proposals that the board no longer keeps. The end of one that took effect stays."""
        for key, end in [item for item in self.ends.items() if item[1].until_ms <= now_ms]:
            dossier = self._book.dossiers.get(key)
            if dossier is not None and dossier.is_open_at(self._me):  # it was reopened
                continue
            took_effect = end.state in {PayeeState.IN_FORCE, PayeeState.REMOVED}
            if dossier is not None and (dossier.statement is not None or not took_effect):
                self._book.drop(dossier)
            if not took_effect:
                del self.ends[key]
                self.timed.pop(key, None)

    def recall(self, record: StatementKept) -> Dossier | None:
        """Return the dossier of a stored proposal, or None. Of a forgotten one that took effect, it has only that."""
        key = statement_id(record.signed)
        if key in self._book.dossiers or key not in self.ends:
            return self._book.dossiers.get(key)
        statement, body = parse(record.signed)
        since = Moment(record.policy_ms, record.is_sure)
        dossier = Dossier.of(Kept(key, record.signed, statement, body, 0, record.at_ms, since))
        dossier.reports[self._me] = report_of(self.ends[key])
        return dossier

    def end(self, dossier: Dossier, report: PayeeReport, turn: Turn, *, is_final: bool = True) -> None:
        """Store how a proposal has ended here, unless that is stored."""
        record, earlier = _record(dossier, report, turn.now.wall_ms, is_final), self.ends.get(dossier.id)
        if earlier is None or replace(earlier, at_ms=record.at_ms) != record:
            turn.store(record)
        dossier.reports[self._me] = report_of(record)

    def lift(self, permit: Dossier, place: bytes, turn: Turn) -> None:
        """Store which stops a permit overrides, since it expires and they may come any time later."""
        open_ids = sorted(key for key in permit.after if key not in self.ends or not self.ends[key].is_final)
        if open_ids:
            turn.store(StopsLifted(turn.now.wall_ms, tuple(open_ids), tuple(sorted(permit.subjects))), place)

    def lifted(self, stop: Dossier, place: bytes) -> frozenset[str]:
        """Return the addresses or amounts of a stop for which a permit that names it has taken effect."""
        return frozenset(self._lifted.get((stop.id, place), ()))

    def publish(self, dossier: Dossier, turn: Turn) -> None:
        """Sign this node's report, unless the one on the board says the same."""
        board, report = self._book.board, dossier.reports[self._me]
        signed = (kept for kept in board.on(StatementKind.REPORT, dossier.id) if kept.author == self._me)
        is_known = any(_says_the_same(kept.read(PayeeReport), report, turn.now.wall_ms) for kept in signed)
        if not is_known and board.get(dossier.id) is not None:
            board.sign(turn, StatementKind.REPORT, dossier.id, report, wallet_id=dossier.wallet_id)


def report_of(end: ProposalEnded) -> PayeeReport:
    """Return the report of a stored end."""
    return PayeeReport(end.state, end.why, end.by, unnamed=end.unnamed)


def _record(dossier: Dossier, report: PayeeReport, at_ms: int, is_final: bool) -> ProposalEnded:
    assert report.state != PayeeState.PENDING
    return ProposalEnded(
        at_ms, dossier.id, dossier.until_ms, report.state, report.why, report.by, report.unnamed, is_final
    )


def _says_the_same(earlier: PayeeReport, report: PayeeReport, wall_ms: int) -> bool:
    if replace(earlier, due_ms=0) != replace(report, due_ms=0):
        return False
    has_passed = 0 < earlier.due_ms <= wall_ms and 0 < report.due_ms <= wall_ms
    return abs(earlier.due_ms - report.due_ms) <= _DATE_SLACK_MS or has_passed
