"""Exports bundles for air-gapped signers and imports their answers.

For each export or import it asks the online nodes for nonces, waits briefly for them, and reports the outcome.
"""

from __future__ import annotations

from contextlib import suppress

from msgspec.structs import replace

from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.jobs import JobTrace
from cluster.features.airgap.coordinator.known import OfflineSigners
from cluster.features.airgap.coordinator.packing import BundleJob, Packer
from cluster.features.airgap.coordinator.round_trip import RoundTrip
from cluster.features.airgap.coordinator.statements import StatementPoll
from cluster.features.airgap.protocol.bundles import read_answer, read_reserved, share_epoch
from cluster.features.oracles.coordinator import router_of
from cluster.protocol.machine.parts import Pace, Part
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import NO_ID, Decision, Final, Header, Kind, SignedMessage
from cluster.protocol.messages.oracles import CoinsAnswer
from cluster.protocol.messages.spending.offline import (
    MAX_LISTED,
    BundleAnswer,
    BundleAsk,
    BundleReply,
    Outcome,
    Reserve,
    Reserved,
)
from cluster.protocol.records.log import Body
from cluster.protocol.requests.request_store import max_sessions
from cluster.protocol.roster.roster import Roster

PATIENCE_MS = 10_000
"""How long to wait for the online nodes' nonces, and the interval between retries after an answer is imported."""

_ASK_AGAIN_MS = 1_000
_UNFINISHED = (Outcome.AWAITED, Outcome.NEXT_SIGNER)


class OfflineHandler(Part):
    """The part of the coordinator that exports files for air-gapped signers (bundles) and imports their replies."""

    kinds = frozenset({Kind.BUNDLE_ASK, Kind.RESERVED})
    pace = Pace.EARLY

    def __init__(self, coordinator: Coordinator) -> None:
        self.known, self._roster = OfflineSigners(coordinator.air_gapped), coordinator.roster
        self._packer = Packer(
            self._roster,
            self.known,
            coordinator.keygen,
            coordinator.people,
            coordinator.members,
            coordinator.running_freezes,
            coordinator.notes,
            coordinator.board,
        )
        self._presence = coordinator.presence
        self._signing = coordinator.signing
        self._oracles = router_of(coordinator)
        self._oracles.on_statement = self._stated
        self._receive = coordinator.dispatch
        self._bundle_jobs: dict[bytes, BundleJob] = {}
        self._round_trips: dict[bytes, RoundTrip] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the known signers from a new or replayed record."""
        self.known.apply(entry)

    def _stated(self, header: Header, answer: CoinsAnswer) -> None:
        for bundle_job in self._bundle_jobs.values():
            if bundle_job.poll is not None:
                bundle_job.poll.receive(header, answer)

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle an export, an import, or nonces set aside by an online node."""
        body = message.body
        if isinstance(body, Reserved):
            self._reserved(message, body, turn)
            return
        assert isinstance(body, BundleAsk)
        try:
            reply = (
                self._export(message, body, turn)
                if body.answer is None
                else self._import(message, body, turn)
            )
        except BadMessage:
            turn.reply(message, Kind.BUNDLE_TOLD, BundleReply(Outcome.SENSELESS))
            raise
        if reply is not None:
            turn.reply(message, Kind.BUNDLE_TOLD, reply)

    # Export.

    def _export(self, message: Message, ask: BundleAsk, turn: Turn) -> BundleReply | None:
        roster, known = self._roster, self._packer.known.nodes
        job, members = None, tuple(node.identity for node in (*roster.nodes, *roster.leaving))
        if ask.request:
            matches = [
                candidate
                for candidate in self._open(message)
                if candidate.request_id.hex().startswith(ask.request)
            ]
            if len(matches) != 1:
                return BundleReply(Outcome.UNKNOWN, open=self._listed(message))
            job, members = matches[0], tuple(filter(roster.node, matches[0].nodes))
        offline = tuple(
            candidate for candidate in members if not self._presence.online(candidate, turn.now.monotonic_ms)
        )
        nodes = ask.nodes or tuple(candidate for candidate in offline if candidate in known) or offline
        if len(set(nodes).intersection(members)) != len(nodes) or len(nodes) != max(1, len(ask.nodes)):
            return BundleReply(Outcome.WHICH_NODE, offline or members)
        bundle_job = self._begin(message, ask, nodes, None if job is None else self._round_trip(job), turn)
        # A signer that has not answered yet may name oracles, and a round trip costs more than a larger bundle.
        wants_statements = self._packer.known.wants_statements.get(nodes[0], bool(self._oracles.offered))
        if job is not None and job.subject.proof is None and wants_statements:
            bundle_job.poll = StatementPoll(self._oracles, self._signing.jobs, job, nodes[0], turn)
        return None

    def _open(self, message: Message) -> list[Job]:
        """Return the open requests that the sender may see: those it made as a client, or can sign as a node."""
        asker = message.header.sender
        jobs = (job for job in self._signing.jobs.open() if not job.subject.is_channel_payment)
        return [job for job in jobs if asker in {job.subject.client, *job.nodes}]

    def _listed(self, message: Message) -> tuple[bytes, ...]:
        """Return the requests to offer: the newest of those that one client made for one PSBT."""
        newest = {(job.client, job.subject.psbt_id): job.request_id for job in self._open(message)}
        return tuple(newest.values())[-MAX_LISTED:]

    def _round_trip(self, job: Job) -> RoundTrip:
        return self._round_trips.setdefault(job.request_id, RoundTrip(job))

    def _begin(
        self,
        message: Message,
        ask: BundleAsk,
        nodes: tuple[bytes, ...],
        round_trip: RoundTrip | None,
        turn: Turn,
    ) -> BundleJob:
        bundle_job = BundleJob(message, ask, nodes, round_trip, turn.now.monotonic_ms + PATIENCE_MS)
        if self._roster.node(nodes[0]) is not None:  # the nodes keep nothing about one that is leaving
            bundle_job.asked = self._ask(nodes, round_trip, message.header.session_id, turn)
        self._bundle_jobs[message.header.sender] = bundle_job
        return bundle_job

    def _ask(
        self, nodes: tuple[bytes, ...], round_trip: RoundTrip | None, bundle_job_id: bytes, turn: Turn
    ) -> frozenset[bytes]:
        """Ask the online nodes to reserve nonces for signing with the air-gapped `nodes`. Return the nodes asked."""
        members = (
            tuple(node.identity for node in self._roster.nodes)
            if round_trip is None
            else round_trip.job.nodes
        )
        asked = [
            member
            for member in members
            if member not in nodes and self._presence.serves(member, turn.now.monotonic_ms)
        ]
        if round_trip is not None:
            round_trip.reserved, round_trip.asked_at_ms = {}, turn.now.monotonic_ms
        for node in asked:
            about = Topic() if round_trip is None else round_trip.job
            turn.send_about(about, Kind.RESERVE, node, Reserve(nodes[0]), session_id=bundle_job_id)
        return frozenset(asked)

    def _reserved(self, message: Message, reserved: Reserved, turn: Turn) -> None:
        header = message.header
        read_reserved(
            message.signed, self._roster, reserved.node, header.request_id
        )  # an invalid reservation would make the air-gapped signer reject the bundle
        round_trip = self._round_trips.get(header.request_id)
        if round_trip is not None and reserved.entry is not None:
            round_trip.reserve(header.sender, reserved.entry, turn.now)
        for bundle_job in self._bundle_jobs.values():
            request_id = NO_ID if bundle_job.round_trip is None else bundle_job.round_trip.job.request_id
            wanted = (bundle_job.letter.header.session_id, request_id, bundle_job.nodes[0])
            if (
                header.session_id,
                header.request_id,
                reserved.node,
            ) == wanted and header.sender in bundle_job.asked:
                bundle_job.reserved[header.sender] = message
        if round_trip is not None:
            self._advance(round_trip, turn)

    # Import.

    def _import(self, message: Message, ask: BundleAsk, turn: Turn) -> BundleReply | None:
        assert ask.answer is not None
        header, answer, messages = read_answer(ask.answer, self._roster)
        node, changes = header.sender, Offer(answer.links, answer.statements)
        if self._roster.node(node) is None:  # it has been removed
            self._accept(changes, turn)
            return BundleReply(Outcome.NONCES_LOST if answer.verdict or answer.held else Outcome.TAKEN)
        self._packer.known.heard(node, turn)
        if answer.names_oracles or self._oracles.offered:
            self._packer.known.note_wish(node, answer.names_oracles, turn)
        for inner in messages:
            with suppress(
                BadMessage
            ):  # a message about an ended or unknown request must not block the others
                self._receive(inner, turn)
        # A refusal's statement can end the request, so the verdict that the owner is told of goes first.
        is_refusal = answer.verdict is not None and not answer.signed
        if not is_refusal:
            self._packer.board.take(answer.board, turn)
        self._packer.known.note_lacked(node, answer.lacked_stops, turn)
        # The last acknowledgement drops the leaving nodes, which rebuilds every machine and wipes its nonces.
        deferred = changes if (answer.signed or answer.held) and self._roster.leaving else Offer()
        if changes != deferred:
            self._accept(changes, turn)
        if answer.verdict is None and not answer.held:
            return BundleReply(Outcome.TAKEN, self._packer.awaited(node))
        try:
            result = self._import_payment(message, ask, header, answer, turn)
        finally:  # a verdict is rejected if this clock has gone back since the export
            if is_refusal:
                self._packer.board.take(answer.board, turn)
        if isinstance(result, BundleJob):
            result.deferred = deferred
            return None
        self._accept(deferred, turn)
        return result

    def _import_payment(
        self, message: Message, ask: BundleAsk, header: Header, answer: BundleAnswer, turn: Turn
    ) -> BundleReply | BundleJob:
        node, job = header.sender, self._signing.jobs.whole.get(header.request_id)
        if job is None or job.state != State.OPEN or header.expires_at_ms < turn.now.wall_ms:
            ended = job or self._signing.jobs.trace(header.request_id)
            is_known = ended is not None and _client_or_node(ended, message, self._roster)
            return _end(ended.final) if ended is not None and is_known else BundleReply(Outcome.UNKNOWN)
        if not any(item is job for item in self._open(message)):
            return BundleReply(Outcome.UNKNOWN)
        if answer.verdict is not None and not answer.signed:
            self._round_trip(job).forget_held(node)
            return self._refusal(answer.verdict, node, turn)
        if header.session_id != share_epoch(job.subject.wallet):
            return BundleReply(Outcome.NONCES_LOST)  # its signers' indexes and shares are another epoch's
        round_trip = self._round_trip(job)
        members = enumerate(job.subject.wallet.charter.members)
        removed = {index for index, member in members if self._roster.node(member.identity) is None}
        offline = frozenset(answer.offline)
        if (
            offline
            and not job.subject.wallet.charter.participants([node]) < offline <= job.subject.route.nodes
        ):
            raise BadMessage("answer-session", "the answer names air-gapped signers that cannot sign with it")
        if not removed.isdisjoint(offline):
            return BundleReply(Outcome.NONCES_LOST)
        if answer.verdict is None:
            round_trip.hold(node, answer.held)
        else:
            for part in answer.signed:
                if removed.isdisjoint(part.signers):
                    round_trip.take(node, answer.verdict, part, turn.now)
        job.verdicts.pop(node, None)  # discard any earlier rejection by its owner
        bundle_job = self._begin(message, ask, (node,), round_trip, turn)
        bundle_job.offline = offline
        self._advance(round_trip, turn)
        return bundle_job

    def _accept(self, changes: Offer, turn: Turn) -> None:
        accept(self._packer.members.roster_store, changes, turn.now.wall_ms, turn.store)

    def _refusal(self, verdict: SignedMessage, node: bytes, turn: Turn) -> BundleReply:
        self._receive(open_inner(verdict, Kind.VERDICT), turn)
        return BundleReply(Outcome.REFUSED, (node,))

    def _advance(self, round_trip: RoundTrip, turn: Turn) -> None:
        job = round_trip.job
        below_limit = len(job.sessions) < max_sessions(job.subject.wallet.charter)
        if job.state == State.OPEN and job.current is None and below_limit:
            session = round_trip.next_session(self._roster, turn.now)
            if session is not None:
                self._signing.sessions.begin(job, session, turn)

    # Timers.

    def tick(self, turn: Turn) -> int | None:
        """Report finished air-gap exports and imports, and retry incomplete signing. Return the next wake-up time."""
        if not self._bundle_jobs and not self._round_trips:
            return None
        now_ms = turn.now.monotonic_ms
        for asker, bundle_job in list(self._bundle_jobs.items()):
            reply = self._outcome(bundle_job, turn)
            if reply is not None:
                turn.reply(bundle_job.letter, Kind.BUNDLE_TOLD, reply)
                del self._bundle_jobs[asker]
                if reply.outcome not in _UNFINISHED:  # else the signer's next answer repeats them
                    self._accept(bundle_job.deferred, turn)
        self._round_trips = {
            name: round_trip
            for name, round_trip in self._round_trips.items()
            if round_trip.job.state == State.OPEN
        }
        partly_signed = [round_trip for round_trip in self._round_trips.values() if round_trip.signed]
        for round_trip in partly_signed:
            if now_ms >= round_trip.asked_at_ms + PATIENCE_MS:
                self._advance(round_trip, turn)
                self._ask((round_trip.node,), round_trip, NO_ID, turn)
        dues = [round_trip.asked_at_ms + PATIENCE_MS for round_trip in partly_signed]
        dues += [job.oracles_due_ms(turn.now) or job.until_ms for job in self._bundle_jobs.values()]
        dues += [
            self._ask_latecomers(job, turn) for job in self._bundle_jobs.values() if self._latecomers(job)
        ]
        return min(dues, default=None)

    def _latecomers(self, bundle_job: BundleJob) -> list[bytes]:
        """Return the nodes that an import needs and that may be starting. Only they can show that it came too late."""
        round_trip = bundle_job.round_trip
        if round_trip is None or bundle_job.ask.answer is None or round_trip.job.current is not None:
            return []
        verdicts = round_trip.job.verdicts.items()
        unwilling = {node for node, given in verdicts if given[0].decision in (Decision.ASK, Decision.REFUSE)}
        return [node for node in round_trip.awaited() if node not in unwilling | self.known.nodes]

    def _ask_latecomers(self, bundle_job: BundleJob, turn: Turn) -> int:
        """Ask those nodes for their nonces once a second, and return when that is next due."""
        round_trip, now_ms = bundle_job.round_trip, turn.now.monotonic_ms
        assert round_trip is not None  # it has latecomers
        if now_ms >= round_trip.asked_at_ms + _ASK_AGAIN_MS:
            round_trip.asked_at_ms = now_ms
            for node in self._latecomers(bundle_job):
                if self._presence.serves(node, now_ms):
                    turn.send_about(round_trip.job, Kind.RESERVE, node, Reserve(round_trip.node))
        return round_trip.asked_at_ms + _ASK_AGAIN_MS

    def _outcome(self, bundle_job: BundleJob, turn: Turn) -> BundleReply | None:
        round_trip = bundle_job.round_trip
        if round_trip is not None and round_trip.job.state != State.OPEN:
            return _end(round_trip.job.final)
        is_busy = bundle_job.asked - bundle_job.reserved.keys() or (
            round_trip is not None and (round_trip.job.current is not None or self._latecomers(bundle_job))
        )
        if (is_busy and turn.now.monotonic_ms < bundle_job.until_ms) or bundle_job.oracles_due_ms(turn.now):
            return None
        if round_trip is None or bundle_job.ask.answer is None:
            return replace(self._packer.pack(bundle_job, turn), open=self._listed(bundle_job.letter))
        if signers := _next_signers(bundle_job, round_trip):
            return BundleReply(Outcome.NEXT_SIGNER, signers)
        return (
            BundleReply(Outcome.AWAITED, round_trip.awaited())
            if round_trip.signed
            else BundleReply(Outcome.NONCES_LOST)
        )


def _next_signers(bundle_job: BundleJob, round_trip: RoundTrip) -> tuple[bytes, ...]:
    """Return the air-gapped signers of an imported answer, led by the one that needs a bundle, if any does."""
    charter, offline = round_trip.job.subject.wallet.charter, bundle_job.offline
    last = charter.participant(bundle_job.nodes[0])
    first = round_trip.next_signer(offline, last) if offline and last is not None else None
    if first is None:
        return ()
    return tuple(charter.members[index].identity for index in (first, *sorted(offline - {first})))


def _client_or_node(ended: Job | JobTrace, message: Message, roster: Roster) -> bool:
    client = ended.subject.client if isinstance(ended, Job) else ended.client
    return message.header.sender == client or roster.node(message.header.sender) is not None


def _end(final: Final | None) -> BundleReply:
    return (
        BundleReply(Outcome.ENDED)
        if final is None
        else BundleReply(Outcome.FINAL, transaction=final.transaction)
    )
