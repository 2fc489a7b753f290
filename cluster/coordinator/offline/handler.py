"""Exports and imports at the coordinator: ask the online nodes, wait for them a moment, and say what came of it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from cluster.coordinator.job import Job, State
from cluster.coordinator.jobs import JobTrace
from cluster.coordinator.offline.packing import Errand, Packer
from cluster.coordinator.offline.round_trip import Trip
from cluster.coordinator.presence import Presence
from cluster.coordinator.signing import SigningDesk
from cluster.machine.turn import Topic, Turn
from cluster.messages.codec import BadLetter, Letter, open_inner
from cluster.messages.kinds import NO_ID, Final, Kind, SignedLetter
from cluster.messages.offline import MAX_LISTED, BundleAsk, BundleTold, Outcome, Pool, Reserve, Reserved
from cluster.requests.bundles import read_answer, read_reserved
from cluster.requests.request_store import most_sessions
from cluster.roster.roster import Roster

PATIENCE_MS = 10_000
"""How long the online nodes have; and how often they are asked while a session is half signed."""


class OfflineDesk:
    """One errand for each device that asks, and the trips of open requests."""

    def __init__(
        self, packer: Packer, presence: Presence, signing: SigningDesk, hear: Callable[[Letter, Turn], None]
    ) -> None:
        """`hear` takes a node's letter as if it had come by wire."""
        self._packer = packer
        self._roster = packer.roster
        self._presence = presence
        self._signing = signing
        self._hear = hear
        self._errands: dict[bytes, Errand] = {}
        self._trips: dict[bytes, Trip] = {}

    def carry(self, letter: Letter, turn: Turn) -> None:
        """A device's errand, or a node's answer to it."""
        body = letter.body
        if isinstance(body, Reserved):
            self._reserved(letter, body, turn)
            return
        assert isinstance(body, BundleAsk)
        try:
            told = (
                self._export(letter, body, turn) if body.answer is None else self._import(letter, body, turn)
            )
        except BadLetter:
            turn.reply(letter, Kind.BUNDLE_TOLD, BundleTold(Outcome.SENSELESS))
            raise
        if told is not None:
            turn.reply(letter, Kind.BUNDLE_TOLD, told)

    # There.

    def _export(self, letter: Letter, ask: BundleAsk, turn: Turn) -> BundleTold | None:
        job, members = None, tuple(node.identity for node in self._roster.nodes)
        if ask.request:
            found = [one for one in self._open(letter) if one.request_id.hex().startswith(ask.request)]
            if len(found) != 1:
                return BundleTold(Outcome.UNKNOWN, open=self._listed(letter))
            job, members = found[0], found[0].nodes
        away = tuple(one for one in members if not self._presence.online(one, turn.now.monotonic_ms))
        nodes = ask.nodes or tuple(one for one in away if one in self._packer.known.nodes) or away
        if len(set(nodes).intersection(members)) != len(nodes) or len(nodes) != max(1, len(ask.nodes)):
            return BundleTold(Outcome.WHICH_NODE, away or members)
        self._begin(letter, ask, nodes, None if job is None else self._trip(job), turn)
        return None

    def _open(self, letter: Letter) -> list[Job]:
        """What a device may know of: a client its own requests, a node those that it is asked."""
        asker = letter.header.sender
        return [job for job in self._signing.jobs.open() if asker in {job.subject.client, *job.nodes}]

    def _listed(self, letter: Letter) -> tuple[bytes, ...]:
        return tuple(job.request_id for job in self._open(letter))[-MAX_LISTED:]

    def _trip(self, job: Job) -> Trip:
        return self._trips.setdefault(job.request_id, Trip(job))

    def _begin(
        self, letter: Letter, ask: BundleAsk, nodes: tuple[bytes, ...], trip: Trip | None, turn: Turn
    ) -> None:
        errand = Errand(letter, ask, nodes, trip, turn.now.monotonic_ms + PATIENCE_MS)
        errand.asked = self._ask(nodes, trip, letter.header.session_id, turn)
        self._errands[letter.header.sender] = errand

    def _ask(
        self, nodes: tuple[bytes, ...], trip: Trip | None, errand_id: bytes, turn: Turn
    ) -> frozenset[bytes]:
        """Ask the other nodes that are there."""
        members = tuple(node.identity for node in self._roster.nodes) if trip is None else trip.job.nodes
        asked = [
            one for one in members if one not in nodes and self._presence.serves(one, turn.now.monotonic_ms)
        ]
        if trip is not None:
            trip.reserved, trip.asked_at_ms = {}, turn.now.monotonic_ms
        for node in asked:
            about = Topic() if trip is None else trip.job
            turn.tell_of(about, Kind.RESERVE, node, Reserve(nodes[0]), session_id=errand_id)
        return frozenset(asked)

    def _reserved(self, letter: Letter, reserved: Reserved, turn: Turn) -> None:
        header = letter.header
        read_reserved(
            letter.signed, self._roster, reserved.node, header.request_id
        )  # else it would spoil a trip
        trip = self._trips.get(header.request_id)
        if trip is not None and reserved.entry is not None:
            trip.reserve(header.sender, reserved.entry, turn.now)
        for errand in self._errands.values():
            request_id = NO_ID if errand.trip is None else errand.trip.job.request_id
            wanted = (errand.letter.header.session_id, request_id, errand.nodes[0])
            if (
                header.session_id,
                header.request_id,
                reserved.node,
            ) == wanted and header.sender in errand.asked:
                errand.reserved[header.sender] = letter
        if trip is not None:
            self._go_on(trip, turn)

    # And back.

    def _import(self, letter: Letter, ask: BundleAsk, turn: Turn) -> BundleTold | None:
        assert ask.answer is not None
        header, answer, letters = read_answer(ask.answer, self._roster)
        node = header.sender
        self._packer.known.heard(node, turn)
        for one in letters:
            self._pass_on(one, turn)
        if answer.verdict is None:
            return BundleTold(Outcome.TAKEN, self._packer.awaited(node))
        job = self._signing.jobs.whole.get(header.request_id)
        if job is None or job.state != State.OPEN or header.expires_at_ms < turn.now.wall_ms:
            ended = job or self._signing.jobs.trace(header.request_id)
            is_known = ended is not None and _client_or_node(ended, letter, self._roster)
            return _end(ended.final) if ended is not None and is_known else BundleTold(Outcome.UNKNOWN)
        if not any(one is job for one in self._open(letter)):
            return BundleTold(Outcome.UNKNOWN)
        if not answer.signed:
            return self._refusal(answer.verdict, node, turn)
        trip = self._trip(job)
        for part in answer.signed:
            trip.take(node, answer.verdict, part, turn.now)
        job.verdicts.pop(node, None)  # its owner may have said no before
        self._begin(letter, ask, (node,), trip, turn)
        self._go_on(trip, turn)
        return None

    def _pass_on(self, letter: Letter, turn: Turn) -> None:
        if not isinstance(letter.body, Pool):
            with suppress(
                BadLetter
            ):  # a word about what has ended, or was forgotten, must not hold up the rest
                self._hear(letter, turn)
        elif letter.header.wallet_id in self._packer.keygen.wallets:
            self._packer.known.take(letter, letter.body, turn)

    def _refusal(self, verdict: SignedLetter, node: bytes, turn: Turn) -> BundleTold:
        self._hear(open_inner(verdict, Kind.VERDICT), turn)
        return BundleTold(Outcome.REFUSED, (node,))

    def _go_on(self, trip: Trip, turn: Turn) -> None:
        job = trip.job
        has_room = len(job.sessions) < most_sessions(job.subject.wallet.charter)
        if job.state == State.OPEN and job.current is None and has_room:
            session = trip.next_session(self._roster, turn.now)
            if session is not None:
                self._signing.sessions.begin(job, session, turn)

    # Time.

    def tick(self, turn: Turn) -> int | None:
        """Answer the errands that are ripe, and look for nodes that can finish a session; when to come again."""
        if not self._errands and not self._trips:
            return None
        now_ms = turn.now.monotonic_ms
        for asker, errand in list(self._errands.items()):
            told = self._outcome(errand, turn)
            if told is not None:
                turn.reply(errand.letter, Kind.BUNDLE_TOLD, told)
                del self._errands[asker]
        self._trips = {name: trip for name, trip in self._trips.items() if trip.job.state == State.OPEN}
        begun = [trip for trip in self._trips.values() if trip.signed]
        for trip in begun:
            if now_ms >= trip.asked_at_ms + PATIENCE_MS:
                self._go_on(trip, turn)
                self._ask((trip.node,), trip, NO_ID, turn)
        dues = [trip.asked_at_ms + PATIENCE_MS for trip in begun]
        return min([*dues, *(errand.until_ms for errand in self._errands.values())], default=None)

    def _outcome(self, errand: Errand, turn: Turn) -> BundleTold | None:
        trip = errand.trip
        if trip is not None and trip.job.state != State.OPEN:
            return _end(trip.job.final)
        is_busy = errand.asked - errand.reserved.keys() or (trip is not None and trip.job.current is not None)
        if is_busy and turn.now.monotonic_ms < errand.until_ms:
            return None
        if trip is None or errand.ask.answer is None:
            return replace(self._packer.pack(errand, turn), open=self._listed(errand.letter))
        return BundleTold(Outcome.AWAITED, trip.awaited()) if trip.signed else BundleTold(Outcome.NONCES_LOST)


def _client_or_node(ended: Job | JobTrace, letter: Letter, roster: Roster) -> bool:
    client = ended.subject.client if isinstance(ended, Job) else ended.client
    return letter.header.sender == client or roster.node(letter.header.sender) is not None


def _end(final: Final | None) -> BundleTold:
    return (
        BundleTold(Outcome.ENDED)
        if final is None
        else BundleTold(Outcome.FINAL, transaction=final.transaction)
    )
