"""Runs drills (test signatures): signing rounds, one quorum at a time, until every responsive node has signed.

Drills are kept in memory only. If the coordinator restarts, the client sends its drill request again.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.coordinator.presence import Presence
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import Body, Busy, Kind, Status
from cluster.protocol.messages.spending.drills import (
    MAX_ROUNDS,
    DrillFinal,
    DrillNonces,
    DrillOrder,
    DrillPropose,
    DrillPsigs,
    DrillRound,
)
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.drills import Entry, challenge, next_signers, read_request, signers_of
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.scheme import Blame
from cluster.protocol.wallets.wallet import Wallet

PATIENCE_MS = 8_000
"""How long a round waits for nonces, and then again for partial signatures."""

MAX_DRILLS = 8
"""The maximum number of drills (test signatures) kept in memory."""


@dataclass(slots=True)
class _Drill:
    """The state of one drill (test signature): the current round's nonces and signers, and earlier rounds' results."""

    wallet: Wallet
    request: Message
    number: int = -1
    since_ms: int = 0
    nonces: dict[int, Message] = field(default_factory=dict)
    signers: tuple[Entry, ...] = ()
    psigs: dict[int, tuple[bytes, ...]] = field(default_factory=dict)
    answers: dict[bytes, Message] = field(default_factory=dict)
    rounds: list[DrillRound] = field(default_factory=list)
    failed: set[int] = field(default_factory=set)
    final: DrillFinal | None = None

    @property
    def id(self) -> bytes:
        """The drill's id, which is the request id in its messages."""
        return self.request.header.request_id

    @property
    def proven(self) -> frozenset[int]:
        """The participant indexes of the nodes that have shown, in this drill (test signature), that they can sign."""
        return frozenset().union(*(done.participants for done in self.rounds))


class DrillHolder:
    """The part of the coordinator that runs drills (test signatures that show that every node can sign)."""

    def __init__(self, roster: Roster, presence: Presence, wallets: Mapping[bytes, Wallet]) -> None:
        self._roster = roster
        self._presence = presence
        self._wallets = wallets
        self._drills: dict[bytes, _Drill] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a client's request for a drill (test signature), or a node's reply. Raise BadMessage if invalid."""
        body = message.body
        if message.header.kind is Kind.DRILL_REQUEST:
            self._request(message, turn)
            return
        drill = self._drills.get(message.header.request_id)
        charter = None if drill is None else drill.wallet.charter
        participant = None if charter is None else charter.participant(message.header.sender)
        if drill is None:
            raise BadMessage("drill-unknown", "unknown drill")
        if participant is None:
            raise BadMessage("drill-stranger", "the sender is not a member of the drill's wallet")
        if isinstance(body, DrillNonces):
            self._nonces(drill, participant, message, body)
        elif isinstance(body, DrillPsigs):
            self._psigs(drill, participant, body, turn)
        self._advance(drill, turn)

    def tick(self, turn: Turn) -> int | None:
        """Continue each drill (test signature) without the nodes that timed out. Return the next wake-up time."""
        for drill in self._drills.values():
            self._advance(drill, turn)
        open_ = [drill.since_ms + PATIENCE_MS for drill in self._drills.values() if drill.final is None]
        return min(open_, default=None)

    def _request(self, message: Message, turn: Turn) -> None:
        read_request(message, self._roster.cluster_id, turn.now.wall_ms)
        drill = self._drills.get(message.header.request_id)
        if drill is not None:
            self._send_result(drill, turn)
            return
        wallet = self._wallets.get(message.header.wallet_id)
        if wallet is None or not wallet.may_sign:
            if self._presence.may_restore(message.header.wallet_id, self._roster):
                self._send(Kind.BUSY, message.header.sender, Busy(10_000), message, turn)
            else:
                rejected = Status(StatusState.REJECTED, ("request-wallet",), ())
                self._send(Kind.STATUS, message.header.sender, rejected, message, turn)
            return
        if sum(other.final is None for other in self._drills.values()) >= MAX_DRILLS:
            self._send(Kind.BUSY, message.header.sender, Busy(10_000), message, turn)
            return
        while len(self._drills) >= MAX_DRILLS:
            self._drills.pop(next(other.id for other in self._drills.values() if other.final is not None))
        drill = self._drills[message.header.request_id] = _Drill(wallet, message)
        self._next_round(drill, turn)

    def _next_round(self, drill: _Drill, turn: Turn) -> None:
        drill.number += 1
        drill.since_ms = turn.now.monotonic_ms
        drill.nonces, drill.signers, drill.psigs = {}, (), {}
        if drill.number >= MAX_ROUNDS:
            self._end(drill, turn)
            return
        propose = DrillPropose(drill.request.signed, drill.number)
        for participant in self._remaining(drill):
            identity = drill.wallet.charter.members[participant].identity
            self._send(Kind.DRILL_PROPOSE, identity, propose, drill.request, turn)

    def _remaining(self, drill: _Drill) -> list[int]:
        return sorted(drill.wallet.routes[""].nodes - drill.failed)

    def _nonces(self, drill: _Drill, participant: int, message: Message, body: DrillNonces) -> None:
        if drill.final is not None or body.round != drill.number or drill.signers:
            return
        drill.answers[message.header.sender] = message
        group = drill.wallet.routes[""].group
        if len(body.pubnonces) == 1 and group.nonces_valid(body.pubnonces):
            drill.nonces[participant] = message
        else:
            drill.failed.add(participant)

    def _psigs(self, drill: _Drill, participant: int, body: DrillPsigs, turn: Turn) -> None:
        wanted = {entry.participant for entry in drill.signers}
        if body.round != drill.number or participant not in wanted:
            return
        if not body.psigs:
            drill.failed.add(participant)
            self._next_round(drill, turn)
            return
        drill.psigs[participant] = body.psigs
        if drill.psigs.keys() == wanted:
            self._aggregate(drill, turn)

    def _aggregate(self, drill: _Drill, turn: Turn) -> None:
        """Finish one round of a drill (test signature) and start the next. Exclude nodes that signed invalidly."""
        task = challenge(drill.wallet, drill.id, drill.number)
        group = drill.wallet.routes[""].group
        try:
            [[signature]] = group.aggregate(signers_of(drill.signers), drill.psigs, (task,))
        except Blame as blame:
            drill.failed |= set(blame.culprits)
        else:
            ids = tuple(entry.participant for entry in drill.signers)
            drill.rounds.append(DrillRound(drill.number, ids, signature))
        self._next_round(drill, turn)

    def _advance(self, drill: _Drill, turn: Turn) -> None:
        """Move a drill (test signature) to its next step once all remaining nodes have replied or time is up."""
        if drill.final is not None:
            return
        late = turn.now.monotonic_ms - drill.since_ms >= PATIENCE_MS
        if drill.signers:
            if late:
                drill.failed |= {e.participant for e in drill.signers} - drill.psigs.keys()
                self._next_round(drill, turn)
            return
        silent = set(self._remaining(drill)) - drill.nonces.keys()
        if silent and not late:
            return
        drill.failed |= silent
        signers = next_signers(drill.wallet.routes[""], frozenset(drill.nonces), drill.proven)
        if signers:
            self._order(drill, signers, turn)
        else:
            self._end(drill, turn)

    def _order(self, drill: _Drill, chosen: frozenset[int], turn: Turn) -> None:
        drill.since_ms = turn.now.monotonic_ms
        messages = {participant: drill.nonces[participant] for participant in sorted(chosen)}
        drill.signers = tuple(Entry(p, _pubnonces(message)) for p, message in messages.items())
        order = DrillOrder(drill.number, tuple(message.signed for message in messages.values()))
        for participant in messages:
            identity = drill.wallet.charter.members[participant].identity
            self._send(Kind.DRILL_ORDER, identity, order, drill.request, turn)

    def _end(self, drill: _Drill, turn: Turn) -> None:
        members = drill.wallet.charter.members
        failed = tuple(members[i].identity for i in sorted(drill.failed - drill.proven))
        answers = tuple(message.signed for message in drill.answers.values())
        drill.final = DrillFinal(tuple(drill.rounds), answers, failed)
        self._send_result(drill, turn)
        for member in members:
            self._send(Kind.DRILL_FINAL, member.identity, drill.final, drill.request, turn)

    def _send_result(self, drill: _Drill, turn: Turn) -> None:
        if drill.final is not None:
            self._send(Kind.DRILL_FINAL, drill.request.header.sender, drill.final, drill.request, turn)

    @staticmethod
    def _send(kind: Kind, addressee: bytes, body: Body, about: Message, turn: Turn) -> None:
        header = about.header
        turn.send_about(header, kind, addressee, body)


def _pubnonces(message: Message) -> tuple[bytes, ...]:
    assert isinstance(message.body, DrillNonces)
    return message.body.pubnonces
