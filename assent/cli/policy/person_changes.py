"""`assent policy changes`, `consent` and `cancel` on an approver's device."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from assent._client.approver.policy_changes import (
    check_change_reply,
    describe_change,
    find_change,
    list_changes,
    reply_to_change,
)
from assent._device.approving.approvals import hex_prefix
from assent._device.policies.reviewing import read_payee_files, require_consent_wanted
from assent.cli.common.call import Call
from assent.cli.people import as_person
from assent.cli.policy.shown import NO_CHANGES, after_consent, change_shown, confirm_consent
from assent.events import Level
from cluster.devices.approver.person_changes import ChangeView
from cluster.process.device_connection import PersonConnection
from cluster.protocol.messages.states import ChangeState

__all__ = ["answer_change", "answer_found_change", "show_changes"]


def show_changes(call: Call) -> None:
    """Print the policy changes that nodes have announced, and whether this approver may consent to or cancel each."""
    with as_person(call) as connection:
        result = list_changes(connection, connection.person.roster, call.output.report)
    blocks = [call.output.amounts(change_shown(change)) for change in result.changes]
    blocks += [
        call.output.styled(
            f"change {change.id} CANNOT BE READ ({change.code}): do not agree to it", Level.REFUSAL
        )
        for change in result.unread
    ]
    call.output.give(result, "\n\n".join(blocks) or NO_CHANGES)


def answer_change(
    call: Call, typed_id: str, *, consent: bool, skip_prompt: bool, payee_files: Sequence[Path] = ()
) -> None:
    """Send an approver's consent to, or veto of, a node's proposal to loosen its policy.

    The proposal is shown first. Raise an error if that node has not acknowledged the approver's reply.
    """
    prefix = hex_prefix(typed_id, "assent policy changes", "CHANGE-ID")
    confirm = partial(confirm_consent, call, skip=skip_prompt) if consent else None
    with as_person(call) as connection:
        view = find_change(connection, prefix, call.output.report)
        answer_found_change(call, connection, view, confirm=confirm, payee_files=payee_files)


def answer_found_change(
    call: Call,
    connection: PersonConnection,
    view: ChangeView,
    *,
    confirm: Callable[[], None] | None,
    payee_files: Sequence[Path],
) -> None:
    """Show a change, and consent to it once `confirm` has returned. Without `confirm`, cancel it."""
    roster, consent = connection.person.roster, confirm is not None
    if payee_files:
        payees = read_payee_files(payee_files, connection.datadir.network, call.output.report, view.texts)
        connection.person.changes.read_with(view.terms.id, payees)
    change = describe_change(view, connection, roster)
    call.output.talk(change_shown(change, with_advice=False))
    if confirm is not None:
        require_consent_wanted(change, at_approver=True)
        confirm()
    reply_to_change(connection, view, consent=consent)
    change_id = view.terms.id.hex()
    facts = {
        "id": change_id,
        "answer": "approved" if consent else "refused",
        "state": view.state,
        "node": roster.name_of(view.terms.node),
        "heard": view.heard,
        "destinations": change.destinations,
    }
    action, level = ("agreed", Level.APPROVAL) if consent else ("cancelled", Level.REFUSAL)
    is_late = view.ended not in {"", ChangeState.IN_FORCE if consent else ChangeState.CANCELLED}
    text = (
        f"change {change_id}: {view.ended}"
        if is_late
        else call.output.styled(f"{action}: {change_id}", level)
    )
    call.output.give(facts, text)
    check_change_reply(view, roster, consent=consent)
    if consent:
        call.output.talk("the change is now in force" if view.ended else after_consent(change))
