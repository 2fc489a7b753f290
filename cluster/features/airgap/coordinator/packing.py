"""Builds a bundle: the file that brings an air-gapped signer its pending messages and the online nodes' nonces."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import combinations, islice

from msgspec.structs import replace

from cluster.coordinator.running_freezes import FreezeKeeper
from cluster.coordinator.signing.job import Job
from cluster.coordinator.signing.people import PeopleHandler
from cluster.coordinator.wallets.keygen import KeygenHandler
from cluster.coordinator.wallets.keygens import Stage
from cluster.features.airgap.coordinator.known import OfflineSigners
from cluster.features.airgap.coordinator.round_trip import RoundTrip
from cluster.features.airgap.coordinator.statements import StatementPoll
from cluster.features.airgap.protocol.bundled_board import PAYMENT_ROOM, for_bundle
from cluster.features.airgap.protocol.bundled_members import with_members, within_limit
from cluster.features.airgap.protocol.bundles import max_quorums, seat_of, share_epoch
from cluster.protocol.board.board import Board
from cluster.protocol.board.notes import Notes
from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.members.exchange import Offer
from cluster.protocol.messages.changes.freezes import MAX_PASSED
from cluster.protocol.messages.codec import BadMessage, Message, encode
from cluster.protocol.messages.kinds import NO_ID, Kind, SignedMessage
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.spending.offline import (
    MAX_BUNDLED,
    MAX_LISTED,
    ROUND_TRIP_MS,
    Acks,
    Bundle,
    BundleAsk,
    BundleReply,
    Outcome,
    Quorum,
    Reserved,
)
from cluster.protocol.requests.approvals import conditions_of
from cluster.protocol.roster.roster import Roster
from policy.judging.tags import QUORUM_POLICY

_MAX_MESSAGES_BYTES = 800 * 1024
"""The size limit for the coordinator's own messages in a bundle."""

_MOST_TRIED = 4096


@dataclass(slots=True)
class BundleJob:
    """An export to, or import from, the air-gapped signer `nodes[0]`, waiting for the online nodes to reply."""

    letter: Message
    ask: BundleAsk
    nodes: tuple[bytes, ...]
    round_trip: RoundTrip | None
    until_ms: int
    asked: frozenset[bytes] = frozenset()
    reserved: dict[bytes, Message] = field(default_factory=dict)
    deferred: Offer = field(default_factory=Offer)
    """The answer's links and statements that are accepted only when its payment no longer needs the reserved nonces."""
    poll: StatementPoll | None = None
    offline: frozenset[int] = frozenset()
    """The air-gapped signers that an imported answer names, if there are several."""

    def oracles_due_ms(self, now: Now) -> int | None:
        """Return until when this export waits for an oracle, on the monotonic clock, or None."""
        return None if self.poll is None else self.poll.waits_until(now.monotonic_ms)


@dataclass(frozen=True, slots=True)
class Packer:
    """Builds the bundle for an air-gapped signer, collecting the messages that each handler has for it."""

    roster: Roster
    known: OfflineSigners
    keygen: KeygenHandler
    people: PeopleHandler
    members: MemberSync
    freezes: FreezeKeeper
    notes: Notes
    board: Board

    def pack(self, bundle_job: BundleJob, turn: Turn) -> BundleReply:
        """Build the bundle (file for an air-gapped signer). Return a reply that holds it or says why that failed."""
        node, round_trip = bundle_job.nodes[0], bundle_job.round_trip
        bundle = self._common_part(bundle_job, turn.now.wall_ms)
        if self.roster.node(node) is None:  # it is leaving, and only deals and acknowledges
            return _signed_bundle(bundle, node, None, (), turn)
        bundle = replace(
            bundle,
            letters=_fitting(turn.packed(lambda: self._brief(bundle_job, turn))),
            reserved=_valid_reservations(bundle_job, turn.now),
            drill=bundle_job.ask.drill,
        )
        if round_trip is None:
            bundle = replace(bundle, others_acks=self._others_acks(node))
            return _signed_bundle(
                self._with_board(bundle, node, NO_ID, turn), node, None, self.awaited(node), turn
            )
        oracles: tuple[bytes, ...] = ()
        if bundle_job.poll is not None:
            room = _MAX_MESSAGES_BYTES - sum(len(signed.letter) for signed in bundle.letters)
            groups, oracles = bundle_job.poll.packed(node, room)
            bundle = replace(bundle, coin_statements=groups)
        job, quorums = round_trip.job, possible(round_trip, bundle_job.nodes, self.roster)
        if not quorums:
            willing = {item.approval.identity for item in round_trip.reserved.values()}.union(
                bundle_job.nodes
            )
            missing = (item for item in job.nodes if item not in willing and self.roster.node(item))
            return BundleReply(Outcome.AWAITED, tuple(missing))
        if len(bundle_job.nodes) > 1:
            charter = job.subject.wallet.charter
            offline = charter.participants(bundle_job.nodes)
            [recipient] = charter.participants([node])
            quorums = with_offline_nonces(round_trip, quorums, offline, recipient)
            bundle = replace(bundle, offline=tuple(sorted(offline)))
        bundle = self._with_board(replace(bundle, quorums=tuple(quorums)), node, job.request_id, turn)
        return _signed_bundle(bundle, node, job, oracles, turn)

    def awaited(self, node: bytes) -> tuple[bytes, ...]:
        """Return the members that have yet to reply in this node's unfinished key generations."""
        keygens = (
            keygen for keygen in self.keygen.makings.values() if keygen.charter.participant(node) is not None
        )
        return tuple(dict.fromkeys(member for keygen in keygens for member in keygen.awaited))

    def _with_board(self, bundle: Bundle, node: bytes, request_id: bytes, turn: Turn) -> Bundle:
        """Return the bundle with the statements that fit into the space that it leaves."""
        room = _MAX_MESSAGES_BYTES - len(encode(bundle))
        if request_id != NO_ID:
            room = min(room, PAYMENT_ROOM)
        lacked = self.known.lacked_stops.get(node, b"")
        return replace(bundle, board=for_bundle(self.board, node, request_id, lacked, turn.now.wall_ms, room))

    def _others_acks(self, node: bytes) -> tuple[Acks, ...]:
        return tuple(
            tuple(ack for _, ack in sorted(keygen.acks.items()))
            for keygen in self.keygen.makings.values()
            if keygen.stage == Stage.MADE and keygen.acks and keygen.awaited == (node,)
        )[:MAX_LISTED]

    def _common_part(self, bundle_job: BundleJob, wall_ms: int) -> Bundle:
        """Return a bundle with what even a leaving signer gets: members and freezes."""
        node, round_trip = bundle_job.nodes[0], bundle_job.round_trip
        noted = self.notes.by_node.get(node)
        bundle = Bundle(
            wall_ms,
            (),
            (),
            freezes=within_limit(self.freezes.running(wall_ms), MAX_PASSED),
            wants_note=noted is None or noted.note.release != RELEASE,
        )
        return with_members(bundle, self.members.roster_store, node, with_statements=round_trip is None)

    def _brief(self, bundle_job: BundleJob, turn: Turn) -> None:
        node, round_trip = bundle_job.nodes[0], bundle_job.round_trip
        self.keygen.brief(node, NO_ID if round_trip is None else round_trip.job.wallet_id, turn)
        if round_trip is not None:
            self.people.brief(round_trip.job, node, turn)


def _valid_reservations(bundle_job: BundleJob, now: Now) -> tuple[SignedMessage, ...]:
    """Return the online nodes' still valid nonce reservations, to be exported to an air-gapped signer.

    A single expired or superseded reservation would make that signer reject the whole export.
    """
    round_trip, valid = bundle_job.round_trip, []
    if round_trip is not None:
        round_trip.reserved = {}
    for node, message in bundle_job.reserved.items():
        assert isinstance(message.body, Reserved)
        with suppress(BadMessage):
            if round_trip is not None and message.body.entry is not None:
                round_trip.reserve(node, message.body.entry, now)
                valid.append(message.signed)
            elif message.body.entry is None:
                valid.append(message.signed)
    return tuple(valid)


def _fitting(messages: Sequence[SignedMessage], room: int = _MAX_MESSAGES_BYTES) -> tuple[SignedMessage, ...]:
    """Drop the longest messages until the rest fit the export size limit, so that no node can block exports."""
    kept = list(messages)
    while len(kept) > MAX_BUNDLED or sum(len(signed.letter) for signed in kept) > room:
        kept.remove(max(kept, key=lambda signed: len(signed.letter)))
    return tuple(kept)


def _signed_bundle(
    bundle: Bundle, node: bytes, job: Job | None, nodes: tuple[bytes, ...], turn: Turn
) -> BundleReply:
    topic, epoch, life_ms = Topic(), NO_ID, ROUND_TRIP_MS
    if job is not None:
        topic, epoch = Topic(job.wallet_id, job.request_id), share_epoch(job.subject.wallet)
        life_ms = min(job.expires_at_ms, job.made_at_ms + ROUND_TRIP_MS) - turn.now.wall_ms
    try:
        signed = turn.write(topic, Kind.BUNDLE, node, bundle, session_id=epoch, life_ms=life_ms)
    except ValueError:
        return BundleReply(Outcome.TOO_LARGE)
    return BundleReply(Outcome.READY, nodes, signed)


# Lists the quorums that an air-gapped signer could join. It signs for each, as any online node may drop out later.


def possible(round_trip: RoundTrip, offline: Sequence[bytes], roster: Roster) -> list[Quorum]:
    """Return the quorums that approving online nodes can form with the `offline` ones, smallest first.

    Quorums above the threshold are included because an air-gapped signer's policy, unknown here, may demand
    more signers. The signer skips any quorum that is larger than it needs.
    """
    subject = round_trip.job.subject
    offline_indexes = subject.wallet.charter.participants(offline)
    quorums = (
        Quorum(online)
        for online in islice(_sets(round_trip, offline_indexes), _MOST_TRIED)
        if subject.admits(offline_indexes.union(online), frozenset())
        and _meets_conditions(round_trip, online, offline, roster)
    )
    return list(islice(quorums, max(1, max_quorums(subject.count) // len(offline))))


def _sets(round_trip: RoundTrip, away: frozenset[int]) -> Iterator[tuple[int, ...]]:
    approving = sorted(round_trip.reserved.keys() - away)
    for size in range(max(0, round_trip.job.subject.route.least - len(away)), len(approving) + 1):
        yield from combinations(approving, size)


def _meets_conditions(
    round_trip: RoundTrip, online: Sequence[int], offline: Sequence[bytes], roster: Roster
) -> bool:
    """Return True if every online node's policy accepts this set of signers. Rules on peers' policies are skipped."""
    approvals = [round_trip.reserved[item].approval for item in online]
    seats = [seat_of(roster, item.identity, item.verdict.policy_digest) for item in approvals]
    seats += [seat_of(roster, node, NO_ID) for node in offline]
    return all(
        tag == QUORUM_POLICY for item in approvals for tag, _ in conditions_of(item.verdict).faults(seats)
    )


def with_offline_nonces(
    round_trip: RoundTrip, quorums: Sequence[Quorum], offline: frozenset[int], recipient: int
) -> list[Quorum]:
    """Return the quorums for the furthest step that one of several air-gapped signers can take.

    It finishes the sessions that wait for it. Otherwise it signs last where all others hold nonces. Otherwise it
    gets no nonces, and holds its own.
    """
    finishing, signing_last = [], []
    for quorum in quorums:
        signers = tuple(sorted(offline.union(quorum.online)))
        lacking, nonces = round_trip.unfinished(signers, offline)
        held = round_trip.held_for(signers)
        if recipient in lacking:
            finishing.append(Quorum(quorum.online, nonces))
        elif held.keys() >= offline - {recipient}:
            signing_last.append(
                Quorum(quorum.online, tuple(held[item] for item in sorted(offline - {recipient})))
            )
    return finishing or signing_last or list(quorums)
