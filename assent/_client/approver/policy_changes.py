"""Let an approver list the policy changes that nodes have proposed, and consent to or cancel them.

The proposing node signs both its old and its new profile. The approver's device computes the differences
itself.
"""

from __future__ import annotations

import os
from collections.abc import Iterable

from msgspec import Struct

from assent._client.approver.approver import LOOK_S, ListIncomplete, find_shown, require_list
from assent._client.approver.shown_ids import store_shown
from assent.events import Progress
from cluster.admin.control.pending import ChangeShown
from cluster.admin.policy.approver_changes import change_at_approver
from cluster.devices.approver.person_changes import ChangeView
from cluster.errors import Refused, StateError, UsageError, Waiting
from cluster.process.device_connection import PersonConnection, now
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.roster.roster import Roster

__all__ = [
    "AnnouncedChanges",
    "UnreadableChange",
    "check_change_reply",
    "describe_change",
    "find_change",
    "list_changes",
    "reply_to_change",
]

RECEIPT_S = 15.0
"""Seconds to wait for the announcing node to confirm a consent or a cancellation."""


class UnreadableChange(Struct, frozen=True):
    """The id of a policy change that a coordinator lists but that is invalid, with an error code."""

    id: str
    code: str


class AnnouncedChanges(Struct, frozen=True):
    """The policy changes that the coordinators list."""

    changes: list[ChangeShown]
    unread: list[UnreadableChange]


def list_changes(connection: PersonConnection, roster: Roster, progress: Progress) -> AnnouncedChanges:
    """Fetch the announced changes from every coordinator. Raise PeerError if no coordinator replies."""
    for _ in connection.rounds():
        _fetch(connection, progress)
    require_list(connection)
    listing = connection.person.changes
    views = listing.views
    store_shown(connection.datadir, views)
    return AnnouncedChanges(
        [describe_change(view, connection, roster) for view in views.values()],
        [UnreadableChange(change_id.hex(), code) for change_id, code in listing.unread.items()],
    )


def find_change(connection: PersonConnection, prefix: str, progress: Progress) -> ChangeView:
    """Fetch the change whose id starts with the hex `prefix`, from the first coordinator that sends it.

    Raises:
        UsageError: the prefix matches no change, or several.
        Refused: the change cannot be parsed or verified.
        PeerError: no coordinator replies.
    """
    listing = connection.person.changes

    def fetch(ids: set[bytes]) -> Iterable[bytes]:
        if not ids:  # the board brings the changes with their list
            _fetch(connection, progress)
        return [*listing.views, *listing.unread]

    view, codes = find_shown(connection, prefix, fetch, listing)
    if view is not None:
        return view
    require_list(connection)
    if not codes:
        raise UsageError(
            f"no change {prefix} is announced; `assent policy changes` lists the ids", code="unknown-id"
        )
    if len(codes) > 1:
        raise UsageError(f"several ids start with {prefix}; give more digits", code="ambiguous-id")
    raise Refused(f"cannot read the change ({codes[0]}), so no reply was sent", code="change-unreadable")


def describe_change(view: ChangeView, connection: PersonConnection, roster: Roster) -> ChangeShown:
    """Return the details of an announced policy change that `assent policy changes` shows to an approver."""
    return change_at_approver(connection.person, view, roster, now().wall_ms)


def reply_to_change(connection: PersonConnection, view: ChangeView, *, consent: bool) -> None:
    """Send an approver's signed reply to a proposed policy change: a consent, or else a cancellation.

    Then wait briefly for the node that proposed the change to acknowledge the reply.
    """
    try:
        step = connection.person.answer_change(view.terms.id, consent, now(), os.urandom(32))
    except ValueError as error:
        raise StateError(str(error), code="reply-not-allowed") from None
    connection.send(step)
    connection.wait(lambda: view.heard, RECEIPT_S)


def check_change_reply(view: ChangeView, roster: Roster, *, consent: bool) -> None:
    """Raise an error unless an approver's consent to a policy change, or its cancellation, took effect.

    Raises:
        Waiting: the node that proposed the change has not acknowledged the reply.
        StateError: the reply came too late, and the change ended another way.
    """
    if not view.heard:
        raise Waiting(
            f"{roster.name_of(view.terms.node)} has not confirmed your reply; the coordinator forwards it once that "
            "node is online (`assent run` there, or the app on a phone); run this command again to check",
            code="reply-undelivered",
        )
    if view.ended and view.ended != (ChangeState.IN_FORCE if consent else ChangeState.CANCELLED):
        raise StateError(f"too late: the change is already {view.ended}", code="reply-too-late")


def _fetch(connection: PersonConnection, progress: Progress) -> None:
    """Wait for the current coordinator's policy changes, and download the wallets that they apply to."""
    person = connection.person
    connection.send(person.look(set(), now(), os.urandom(32)))
    if not connection.wait(lambda: person.has_proposals and person.is_loaded, LOOK_S):
        progress(ListIncomplete(person.trouble))
