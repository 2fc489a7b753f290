"""Exports and imports at the coordinator: ask the online nodes, wait for them a moment, and say what came of it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from cluster.coordinator.job import Job, State
from cluster.coordinator.jobs import JobTrace
from cluster.coordinator.offline.packing import BundleJob, Packer
from cluster.coordinator.offline.round_trip import RoundTrip
from cluster.coordinator.presence import Presence
from cluster.coordinator.signing import SigningHandler
from cluster.machine.turn import Topic, Turn
from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import NO_ID, Final, Kind, SignedMessage
from cluster.messages.offline import MAX_LISTED, BundleAsk, BundleTold, Outcome, Pool, Reserve, Reserved
from cluster.requests.bundles import read_answer, read_reserved
from cluster.requests.request_store import most_sessions
from cluster.roster.roster import Roster

PATIENCE_MS = 10_000
"""How long the online nodes have; and how often they are asked while a session is half signed."""


class OfflineHandler:
    """One errand for each device that asks, and the trips of open requests."""

    def __init__(
        self,
        packer: Packer,
        presence: Presence,
        signing: SigningHandler,
        receive: Callable[[Message, Turn], None],
    ) -> None:
        """`hear` takes a node's letter as if it had come by wire."""
        self._packer = packer
        self._roster = packer.roster
        self._presence = presence
        self._signing = signing
        self._receive = receive
        self._phone_requests: dict[bytes, BundleJob] = {}
        self._round_trips: dict[bytes, RoundTrip] = {}

    def carry(self, message: Message, turn: Turn) -> None:
        """A device's errand, or a node's answer to it."""
        body = message.body
        if isinstance(body, Reserved):
            self._reserved(message, body, turn)
            return
        assert isinstance(body, BundleAsk)
        try:
            told = (
                self._export(message, body, turn)
                if body.answer is None
                else self._import(message, body, turn)
            )
        except BadMessage:
            turn.reply(message, Kind.BUNDLE_TOLD, BundleTold(Outcome.SENSELESS))
            raise
        if told is not None:
            turn.reply(message, Kind.BUNDLE_TOLD, told)

    # There.

    def _export(self, message: Message, ask: BundleAsk, turn: Turn) -> BundleTold | None:
        job, members = None, tuple(node.identity for node in self._roster.nodes)
        if ask.request:
            found = [one for one in self._open(message) if one.request_id.hex().startswith(ask.request)]
            if len(found) != 1:
                return BundleTold(Outcome.UNKNOWN, open=self._listed(message))
            job, members = found[0], found[0].nodes
        away = tuple(one for one in members if not self._presence.online(one, turn.now.monotonic_ms))
        nodes = ask.nodes or tuple(one for one in away if one in self._packer.known.nodes) or away
        if len(set(nodes).intersection(members)) != len(nodes) or len(nodes) != max(1, len(ask.nodes)):
            return BundleTold(Outcome.WHICH_NODE, away or members)
        self._begin(message, ask, nodes, None if job is None else self._round_trip(job), turn)
        return None

    def _open(self, message: Message) -> list[Job]:
        """What a device may know of: a client its own requests, a node those that it is asked."""
        asker = message.header.sender
        return [job for job in self._signing.jobs.open() if asker in {job.subject.client, *job.nodes}]

    def _listed(self, message: Message) -> tuple[bytes, ...]:
        return tuple(job.request_id for job in self._open(message))[-MAX_LISTED:]

    def _round_trip(self, job: Job) -> RoundTrip:
        return self._round_trips.setdefault(job.request_id, RoundTrip(job))

    def _begin(
        self,
        message: Message,
        ask: BundleAsk,
        nodes: tuple[bytes, ...],
        round_trip: RoundTrip | None,
        turn: Turn,
    ) -> None:
        phone_request = BundleJob(message, ask, nodes, round_trip, turn.now.monotonic_ms + PATIENCE_MS)
        phone_request.asked = self._ask(nodes, round_trip, message.header.session_id, turn)
        self._phone_requests[message.header.sender] = phone_request

    def _ask(
        self, nodes: tuple[bytes, ...], round_trip: RoundTrip | None, phone_request_id: bytes, turn: Turn
    ) -> frozenset[bytes]:
        """Ask the other nodes that are there."""
        members = (
            tuple(node.identity for node in self._roster.nodes)
            if round_trip is None
            else round_trip.job.nodes
        )
        asked = [
            one for one in members if one not in nodes and self._presence.serves(one, turn.now.monotonic_ms)
        ]
        if round_trip is not None:
            round_trip.reserved, round_trip.asked_at_ms = {}, turn.now.monotonic_ms
        for node in asked:
            about = Topic() if round_trip is None else round_trip.job
            turn.send_about(about, Kind.RESERVE, node, Reserve(nodes[0]), session_id=phone_request_id)
        return frozenset(asked)

    def _reserved(self, message: Message, reserved: Reserved, turn: Turn) -> None:
        header = message.header
        read_reserved(
            message.signed, self._roster, reserved.node, header.request_id
        )  # else it would spoil a trip
        round_trip = self._round_trips.get(header.request_id)
        if round_trip is not None and reserved.entry is not None:
            round_trip.reserve(header.sender, reserved.entry, turn.now)
        for phone_request in self._phone_requests.values():
            request_id = (
                NO_ID if phone_request.round_trip is None else phone_request.round_trip.job.request_id
            )
            wanted = (phone_request.letter.header.session_id, request_id, phone_request.nodes[0])
            if (
                header.session_id,
                header.request_id,
                reserved.node,
            ) == wanted and header.sender in phone_request.asked:
                phone_request.reserved[header.sender] = message
        if round_trip is not None:
            self._go_on(round_trip, turn)

    # And back.

    def _import(self, message: Message, ask: BundleAsk, turn: Turn) -> BundleTold | None:
        assert ask.answer is not None
        header, answer, messages = read_answer(ask.answer, self._roster)
        node = header.sender
        self._packer.known.heard(node, turn)
        for one in messages:
            self._pass_on(one, turn)
        if answer.verdict is None:
            return BundleTold(Outcome.TAKEN, self._packer.awaited(node))
        job = self._signing.jobs.whole.get(header.request_id)
        if job is None or job.state != State.OPEN or header.expires_at_ms < turn.now.wall_ms:
            ended = job or self._signing.jobs.trace(header.request_id)
            is_known = ended is not None and _client_or_node(ended, message, self._roster)
            return _end(ended.final) if ended is not None and is_known else BundleTold(Outcome.UNKNOWN)
        if not any(one is job for one in self._open(message)):
            return BundleTold(Outcome.UNKNOWN)
        if not answer.signed:
            return self._refusal(answer.verdict, node, turn)
        round_trip = self._round_trip(job)
        for part in answer.signed:
            round_trip.take(node, answer.verdict, part, turn.now)
        job.verdicts.pop(node, None)  # its owner may have said no before
        self._begin(message, ask, (node,), round_trip, turn)
        self._go_on(round_trip, turn)
        return None

    def _pass_on(self, message: Message, turn: Turn) -> None:
        if not isinstance(message.body, Pool):
            with suppress(
                BadMessage
            ):  # a word about what has ended, or was forgotten, must not hold up the rest
                self._receive(message, turn)
        elif message.header.wallet_id in self._packer.keygen.wallets:
            self._packer.known.take(message, message.body, turn)

    def _refusal(self, verdict: SignedMessage, node: bytes, turn: Turn) -> BundleTold:
        self._receive(open_inner(verdict, Kind.VERDICT), turn)
        return BundleTold(Outcome.REFUSED, (node,))

    def _go_on(self, round_trip: RoundTrip, turn: Turn) -> None:
        job = round_trip.job
        has_room = len(job.sessions) < most_sessions(job.subject.wallet.charter)
        if job.state == State.OPEN and job.current is None and has_room:
            session = round_trip.next_session(self._roster, turn.now)
            if session is not None:
                self._signing.sessions.begin(job, session, turn)

    # Time.

    def tick(self, turn: Turn) -> int | None:
        """Answer the errands that are ripe, and look for nodes that can finish a session; when to come again."""
        if not self._phone_requests and not self._round_trips:
            return None
        now_ms = turn.now.monotonic_ms
        for asker, phone_request in list(self._phone_requests.items()):
            told = self._outcome(phone_request, turn)
            if told is not None:
                turn.reply(phone_request.letter, Kind.BUNDLE_TOLD, told)
                del self._phone_requests[asker]
        self._round_trips = {
            name: round_trip
            for name, round_trip in self._round_trips.items()
            if round_trip.job.state == State.OPEN
        }
        begun = [round_trip for round_trip in self._round_trips.values() if round_trip.signed]
        for round_trip in begun:
            if now_ms >= round_trip.asked_at_ms + PATIENCE_MS:
                self._go_on(round_trip, turn)
                self._ask((round_trip.node,), round_trip, NO_ID, turn)
        dues = [round_trip.asked_at_ms + PATIENCE_MS for round_trip in begun]
        return min(
            [*dues, *(phone_request.until_ms for phone_request in self._phone_requests.values())],
            default=None,
        )

    def _outcome(self, phone_request: BundleJob, turn: Turn) -> BundleTold | None:
        round_trip = phone_request.round_trip
        if round_trip is not None and round_trip.job.state != State.OPEN:
            return _end(round_trip.job.final)
        is_busy = phone_request.asked - phone_request.reserved.keys() or (
            round_trip is not None and round_trip.job.current is not None
        )
        if is_busy and turn.now.monotonic_ms < phone_request.until_ms:
            return None
        if round_trip is None or phone_request.ask.answer is None:
            return replace(self._packer.pack(phone_request, turn), open=self._listed(phone_request.letter))
        return (
            BundleTold(Outcome.AWAITED, round_trip.awaited())
            if round_trip.signed
            else BundleTold(Outcome.NONCES_LOST)
        )


def _client_or_node(ended: Job | JobTrace, message: Message, roster: Roster) -> bool:
    client = ended.subject.client if isinstance(ended, Job) else ended.client
    return message.header.sender == client or roster.node(message.header.sender) is not None


def _end(final: Final | None) -> BundleTold:
    return (
        BundleTold(Outcome.ENDED)
        if final is None
        else BundleTold(Outcome.FINAL, transaction=final.transaction)
    )
