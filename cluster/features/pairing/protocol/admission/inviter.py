"""The state machine of the member who invites a newcomer. It does no I/O, and stores nothing.

The caller runs `Inviter.step` in a loop and carries out each action. One machine fixes one plan and opens once, so
each command gives an attacker one guess for each invitation. Several newcomers have one machine each, with one `Draft`.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from cluster.errors import Refused
from cluster.features.pairing.protocol.admission.draft import Draft
from cluster.features.pairing.protocol.admission.messages import (
    InviterMessage,
    NewcomerMessage,
    Welcome,
    ended,
    read_newcomer_message,
)
from cluster.features.pairing.protocol.admission.plan import Codes, Plan
from cluster.features.pairing.protocol.admission.steps import Compare, Comparing
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Vacancy
from cluster.features.pairing.protocol.pairing import Abort, Send
from cluster.features.pairing.protocol.plan import commitment
from cluster.features.pairing.protocol.releases import other_release
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.members import Statement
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
