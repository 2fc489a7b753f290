"""The proposed payees and policy changes on an approver's page, on a phone or in the dashboard."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from msgspec import to_builtins

from cluster.admin.control.payee_requests import FindPayee, ProposePayee, RemovePayee
from cluster.admin.control.request_fields import Json, id_of
from cluster.admin.control.requests import Decide
from cluster.admin.facts import called
from cluster.admin.policy.approver_changes import change_at_approver
from cluster.admin.policy.payee_finding import find_payee
from cluster.admin.policy.payee_views import current_at_approver, is_open, payee_at_approver
from cluster.admin.policy.policies import lists_in
from cluster.devices.approver.person import Person
from cluster.devices.approver.person_changes import ChangeView
from cluster.errors import StateError
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.payee_proposals import Action

__all__ = ["ApproverProposals", "proposals_stamp", "propose", "reply_to_proposal"]

Facts = dict[str, object]


@dataclass(frozen=True, slots=True)
class ApproverProposals:
    """What an approver has fetched, as a node would report it. `is_undelivered` marks an unconfirmed reply."""

    person: Person
    now_ms: int

    def payees(self) -> list[Facts]:
        """Return the proposed payees that are open, or whose reply is still on its way."""
        return [
            facts
            for dossier in current_at_approver(self.person, self.now_ms)
            if (facts := self._payee(dossier))["is_undelivered"]
            or is_open(payee_at_approver(self.person, dossier, self.now_ms))
        ]

    def changes(self) -> list[Facts]:
        """Return the policy changes that have not ended."""
        views = self.person.changes.views.values()
        return [self._change(view) for view in views if not view.ended]

    def asked(self) -> list[Facts]:
        """Return the payees and changes that wait for this approver's consent."""
        return [facts for facts in (*self.payees(), *self.changes()) if facts["is_asked"]]

    def find(self, prefix: str) -> list[Facts]:
        """Return the payees and changes, in any state, whose id starts with `prefix`."""
        views = (view for key, view in self.person.changes.views.items() if key.hex().startswith(prefix))
        dossiers = (it for it in self._dossiers() if it.id.hex().startswith(prefix))
        return [*map(self._payee, dossiers), *map(self._change, views)]

    def removable(self, request: FindPayee) -> Facts:
        """Return the payee with this address, or that a proposal added under this name. Raise UsageError if none."""
        person, wallet_id = self.person, _wallet_id(self.person, request.wallet)
        return dict(
            to_builtins(
                find_payee(request.payee, wallet_id, person.payees.book, person.known_wallets, self.now_ms)
            )
        )

    def proposed(self) -> Facts:
        """Return the proposal that this approver has just made."""
        assert self.person.payees.proposed is not None
        return self._payee(self.person.payees.proposed)

    def review_files(self, request: Json) -> Facts:
        """List the destinations of a change with those in the payee files that the approver has chosen."""
        from cluster.features.phone.device.chosen_files import review_files

        if (view := self.person.changes.views.get(id_of(request, "id"))) is None:
            raise StateError("this request is no longer open", code="request-closed")
        return review_files(
            request, view.change, self.person.roster.network, self.person.known_wallets.name_of
        )

    def _dossiers(self) -> Iterator[Dossier]:
        return iter(self.person.payees.book.dossiers.values())

    def _payee(self, dossier: Dossier) -> Facts:
        payees = self.person.payees
        is_undelivered = payees.me in dossier.replies and not payees.confirming(dossier)
        shown = payee_at_approver(self.person, dossier, self.now_ms)
        return {**to_builtins(shown), "is_undelivered": is_undelivered}

    def _change(self, view: ChangeView) -> Facts:
        shown = change_at_approver(self.person, view, self.person.roster, self.now_ms)
        can = shown.can or []
        is_undelivered = view.answered is not None and not view.heard
        return {
            **to_builtins(shown),
            "can": can,
            "is_asked": "consent" in can,
            "is_undelivered": is_undelivered,
        }


def proposals_stamp(person: Person) -> object:
    """Return a value that changes whenever a payee or a policy change would be shown differently."""
    changes = [(key, view.state, view.heard, view.repliers()) for key, view in person.changes.views.items()]
    return changes, person.board.count


def propose(person: Person, request: ProposePayee | RemovePayee, now: Now, entropy: bytes) -> Step:
    """Ask all nodes to add or remove a payee. Raise UsageError if an address or the name is invalid."""
    action = Action.REMOVE if isinstance(request, RemovePayee) else Action.ADD
    draft = Draft(action, tuple(request.addresses.split()), request.name, _wallet_id(person, request.wallet))
    return person.propose_to_all(draft, now, entropy)


def _wallet_id(person: Person, name: str) -> bytes:
    return called(name, person.wallets.values()).wallet_id if name else NO_WALLET


def reply_to_proposal(person: Person, decision: Decide, now: Now, entropy: bytes) -> Step:
    """Consent to or cancel a payee or a policy change. Raise StateError if it is unknown, or that is not allowed."""
    matter_id, yes = decision.id, decision.yes
    try:
        if matter_id in person.payees.book.dossiers:
            return person.answer_payee(matter_id, yes, now, entropy)
        if matter_id in person.changes.views:
            return person.answer_change(matter_id, yes, now, entropy, lists_in(decision.payees or {}))
    except ValueError as error:
        raise StateError(str(error), code="reply-not-allowed") from None
    raise StateError("this request is no longer open", code="request-closed")
