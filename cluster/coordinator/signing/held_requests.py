"""Restores requests and their outcomes from the nodes, for a coordinator that is new or lost its database."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.coordinator.signing.fitting import fault_of
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.jobs import Jobs
from cluster.coordinator.signing.sessions import Sessions
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import HeldFinal, HeldParts, Kind, SignedMessage
from cluster.protocol.records.journal import RequestRecord
from cluster.protocol.requests.payment_orders import carries_order
from cluster.protocol.requests.request_store import Purpose
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

MAX_RESTORE_MESSAGES = 64
"""The maximum number of restore messages per node and request. An honest node sends half as many at once."""


class HeldRequests:
    """Restores a coordinator's lost requests and results from the nodes' copies, after verifying their signatures."""

    def __init__(
        self, roster: Roster, wallets: Mapping[bytes, Wallet], jobs: Jobs, sessions: Sessions
    ) -> None:
        self._roster = roster
        self._wallets = wallets
        self._jobs = jobs
        self._sessions = sessions

    def request(self, request_id: bytes, request: SignedMessage, turn: Turn) -> None:
        """Restore a request from a node's copy, as if its client had sent it, but without replying to the client."""
        inner = open_inner(request, Kind.REQUEST)
        header = inner.header
        if self._roster.standing(header.sender).is_gone:
            return  # an honest node keeps the requests of former clients
        enrolled = self._roster.client(header.sender) is not None
        if not enrolled or (header.cluster_id, header.request_id) != (self._roster.cluster_id, request_id):
            raise BadMessage(
                "held-request", "the request was not signed by an enrolled client, or has another id"
            )
        if carries_order(inner):
            return  # only the host could end its job, and the client repeats it there
        wallet = self._wallets.get(header.wallet_id)
        is_late = header.expires_at_ms < turn.now.wall_ms
        if wallet is None or not wallet.may_sign or self._jobs.knows(request_id) or is_late:
            return
        # A rejected request is either invalid or uses addresses not yet known here. The node will offer it
        # again.
        has_room = self._jobs.has_capacity(header.sender, turn.now.wall_ms, Purpose.of(inner))
        if has_room and not fault_of(wallet, inner):
            turn.store(RequestRecord(turn.now.wall_ms, request), header.wallet_id)

    def parts(self, message: Message, parts: HeldParts, turn: Turn) -> None:
        """Recover a lost signing session that awaits an external cosigner, from a node's partial signatures."""
        job = self._job_of(message)
        if job is not None and job.state == State.OPEN:
            self._sessions.held_parts(job, message, parts, turn)

    def final(self, message: Message, final: HeldFinal, turn: Turn) -> None:
        """Recover a request's lost result from a node's copy of the final signatures, after verifying them."""
        job = self._job_of(message)
        if job is not None and job.state != State.FINAL:
            self._sessions.held_final(job, final, turn)

    def _job_of(self, message: Message) -> Job | None:
        """Return the state of the request that a restore message refers to, or None if it is unknown or has
        ended.

        Raise BadMessage if the sender is not a wallet member or exceeds MAX_RESTORE_MESSAGES, because these
        messages are costly to verify.
        """
        job, node = self._jobs.whole.get(message.header.request_id), message.header.sender
        if job is None:
            return None
        if job.subject.wallet.charter.participant(node) is None:
            if self._roster.has_changed_nodes:
                return None  # it may be a member in another share epoch
            raise BadMessage("request-stranger", "the sender is not a member of the request's wallet")
        job.told[node] = job.told.get(node, 0) + 1
        if job.told[node] > MAX_RESTORE_MESSAGES:
            raise BadMessage("held-often", "too many restore messages for this request")
        return job
