"""Lets a node's owner or an approver review, approve and refuse a change of members in the dashboard."""

from __future__ import annotations

import secrets
from collections.abc import Mapping

from msgspec import to_builtins
from msgspec.structs import replace

from assent._device.members.reviewing import (
    check_fingerprint,
    compared_with_notes,
    dropped_client,
    known_policies,
    with_newcomers,
)
from assent._device.members.voters import NodeVoter, Voter
from assent.ui.seats import Facts
from cluster.admin.control.member_edits import suspended_by
from cluster.admin.control.member_requests import AnswerMembers
from cluster.admin.control.request_fields import id_of
from cluster.admin.members.member_reviews import ChangeReview, review_of
from cluster.errors import AuthenticationError, Refused, StateError, UsageError
from cluster.process.device_connection import now
from cluster.protocol.members.roster_store import Change, RosterStore

__all__ = ["VERBS", "MemberChanges"]

VERBS = ("review-members", "answer-members")

_WORDS_ASKED = 2


class MemberChanges:
    """Answers the `VERBS`. As in a terminal, a newcomer's fingerprint is hidden, and two of its words are typed."""

    def __init__(self) -> None:
        self._positions: dict[bytes, list[int]] = {}

    def ask(self, voter: Voter, request: Mapping[str, object], *, is_proven: bool) -> Facts:
        """Review or answer the open change with the request's `id`. Raise StateError if there is none."""
        roster_store = voter.roster_store()
        if (change := roster_store.open.get(id_of(request, "id"))) is None:
            raise StateError("this change of members is no longer open", code="unknown-id")
        if request["do"] == "review-members":
            review = _review(voter, roster_store, change)
            return {
                **to_builtins(review),
                "words": [],
                "asked_words": [position + 1 for position in self._asked(voter, change, review)],
                "suspends": suspended_by(change, roster_store),
                "dropped_client": dropped_client(voter, roster_store, change.body.edits),
            }
        answer = AnswerMembers.from_json(request)
        if answer.yes:
            if not is_proven:
                raise AuthenticationError("this needs the device's passphrase", code="passphrase-required")
            self._check(voter, roster_store, change, request.get("words", []))
        voter.accepts_unreviewed = answer.accept_unreviewed
        voter.answer(change.id, yes=answer.yes)
        return {}

    def _check(self, voter: Voter, roster_store: RosterStore, change: Change, words: object) -> None:
        if (review := _review(voter, roster_store, change)).harm:
            raise Refused(review.harm, code=review.harm_code)
        if positions := self._asked(voter, change, review):
            if not isinstance(words, list) or len(words) != len(positions):
                raise UsageError("type the words from the newcomer's screen", code="fingerprint-required")
            check_fingerprint(roster_store, change.id, dict(zip(positions, map(str, words), strict=True)))

    def _asked(self, voter: Voter, change: Change, review: ChangeReview) -> list[int]:
        """Return the positions of the words to type, which stay the same for a change. One approval needs them."""
        shown = (one for one in voter.shown().changes if one.id == change.id.hex())
        if not review.words or any(one.answer == "approved" for one in shown):
            return []
        chosen = secrets.SystemRandom().sample(range(len(review.words)), _WORDS_ASKED)
        return self._positions.setdefault(change.id, sorted(chosen))


def _review(voter: Voter, roster_store: RosterStore, change: Change) -> ChangeReview:
    is_node = isinstance(voter, NodeVoter)
    own = known_policies(voter.node) if isinstance(voter, NodeVoter) else {}
    known, _ = with_newcomers(roster_store, change.body.edits, own)
    votes = {} if is_node else roster_store.votes(change.id)  # a computer's node times the delay itself
    ages_ms = {key: vote.body.age_ms for key, vote in votes.items() if roster_store.roster.node(key)}
    review = review_of(change, roster_store, known, ages_ms, now_ms=now().wall_ms)
    return replace(review, nodes=compared_with_notes(voter, roster_store, change.body.edits, review.nodes))
