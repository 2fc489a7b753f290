"""Applies the withdrawals and refusals on the board to the coordinator's requests, whichever comes first."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.signing import SigningHandler
from cluster.protocol.board.board import Board
from cluster.protocol.board.closings import REFUSALS, refusals_of, refused_in, withdrawals_of
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import BadMessage, Message, header_of
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.messages.spending.closing import Refusal
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.precedents import KeptVerdictRecord


class RequestStops(Part):
    """Ends withdrawn requests, and gives the others the verdicts of the nodes that refuse them."""

    def __init__(self, board: Board, signing: SigningHandler) -> None:
        self._board = board
        self._signing = signing
        self._stored: dict[bytes, dict[bytes, SignedMessage]] = {}
        """The verdicts in `KeptVerdictRecord`s, by request id and node."""
        signing.heed_stops = self._heed
        board.watch([StatementKind.WITHDRAWAL], self._withdrawn)
        board.watch(REFUSALS, self._refused)
        board.watch([StatementKind.REFUSAL_RELEASE], self._released)

    def is_withdrawn(self, request: Message) -> bool:
        """Return True if the sender of a request has withdrawn it. Its processes can send the two in either order."""
        return bool(withdrawals_of(self._board, request.header.sender, request.header.request_id))

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Note a stored verdict on a request that is open at this point of the log."""
        if isinstance(entry, KeptVerdictRecord):
            header = header_of(entry.verdict.letter)
            if header.request_id in self._signing.jobs.unread:
                self._stored.setdefault(header.request_id, {})[header.sender] = entry.verdict

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a stored verdict on a request that has ended."""
        if not isinstance(entry, KeptVerdictRecord):
            return True
        return self._signing.jobs.keeps(header_of(entry.verdict.letter).request_id)

    def _heed(self, job: Job, turn: Turn) -> None:
        self._withdraw(job.request_id, turn)
        for verdict in self._stored.pop(job.request_id, {}).values():
            self._add_verdict(job, verdict, turn)
        self._add_refusals(job, turn)

    def _withdrawn(self, withdrawals: Sequence[Kept], turn: Turn) -> None:
        for withdrawal in withdrawals:
            self._withdraw(withdrawal.subject, turn)

    def _withdraw(self, request_id: bytes, turn: Turn) -> None:
        jobs = self._signing.jobs
        known = jobs.whole.get(request_id) or jobs.ended.get(request_id)
        if (
            known is not None
            and not known.withdrawn
            and withdrawals_of(self._board, known.client, request_id)
        ):
            self._signing.withdraw(known, turn)

    def _refused(self, refusals: Sequence[Kept], turn: Turn) -> None:
        for request_id in dict.fromkeys(refused_in(refusal).request_id for refusal in refusals):
            if (job := self._signing.jobs.whole.get(request_id)) is not None:
                self._add_refusals(job, turn)

    def _add_refusals(self, job: Job, turn: Turn) -> None:
        for node, kept in refusals_of(self._board, job.subject).items():
            verdict = kept.read(Refusal).verdict
            with suppress(BadMessage):
                if header_of(verdict.letter).sender == node:
                    self._add_verdict(job, verdict, turn)

    def _add_verdict(self, job: Job, verdict: SignedMessage, turn: Turn) -> None:
        if job.state == State.OPEN:
            with suppress(BadMessage):
                self._signing.answers.add_refusal(job, verdict, turn)

    def _released(self, releases: Sequence[Kept], turn: Turn) -> None:
        """Forget the verdicts that were taken back, so that their nodes are asked again."""
        named = (
            (release.author, self._board.get(key)) for release in releases for key in release.statement.after
        )
        for node, kept in named:
            if kept is not None and kept.kind in REFUSALS and kept.author == node:
                job = self._signing.jobs.whole.get(refused_in(kept).request_id)
                if (
                    job is not None
                    and node in job.verdicts
                    and job.verdicts[node][1] == kept.read(Refusal).verdict
                ):
                    del job.verdicts[node]
