"""Closes the requests that their clients withdraw, and proves to the nodes that a request has ended.

A proof is stored, and resent until each node has sent a receipt, so that a node that was offline gets it too.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.coordinator.job import State
from cluster.coordinator.presence import Presence
from cluster.coordinator.signing import SigningHandler
from cluster.protocol.machine.pacing import FIRST_PAUSE_MS
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.machine.window import Window
from cluster.protocol.messages.closing import WITHDRAWN, CloseReceipt, CloseRelay
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.hello import CatchUpQuery, Prefixes, may_include
from cluster.protocol.messages.kinds import Decision, Header, Hello, Kind, Verdict
from cluster.protocol.records.journal import ClosingRecord
from cluster.protocol.records.log import Body
from cluster.protocol.roster.roster import Roster

MAX_KEPT = 1_024
"""The most closed requests per client that are remembered for the nodes. The oldest is forgotten first."""

KEPT_MS = 7 * 24 * 3_600_000
"""How long a proof is offered to the nodes, none of which keeps a request open for longer."""

ROUND_MS, PER_ROUND = 250, 8
"""A node is sent at most 8 proofs per client in 250 ms, so that no client can make it exceed its own rate limit."""

PLACES = 32
"""How many of one client's proofs a node may leave unanswered."""


@dataclass(slots=True)
class _Closing:
    topic: Topic
    proof: CloseRelay
    until_ms: int
    confirmed: dict[bytes, bytes] = field(default_factory=dict)
    """The boot id in each node's receipt."""
    sent_at_ms: dict[bytes, int] = field(default_factory=dict)


class ClosingHandler:
    """The part of the coordinator that handles `CloseRequest` and tells the nodes of closed requests."""

    def __init__(self, roster: Roster, presence: Presence, signing: SigningHandler) -> None:
        self._nodes = tuple(entry.identity for entry in roster.nodes)
        self._presence = presence
        self._signing = signing
        self._by_client: dict[bytes, dict[bytes, _Closing]] = {}
        self._windows: dict[tuple[bytes, bytes], Window] = {}
        self._is_pending = False
        self._next_round_ms = 0

    def carry(self, message: Message, turn: Turn) -> None:
        """Handle a client's `CloseRequest` or a node's receipt. Raise BadMessage for another client's request."""
        header = message.header
        if not isinstance(message.body, CloseReceipt):
            self._close(message, turn)
        elif closing := self._by_client.get(message.body.client, {}).get(header.request_id):
            closing.confirmed[header.sender] = header.boot_id
            self._window(message.body.client, header.sender).answered(
                header.request_id, turn.now.monotonic_ms
            )

    def is_withdrawn(self, request: Message) -> bool:
        """Return True if the sender of a request has closed it. Its processes can send the two in either order."""
        closing = self._by_client.get(request.header.sender, {}).get(request.header.request_id)
        return closing is not None and closing.proof.close is not None

    def has_backlog(self, node: bytes) -> bool:
        """Return True if a node has yet to confirm that a client has withdrawn a request."""
        closings = (closing for of_client in self._by_client.values() for closing in of_client.values())
        return any(closing.proof.close and node not in closing.confirmed for closing in closings)

    def observe(self, message: Message) -> None:
        """Note from a node's message that it is online, or that it still has a closed request open."""
        if isinstance(message.body, Hello):
            self._is_pending = bool(self._by_client)
        elif isinstance(message.body, CatchUpQuery):
            self._is_pending = bool(self._by_client)
            self._forget_receipts(message.header, message.body.requests)
        elif isinstance(message.body, Verdict) and message.body.decision is not Decision.REFUSE:
            for closings in self._by_client.values():
                if closing := closings.get(message.header.request_id):
                    closing.confirmed.pop(message.header.sender, None)
                    self._is_pending = True

    def _forget_receipts(self, hello: Header, open_requests: Prefixes) -> None:
        """Forget what a node's earlier runs confirmed about requests that it has open again, as after a restore."""
        for closings in self._by_client.values():
            for request_id, closing in closings.items():
                is_earlier = closing.confirmed.get(hello.sender) not in (None, hello.boot_id)
                if is_earlier and may_include(open_requests, request_id):
                    del closing.confirmed[hello.sender]

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Remember the proof in a new or replayed record."""
        if isinstance(entry, ClosingRecord):
            self._remember(Topic(wallet_id, entry.request_id), entry.proof, entry.at_ms)

    def tick(self, turn: Turn) -> int | None:
        """Send the online nodes the proofs that they have not confirmed. Return the next wake-up time."""
        now_ms = turn.now.monotonic_ms
        if self._is_pending and now_ms >= self._next_round_ms:
            self._next_round_ms, self._is_pending = now_ms + ROUND_MS, False
            self._forget_old(turn.now.wall_ms)
            for node in self._nodes:
                if self._presence.serves(node, now_ms) and self._presence.has_greeted(node):
                    for client in self._by_client:
                        self._send(client, node, turn)
        return self._next_round_ms if self._is_pending else None

    def _close(self, message: Message, turn: Turn) -> None:
        header, jobs = message.header, self._signing.jobs
        proof = CloseRelay(header.sender, message.signed, ())
        job, trace = jobs.whole.get(header.request_id), jobs.ended.get(header.request_id)
        known = job or trace
        if known is None:  # the nodes may have it from another coordinator; storing it could fill the disk
            self._remember(Topic(header.wallet_id, header.request_id), proof, turn.now.wall_ms)
        elif known.client != header.sender:
            raise BadMessage("close-stranger", "only the client that made a request may close it")
        elif not known.withdrawn:
            turn.store(ClosingRecord(turn.now.wall_ms, header.request_id, proof), known.wallet_id)
            # An HTLC that is out may still pay, so the host ends such a job.
            if job is not None and job.state in {State.OPEN, State.COSIGNING} and not job.is_sending:
                self._signing.sessions.close(job, WITHDRAWN, turn)
            self._signing.query(message, turn)  # ends the client's other commands that wait for this request
        turn.reply(message, Kind.CLOSE_RECEIPT, CloseReceipt(header.sender))

    def _remember(self, topic: Topic, proof: CloseRelay, at_ms: int) -> None:
        closings = self._by_client.setdefault(proof.client, {})
        old = closings.get(topic.request_id)
        if old is None or old.proof.close is None:
            closings[topic.request_id] = _Closing(topic, proof, at_ms + KEPT_MS)
            self._is_pending = True
        if len(closings) > MAX_KEPT:
            del closings[next(iter(closings))]

    def _forget_old(self, wall_ms: int) -> None:
        for closings in self._by_client.values():
            for request_id in [i for i, closing in closings.items() if closing.until_ms < wall_ms]:
                del closings[request_id]

    def _awaits_proposal(self, closing: _Closing, node: bytes) -> bool:
        """Return True if the request is still queued for a node, which would ignore a proof that came first."""
        job = self._signing.jobs.whole.get(closing.topic.request_id)
        return job is not None and node in job.unproposed

    def _window(self, client: bytes, node: bytes) -> Window:
        return self._windows.setdefault((client, node), Window(PLACES, longest_ms=FIRST_PAUSE_MS))

    def _send(self, client: bytes, node: bytes, turn: Turn) -> None:
        """Send the newest proofs that were never sent, and then those sent longest ago. Their pause does not grow."""
        closings = self._by_client[client]
        window = self._window(client, node)
        now_ms = turn.now.monotonic_ms
        unconfirmed = [closing for closing in reversed(closings.values()) if node not in closing.confirmed]
        readable = (
            c for c in unconfirmed if c.proof.close or not self._presence.is_behind(node, c.topic.wallet_id)
        )
        due = (
            closing
            for closing in readable
            if now_ms - closing.sent_at_ms.get(node, -FIRST_PAUSE_MS) >= FIRST_PAUSE_MS
            and not self._awaits_proposal(closing, node)
            and not window.awaits(closing.topic.request_id, now_ms)
        )
        for closing in sorted(due, key=lambda closing: closing.sent_at_ms.get(node, 0))[:PER_ROUND]:
            if window.has_room(now_ms):
                closing.sent_at_ms[node] = now_ms
                sent = turn.send_about(closing.topic, Kind.CLOSE_RELAY, node, closing.proof)
                window.sent(closing.topic.request_id, len(sent.letter), now_ms)
        self._is_pending = self._is_pending or bool(unconfirmed)
