"""The state machine of the member who invites a newcomer. It does no I/O, and stores nothing.

The caller runs `Inviter.step` in a loop and carries out each action. One machine fixes one plan and opens once, so
each command gives an attacker one guess for each invitation. Several newcomers have one machine each, with one `Draft`.

Later approvers have committed to nothing, so short codes would not protect them. They compare the proposal's
twelve-word fingerprint with the newcomer's screen.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from cluster.errors import ClusterError, Refused
from cluster.features.pairing.protocol.admission.messages import (
    MAX_PLAN_BYTES,
    Ending,
    InviterMessage,
    NewcomerMessage,
    Welcome,
    ended,
    read_newcomer_message,
)
from cluster.features.pairing.protocol.admission.plan import Codes, NodePlan, Plan
from cluster.features.pairing.protocol.admission.steps import Compare, Comparing
from cluster.features.pairing.protocol.admission.vacancies import (
    MAX_PLACES,
    DeviceKeys,
    NodeVacancy,
    Vacancy,
    trial_keys,
)
from cluster.features.pairing.protocol.pairing import Abort, Send
from cluster.features.pairing.protocol.plan import commitment
from cluster.features.pairing.protocol.releases import other_release
from cluster.protocol.members.exchange import next_serial
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, NodeProposal, Proposal, proposal_of
from cluster.protocol.messages.changes.members import MAX_STATEMENT_BYTES, Statement
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE

__all__ = ["INVITATION_MS", "Inviter", "Propose", "Proposed", "Vacancy"]

INVITATION_MS = 86_400_000
"""How long an invitation lasts, if its command runs that long."""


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

    def __init__(
        self,
        roster_store: RosterStore,
        vacancy: Vacancy | NodeVacancy,
        meeting: bytes,
        opening: bytes,
        wall_ms: int,
        *,
        after: Inviter | None = None,
    ) -> None:
        """Begin the invitation with the id `meeting`. `opening` is 32 fresh random bytes.

        It is for the vacancy's first place, or else for the one that follows the place of `after`.

        Raises:
            ValueError: the change cannot be made.
        """
        super().__init__()
        self._draft: Draft = after._draft if after else Draft(roster_store, vacancy, wall_ms)
        self._position: int = after._position + 1 if after else 0
        self._meeting, self._opening = meeting, opening
        self.seats = vacancy.places[self._position].seats
        welcome = Welcome(
            roster_store.roster.network,
            roster_store.roster.name_of(roster_store.me),
            self.seats,
            commitment(roster_store.me, opening),
            isinstance(vacancy, NodeVacancy),
        )
        self._said = InviterMessage(RELEASE, welcome)
        self.refused_release: int | None = None
        """The release of the first device that was ignored for running another one."""
        self._heard: NewcomerMessage | None = None
        self._codes: Codes | None = None
        self.plan: Plan | None = None
        """The plan, fixed by the first newcomer that commits to each of the change's invitations."""

    @property
    def message(self) -> bytes:
        """This side's present state, for the newcomer."""
        return encode(replace(self._said, proposal=self._draft.statement, ending=self._draft.ending))

    @property
    def has_newcomer(self) -> bool:
        """True once a device has answered this invitation."""
        return self._heard is not None

    def step(self, wall_ms: int) -> Send | Compare | Propose | Proposed | Abort:
        """Return the next action. Pass the relay's reply to a `Send` to `receive`."""
        self._fix_plan()
        draft, heard, plan, codes = self._draft, self._heard, self.plan, self._codes
        if wall_ms >= draft.begun_ms + INVITATION_MS:
            draft.end("expired", ended("expired"))
        if draft.error is not None:
            return Abort(draft.error)
        if heard is None or plan is None or codes is None:
            return Send(self.message)
        if not self.is_confirmed:
            return Compare(codes.common, codes.inviter, self.seats[0].name)
        if heard.agrees:
            draft.agreed.add(self._position)
        if draft.is_agreed and draft.statement is None:
            return Propose(plan.proposal.edits)
        is_stored = heard.has_proposal and draft.statement is not None
        return Proposed(plan.proposal_id) if is_stored else Send(self.message)

    def receive(self, reply: bytes) -> None:
        """Process a newcomer's message. Anything but a valid one of the first newcomer is ignored."""
        if reply:
            self.refused_release = self.refused_release or other_release(reply)
        said = read_newcomer_message(reply)
        if said is None or said.meeting != self._meeting or self._draft.error is not None:
            return
        if self._heard is None:
            self._commit(said)
        elif self.plan is not None and (said.keys, said.commitment, said.plan) == (
            self._heard.keys,
            self._heard.commitment,
            self.plan.digest,
        ):
            self._follow(said, self.plan)
        self._fix_plan()

    def reject(self) -> None:
        """End the admission on all devices, unless the user has already confirmed this newcomer's code."""
        super().reject()
        if self.is_rejected:
            self._draft.end("rejected", ended("rejected"))

    def check_unchanged(self, roster_store: RosterStore) -> None:
        """Raise Refused if a proposal on this newer copy of the roster store would not be the one in the plan."""
        newest = roster_store.proposals.get(roster_store.me)
        if newest is not None and newest.body.serial >= self._draft.serial:
            raise Refused(
                "another command on this device proposed a change meanwhile; invite the newcomer again",
                code="admission-overtaken",
            )

    def proposed(self, proposal: Statement) -> None:
        """Pass on the signed proposal to all newcomers. Each checks it against its plan."""
        self._draft.statement = proposal

    def cancel(self) -> None:
        """Make `message` tell the newcomer that this command ends, unless it has ended or proposed already."""
        self._draft.end("cancelled", ended("cancelled"))

    def _commit(self, said: NewcomerMessage) -> None:
        try:
            self._draft.commit(self._position, said.keys)
        except ValueError as error:
            conflict = Refused(f"the newcomer cannot join: {error}", code="pairing-conflict")
            self._draft.end("cancelled", conflict)
            return
        self._heard = NewcomerMessage(said.meeting, said.keys, said.commitment)

    def _fix_plan(self) -> None:
        if self.plan is None and self._heard is not None and (proposal := self._draft.proposal):
            own = self._said.welcome.commitment
            self.plan = self._draft.plan(self._position, proposal, own, self._heard.commitment)
            self._said = replace(self._said, plan=encode(self.plan))

    def _follow(self, said: NewcomerMessage, plan: Plan) -> None:
        if len(said.opening) != 32 or commitment(said.keys[0].identity, said.opening) != said.commitment:
            return
        if said.declines:
            self._draft.end("declined", ended("declined"))
        elif said.refuses:
            self._draft.end("rejected", ended("rejected"))
        self._heard = said
        if self._codes is None and self._draft.error is None:
            self._codes = Codes.of(plan, self._opening, said.opening)
            self._expected = self._codes.newcomer
            self._said = replace(self._said, opening=self._opening)


# The one proposal that the invitations of a change share. It is fixed when the last newcomer has committed.


class Draft:
    """What the inviters of one change have heard. Places are counted as in `vacancy.places`."""

    def __init__(self, roster_store: RosterStore, vacancy: Vacancy | NodeVacancy, wall_ms: int) -> None:
        """Begin a change. Raise ValueError if it cannot be made, or a plan would be too large to send."""
        self.roster_store, self.vacancy, self.begun_ms = roster_store, vacancy, wall_ms
        self.serial = next_serial(roster_store.proposals.get(roster_store.me), wall_ms)
        self.proposal: Proposal | None = None
        self.agreed: set[int] = set()
        """The places at which both codes have been typed, and the newcomer has stored the plan."""
        self.statement: Statement | None = None
        self.ending: Ending = ""
        self.error: ClusterError | None = None
        self._keys: dict[int, DeviceKeys] = {}
        if len(vacancy.places) > MAX_PLACES:
            raise ValueError(f"one change invites at most {MAX_PLACES} devices; make several changes")
        self._trial = dict(enumerate(trial_keys(vacancy.places)))
        trial = self._checked(self._trial)
        for position in self._trial:
            self._check_size(self.plan(position, trial, bytes(32), bytes(32)))

    @property
    def is_agreed(self) -> bool:
        """True if every newcomer has agreed."""
        return len(self.agreed) == len(self._trial)

    def commit(self, position: int, keys: DeviceKeys) -> None:
        """Give a place to these keys. Raise ValueError if the change cannot be made with them."""
        self._keys[position] = keys
        proposal = self._checked(self._trial | self._keys)
        if len(self._keys) == len(self._trial):
            self.proposal = proposal

    def plan(self, position: int, proposal: Proposal, inviter: bytes, newcomer: bytes) -> Plan:
        """Return the plan for one place, with the inviter's and the newcomer's commitments."""
        history, me = self.roster_store.history, self.roster_store.me
        roster, links = encode(history.first), tuple(history.links.values())
        if isinstance(proposal, NodeProposal):
            policies = self.vacancy.places[position].policies
            return NodePlan(roster, links, me, proposal, inviter, newcomer, policies)
        return Plan(roster, links, me, proposal, inviter, newcomer)

    def end(self, ending: Ending, error: ClusterError) -> None:
        """End all invitations, unless they have ended or the change has been proposed."""
        if self.error is None and self.statement is None:
            self.ending, self.error = ending, error

    def _checked(self, keys: dict[int, DeviceKeys]) -> Proposal:
        vacancy, ordered = self.vacancy, [keys[position] for position in sorted(keys)]
        edits = (
            vacancy.edits(self.roster_store, self.begun_ms, ordered)
            if isinstance(vacancy, NodeVacancy)
            else vacancy.edits(ordered[0])
        )
        proposal = proposal_of(self.serial, edits)
        if len(encode(proposal)) > MAX_STATEMENT_BYTES:
            raise ValueError("the change is too large; make it in several steps")
        self.roster_store.check(decode(encode(edits), type(edits)))
        return proposal

    def _check_size(self, plan: Plan) -> None:
        if len(encode(plan)) <= MAX_PLAN_BYTES:
            return
        if isinstance(plan, NodePlan) and len(encode(replace(plan, policies=()))) < MAX_PLAN_BYTES // 2:
            raise ValueError(
                f"the newcomer's policies and payee files exceed the {MAX_PLAN_BYTES // 1024} KiB that an invitation "
                "carries; give a smaller one with --policy, and set the others once the node is a member"
            )
        raise ValueError("the cluster's history is too long to send to a newcomer; start a new cluster")
