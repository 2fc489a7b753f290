"""The one proposal that the invitations of a change share. It is fixed when the last newcomer has committed."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.errors import ClusterError
from cluster.features.pairing.protocol.admission.messages import MAX_PLAN_BYTES, Ending
from cluster.features.pairing.protocol.admission.plan import NodePlan, Plan
from cluster.features.pairing.protocol.admission.vacancies import (
    MAX_PLACES,
    DeviceKeys,
    NodeVacancy,
    Vacancy,
    trial_keys,
)
from cluster.protocol.members.exchange import next_serial
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import NodeProposal, Proposal, proposal_of
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.members import MAX_STATEMENT_BYTES, Statement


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
