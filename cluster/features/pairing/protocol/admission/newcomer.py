"""The state machine of a device that joins a running cluster, shared by the command line and the phone.

First send `PROBE`, and create keys for the seats in `read_welcome(reply)`. Then run `Newcomer.step` in a
loop: save what it says to store, and then carry out its action.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from cluster.errors import ClusterError, Misbehaviour
from cluster.features.pairing.protocol.admission.messages import (
    InviterMessage,
    NewcomerMessage,
    SeatKeys,
    Welcome,
    already_used,
    ended,
    read_inviter_message,
    showable,
    signed,
)
from cluster.features.pairing.protocol.admission.plan import Codes, NodePlan, Pending, Plan, pending_of
from cluster.features.pairing.protocol.admission.policies import Adopt, policy_records
from cluster.features.pairing.protocol.admission.steps import Compare, Comparing, Review
from cluster.features.pairing.protocol.admission.vacancies import Place
from cluster.features.pairing.protocol.pairing import Abort, Send
from cluster.features.pairing.protocol.plan import commitment
from cluster.protocol.members.statements import Signatures, statement_id
from cluster.protocol.messages.changes.members import Statement
from cluster.protocol.messages.codec import Identity, decode
from cluster.protocol.roster.roster import digest


@dataclass(frozen=True, slots=True)
class Done:
    """The last action of a successful admission: send `message` without needing a reply, and show the fingerprint."""

    pending: Pending
    message: bytes


@dataclass(frozen=True, slots=True)
class Step:
    """The caller's next tasks: save `store` (if set), and then carry out `action`."""

    store: Pending | None
    action: Send | Compare | Review | Done | Abort


class Newcomer(Comparing):
    """Agrees with an inviter on the proposal that adds this device. After an `Abort`, send `message` once more."""

    def __init__(
        self,
        welcome: Welcome,
        keys: tuple[SeatKeys, ...],
        identity: Identity,
        meeting: bytes,
        opening: bytes,
        adopt: Adopt | None = None,
    ) -> None:
        """Answer the invitation with the id `meeting`, with `keys` for each of the welcome's seats.

        `identity` is the first seat's key, and `opening` is 32 fresh random bytes. A node needs `adopt`, to check
        its policies.
        """
        super().__init__()
        self._welcome, self._identity, self._opening = welcome, identity, opening
        self._adopt, self._is_accepted = adopt, welcome.seats[0].kind != "node"
        self._said = NewcomerMessage(meeting, keys, commitment(identity.public, opening))
        self._plan: Plan | None = None
        self._codes: Codes | None = None
        self._proposal: Statement | None = None
        self._stored: Pending | None = None

    @property
    def message(self) -> bytes:
        """This side's present state, for the inviter. It claims nothing that `step` has not given out to store."""
        stored = self._stored
        has_proposal = stored is not None and stored.proposal is not None
        said = replace(
            self._said, agrees=stored is not None, refuses=self.is_rejected, has_proposal=has_proposal
        )
        return signed(said, self._identity)

    def step(self) -> Step:
        """Return the next step. Pass the relay's reply to a `Send` to `receive`."""
        if self._error is not None:
            return Step(None, Abort(self._error))
        if self._plan is None or self._codes is None:
            return Step(None, Send(self.message))
        if not self.is_confirmed:
            other = showable(self._welcome.inviter, "the inviter")
            return Step(None, Compare(self._codes.common, self._codes.newcomer, other))
        # A policy is free text and could show a false code, so it is shown only after the comparison.
        if not self._is_accepted and isinstance(self._plan, NodePlan):
            return Step(None, Review(self._plan))
        # The plan is stored before the inviter hears of the agreement, so no proposal names a device that forgot it.
        pending = pending_of(self._plan, self._proposal)
        store, self._stored = None if pending == self._stored else pending, pending
        return Step(store, Send(self.message) if self._proposal is None else Done(pending, self.message))

    def accept(self) -> None:
        """Note that the owner has accepted the terms of a `Review`."""
        self._is_accepted = self._is_accepted or self.is_confirmed

    def reject(self) -> None:
        """End the admission on both devices, unless the owner has already confirmed the code and the terms."""
        super().reject()
        if self.is_confirmed and not self._is_accepted and self._welcome.is_of_nodes:
            self._said = replace(self._said, declines=True)
            self.is_rejected, self._error = True, ended("declined")

    def receive(self, reply: bytes) -> None:
        """Process the inviter's message, if any. One that ends the admission makes the next step an `Abort`."""
        if reply and self._error is None:
            try:
                self._follow(read_inviter_message(reply))
            except ClusterError as error:
                self._error = error

    def _follow(self, heard: InviterMessage) -> None:
        if not heard.plan:
            return
        try:
            plan = decode(heard.plan, NodePlan if self._welcome.is_of_nodes else Plan)
            if self._plan is None:
                self._check(plan)
        except ValueError:
            # The reason could hold text that the sender chose.
            raise Misbehaviour("the inviter sent an invalid plan", code="invalid-plan") from None
        if self._plan is None:
            self._plan, self._said = plan, replace(self._said, plan=plan.digest, opening=self._opening)
        elif plan != self._plan:
            raise Misbehaviour(
                "the inviter changed the plan after this device had received it", code="plan-changed"
            )
        if heard.opening and self._codes is None:
            self._open(plan, heard.opening)
        if heard.proposal is not None and self.is_confirmed:
            self._take(plan, heard.proposal)

    def _check(self, plan: Plan) -> None:
        if plan.newcomer_commitment != self._said.commitment:
            raise already_used()
        welcome, edits, roster_store = (
            self._welcome,
            plan.proposal.edits,
            plan.roster_store(self._identity.public),
        )
        policies = plan.policies if isinstance(plan, NodePlan) else ()
        nodes, members = Place(welcome.seats, policies).taken(self._said.keys)
        is_seated = (
            set(nodes) <= set(edits.nodes) and set(members) <= set(edits.added)
            if isinstance(plan, NodePlan)
            else not nodes and edits.added == members
        )
        inviter = roster_store.roster.name_of(plan.inviter) if roster_store.may_vote(plan.inviter) else ""
        offered = (welcome.network, welcome.inviter, welcome.commitment)
        if not is_seated or offered != (roster_store.roster.network, inviter, plan.inviter_commitment):
            raise ValueError("the plan differs from the offer")
        roster_store.check(edits)
        if nodes:
            policy_records(policies, self._adopt, welcome.network, 0)

    def _open(self, plan: Plan, opening: bytes) -> None:
        if len(opening) != 32 or commitment(plan.inviter, opening) != plan.inviter_commitment:
            raise Misbehaviour(
                "the random value that the inviter revealed does not match its earlier commitment",
                code="opening-mismatch",
            )
        self._codes = Codes.of(plan, opening, self._opening)
        self._expected = self._codes.inviter

    def _take(self, plan: Plan, proposal: Statement) -> None:
        if statement_id(proposal) != plan.proposal_id or not Signatures(digest(plan.roster)).is_authentic(
            proposal
        ):
            raise Misbehaviour("the inviter signed another proposal than the agreed one", code="plan-changed")
        self._proposal = proposal
