"""The state machine of the member who invites a newcomer. It does no I/O, and stores nothing.

The caller runs `Inviter.step` in a loop and carries out each action. One machine fixes one plan and opens once, so
each command gives an attacker one guess.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from cluster.errors import ClusterError, Refused
from cluster.joining.admission.messages import (
    MAX_PLAN_BYTES,
    Ending,
    InviterMessage,
    NewcomerMessage,
    Seat,
    SeatKeys,
    Welcome,
    ended,
    read_newcomer_message,
)
from cluster.joining.admission.plan import Codes, Plan
from cluster.joining.admission.steps import Compare, Comparing
from cluster.joining.pairing import Abort, Send
from cluster.joining.plan import commitment
from cluster.members.board import Board
from cluster.members.exchange import next_serial
from cluster.members.statements import Edits, Proposal
from cluster.messages.codec import encode
from cluster.messages.members import Statement
from curve import tagged_hash

INVITATION_MS = 86_400_000
"""How long an invitation lasts, if its command runs that long."""


@dataclass(frozen=True, slots=True)
class Vacancy:
    """The change that an inviter wants: the newcomer's `seats`, and the `removed` and `spares` of its edits."""

    seats: tuple[Seat, ...]
    removed: tuple[bytes, ...] = ()
    spares: tuple[bytes, ...] = ()

    def edits(self, keys: tuple[SeatKeys, ...]) -> Edits:
        """Return the edits that give the seats to these keys. Raise ValueError if their number is wrong."""
        added = tuple(seat.taken(key) for seat, key in zip(self.seats, keys, strict=True))
        return Edits(added, self.removed, (), self.spares)

    def trial_edits(self) -> Edits:
        """Return the edits with keys that nobody has, for checking them before there is a newcomer."""
        unused = [tagged_hash("assent/admission/trial", bytes([n])) for n in range(2 * len(self.seats))]
        return self.edits(tuple(map(SeatKeys, unused[::2], unused[1::2])))


@dataclass(frozen=True, slots=True)
class Propose:
    """An instruction to sign and store the proposal of `edits`, and then call `Inviter.proposed`."""

    edits: Edits


@dataclass(frozen=True, slots=True)
class Proposed:
    """The last action of a successful invitation: the newcomer has stored the proposal."""

    proposal_id: bytes


class Inviter(Comparing):
    """Agrees with one newcomer on the proposal that adds it. After an `Abort`, send `message` once more."""

    def __init__(self, board: Board, vacancy: Vacancy, meeting: bytes, opening: bytes, wall_ms: int) -> None:
        """Begin the invitation with the id `meeting`. `opening` is 32 fresh random bytes.

        Raises:
            ValueError: the change cannot be made.
        """
        super().__init__()
        board.check(vacancy.trial_edits())
        self._board, self._vacancy, self._meeting, self._opening = board, vacancy, meeting, opening
        self._serial = next_serial(board.proposals.get(board.me), wall_ms)
        self._ends_at_ms = wall_ms + INVITATION_MS
        own = commitment(board.me, opening)
        self._said = InviterMessage(
            Welcome(board.roster.network, board.roster.name_of(board.me), vacancy.seats, own)
        )
        self._heard: NewcomerMessage | None = None
        self._codes: Codes | None = None
        self.plan: Plan | None = None
        """The plan, fixed by the first newcomer that commits."""
        trial = self._plan_for(vacancy.trial_edits(), own)
        if len(encode(trial)) > MAX_PLAN_BYTES:
            raise ValueError("the roster's history is too long to send to a newcomer; start a new cluster")

    @property
    def message(self) -> bytes:
        """This side's present state, for the newcomer."""
        return encode(replace(self._said, ending="rejected") if self.is_rejected else self._said)

    def step(self, wall_ms: int) -> Send | Compare | Propose | Proposed | Abort:
        """Return the next action. Pass the relay's reply to a `Send` to `receive`."""
        heard, plan, codes = self._heard, self.plan, self._codes
        if self._error is None and self._said.proposal is None and wall_ms >= self._ends_at_ms:
            self._end("expired", ended("expired"))
        if self._error is not None:
            return Abort(self._error)
        if heard is None or plan is None or codes is None:
            return Send(self.message)
        if not self.is_confirmed:
            return Compare(codes.common, codes.inviter, self._vacancy.seats[0].name)
        if heard.agrees and self._said.proposal is None:
            return Propose(plan.proposal.edits)
        is_stored = heard.has_proposal and self._said.proposal is not None
        return Proposed(plan.proposal_id) if is_stored else Send(self.message)

    def receive(self, reply: bytes) -> None:
        """Process a newcomer's message. Anything but a valid one of the first newcomer is ignored."""
        said = read_newcomer_message(reply)
        if said is None or said.meeting != self._meeting or self._error is not None:
            return
        if self._heard is None or self.plan is None:
            self._fix_plan(said)
        elif (said.keys, said.commitment, said.plan) == (
            self._heard.keys,
            self._heard.commitment,
            self.plan.digest,
        ):
            self._follow(said, self.plan)

    def check_unchanged(self, board: Board) -> None:
        """Raise Refused if a proposal on this newer copy of the board would not be the one in the plan."""
        newest = board.proposals.get(board.me)
        if newest is not None and newest.body.serial >= self._serial:
            raise Refused(
                "another command on this device proposed a change meanwhile; invite the newcomer again",
                code="admission-overtaken",
            )

    def proposed(self, proposal: Statement) -> None:
        """Pass on the signed proposal. The newcomer checks it against the plan."""
        self._said = replace(self._said, proposal=proposal)

    def cancel(self) -> None:
        """Make `message` tell the newcomer that this command ends, unless it has ended or proposed already."""
        if self._error is None and self._said.proposal is None:
            self._end("cancelled", ended("cancelled"))

    def _plan_for(self, edits: Edits, newcomer_commitment: bytes) -> Plan:
        history, own = self._board.history, self._said.welcome.commitment
        links, proposal = tuple(history.links.values()), Proposal(self._serial, edits)
        return Plan(encode(history.first), links, self._board.me, proposal, own, newcomer_commitment)

    def _fix_plan(self, said: NewcomerMessage) -> None:
        try:
            edits = self._vacancy.edits(said.keys)
            self._board.check(edits)
        except ValueError as error:
            self._end("cancelled", Refused(f"the newcomer cannot join: {error}", code="pairing-conflict"))
            return
        self._heard = NewcomerMessage(said.meeting, said.keys, said.commitment)
        self.plan = self._plan_for(edits, said.commitment)
        self._said = replace(self._said, plan=encode(self.plan))

    def _follow(self, said: NewcomerMessage, plan: Plan) -> None:
        if len(said.opening) != 32 or commitment(said.keys[0].identity, said.opening) != said.commitment:
            return
        if said.refuses and self._said.proposal is None:
            self._end("rejected", ended("rejected"))
            return
        self._heard = said
        if self._codes is None:
            self._codes = Codes.of(plan, self._opening, said.opening)
            self._expected = self._codes.newcomer
            self._said = replace(self._said, opening=self._opening)

    def _end(self, ending: Ending, error: ClusterError) -> None:
        self._said, self._error = replace(self._said, ending=ending), error
