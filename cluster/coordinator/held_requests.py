"""Requests that nodes give back to a coordinator which has lost them, or is new, and how they ended."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.coordinator.fitting import fault_of
from cluster.coordinator.job import Job, State
from cluster.coordinator.jobs import Jobs
from cluster.coordinator.sessions import Sessions
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import HeldFinal, HeldParts, Kind, SignedMessage
from cluster.records.journal import RequestRecord
from cluster.roster.roster import Roster
from cluster.wallets.wallet import Wallet

MAX_TOLD = 64
"""How many letters of what it holds of one request a node is listened to; an honest one says half as many at once."""


class HeldRequests:
    """Takes requests from nodes, and what became of them; it believes only what proves itself."""

    def __init__(
        self, roster: Roster, wallets: Mapping[bytes, Wallet], jobs: Jobs, sessions: Sessions
    ) -> None:
        self._roster = roster
        self._wallets = wallets
        self._jobs = jobs
        self._sessions = sessions

    def request(self, request_id: bytes, request: SignedMessage, turn: Turn) -> None:
        """A node has a request that is not here: taken as if its client had brought it, and answered to nobody."""
        inner = open_inner(request, Kind.REQUEST)
        header = inner.header
        enrolled = self._roster.client(header.sender) is not None
        if not enrolled or (header.cluster_id, header.request_id) != (self._roster.cluster_id, request_id):
            raise BadMessage("held-request", "no enrolled client signed a request of this id")
        wallet = self._wallets.get(header.wallet_id)
        is_late = header.expires_at_ms < turn.now.wall_ms
        if wallet is None or not wallet.may_sign or self._jobs.knows(request_id) or is_late:
            return
        # If it makes no sense its client made it so, or its addresses are not known here yet: it is offered again.
        if self._jobs.room_for(header.sender, turn.now.wall_ms) and not fault_of(wallet, inner):
            turn.store(RequestRecord(turn.now.wall_ms, request), header.wallet_id)

    def parts(self, message: Message, parts: HeldParts, turn: Turn) -> None:
        """A node signed in a session that outsiders end: when all its nodes say so, that is how the request stands."""
        job = self._job_of(message)
        if job is not None and job.state == State.OPEN:
            self._sessions.held_parts(job, message, parts, turn)

    def final(self, message: Message, final: HeldFinal, turn: Turn) -> None:
        """A node knows how a request ended: believed when it finishes the transaction."""
        job = self._job_of(message)
        if job is not None and job.state != State.FINAL:
            self._sessions.held_final(job, final, turn)

    def _job_of(self, message: Message) -> Job | None:
        """The request that a member's letter is about, if it is kept whole here; BadMessage from anybody else.

        Each letter of this sort is work, most of all for a tree with many inputs.
        """
        job, node = self._jobs.whole.get(message.header.request_id), message.header.sender
        if job is None:
            return None
        if job.subject.wallet.charter.participant(node) is None:
            raise BadMessage("request-stranger", "not this node's request")
        job.told[node] = job.told.get(node, 0) + 1
        if job.told[node] > MAX_TOLD:
            raise BadMessage("held-often", "it has said enough of this request")
        return job
