"""Commands for an approver, a person who approves payments but holds no key share: `requests`, `approve`, `refuse`."""

from __future__ import annotations

from contextlib import AbstractContextManager
from functools import partial

import click

from assent._client.approver import approver
from assent._client.approver.approver import OpenRequest, WalletFirstSeen
from assent._client.approver.payees import list_payees
from assent._client.signing.verdicts import Verdicts
from assent.cli.common.call import Call, common, passphrase_options, person_rescue
from assent.cli.common.output import Output, words_table
from assent.cli.common.prompts import after_approval
from assent.cli.entry_rows import payee_entry
from assent.cli.request_rows import (
    AFTER_PROOF,
    after_rejection,
    approval_rows,
    closing_rows,
    print_addresses,
    spend_rows,
    with_levels,
)
from assent.events import Event, Level
from cluster.admin.dates import local_date
from cluster.admin.signing.proof_shown import proof_lines, proof_warnings
from cluster.admin.signing.request_details import payment_progress, payments_at_approver, requester_says
from cluster.admin.status.app_views import channel_payment_of
from cluster.devices.approver.person_requests import RequestView
from cluster.devices.client_views import ENDED
from cluster.process.device_connection import PersonConnection, now
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.roster.roster import Roster
from policy.profile.lock_words import Present
from policy.profile.spend_words import Unusual, describe

__all__ = ["answer_request", "as_person", "report_to_approver", "request_facts", "request_text", "requests"]


@click.command()
@common
@passphrase_options
@click.option("--all", "include_ended", is_flag=True, help="Also list recently refused requests.")
@person_rescue
def requests(call: Call, *, include_ended: bool, gatherer: str) -> None:
    """List the payments and proofs that wait, and the proposed payees. Run this on an approver's device.

    The details shown come from the message that the requesting client signed, so a coordinator cannot alter
    them. `assent pending` also lists changes of policy and members.

    \b
    Examples:
      assent requests
      assent approve 3fa85f64
    """
    with as_person(call, gatherer) as connection:
        listed = approver.list_requests(connection, call.output.report, include_ended=include_ended)
        payees = [] if gatherer else list_payees(connection)
    roster = connection.person.roster
    paragraphs = [request_text(call.output, request, roster) for request in listed.readable]
    paragraphs += map(payee_entry, payees)
    for request_id, code in listed.unreadable.items():
        warning = f"request {request_id.hex()} CANNOT BE READ ({code}): do not approve it"
        paragraphs.append(call.output.styled(warning, Level.WARNING))
    call.output.give(
        {
            "requests": [request_facts(request, roster) for request in listed.readable],
            "payees": payees,
            "unread": [
                {"id": request_id.hex(), "code": code} for request_id, code in listed.unreadable.items()
            ],
        },
        "\n\n".join(paragraphs) or "nothing is open",
    )
    for request in listed.readable:
        print_addresses(call.output, request.view.subject.request_id.hex(), request.proof)


def answer_request(call: Call, connection: PersonConnection, view: RequestView, *, approve: bool) -> None:
    """Send the approver's decision on a request that they have been shown, and print what comes of it."""
    roster = connection.person.roster
    approver.send_reply(connection, view, call.output.report, approve=approve)
    verdicts = Verdicts(roster)
    is_signed = view.state == StatusState.FINAL  # the verdicts that came before are then outdated
    for verdict in verdicts.news(view):
        call.output.talk(f"  {verdict}", Level.DETAIL if approve or is_signed else Level.INFO)
    answered = OpenRequest.of(connection, view)
    _print_reply(call.output, answered, roster, verdicts, approve=approve)
    approver.check_delivered(view, roster, approve=approve)
    if approve and (is_signed or answered.proof):
        signed = "the nodes have signed it, as the coordinator says"
        signed += "" if answered.proof else "; `assent payments` shows its status"
        call.output.talk(signed if is_signed else AFTER_PROOF)
        return
    subject = answered.view.subject
    approved = after_approval(
        subject.wallet.charter.name, subject.note, by_channel=subject.is_channel_payment
    )
    if view.state in ENDED:
        approved = (
            f"this request is {view.state}, as the coordinator says, so the payment must be requested again"
        )
    outlook = approved if approve else after_rejection(answered.approvals, is_proof=bool(answered.proof))
    people = [person.name for person in roster.people]
    call.output.talk("\n".join([*approval_rows(answered.approvals, people), outlook]))


def as_person(call: Call, gatherer: str = "") -> AbstractContextManager[PersonConnection]:
    """Unlock this approver's device and connect it to the coordinators.

    During an emergency sweep, the device that runs `assent rescue --listen` can replace the coordinators. Pass
    its name and address as `gatherer` (NAME=tcp://HOST:PORT) to connect there instead.
    """
    return approver.approver_connection(
        call.locate(), call.unlock, partial(report_to_approver, call.output), gatherer
    )


def report_to_approver(output: Output, event: Event) -> None:
    """Print an event, and the fingerprint of a wallet that is new on this device."""
    output.report(event)
    if isinstance(event, WalletFirstSeen):
        output.talk(words_table(event.fingerprint))


def _print_reply(
    output: Output, request: OpenRequest, roster: Roster, verdicts: Verdicts, *, approve: bool
) -> None:
    view = request.view
    reply, request_id = "approved" if approve else "refused", view.subject.request_id.hex()
    nodes = sorted(roster.name_of(node) for node in view.acknowledged_nodes())
    text = f"{reply} {request_id}; kept by {', '.join(nodes) or 'no node yet'}"
    unconfirmed = sorted(roster.name_of(node) for node in view.unconfirmed_nodes())
    if nodes and unconfirmed and not approve:
        text += f"; not confirmed by {', '.join(unconfirmed)}"
    if view.fault and not nodes:
        text = f"the coordinator says that it did not accept your reply to {request_id}"
    level = Level.APPROVAL if approve else Level.REFUSAL
    output.give(
        {
            "id": request_id,
            "answer": reply,
            "state": view.state,
            "kept_by": nodes,
            "unconfirmed": unconfirmed,
            "verdicts": verdicts.facts(),
            "approvals": request.approvals,
        },
        output.styled(text, level if view.is_delivered else Level.WARNING),
    )


def request_text(output: Output, request: OpenRequest, roster: Roster) -> str:
    """Return a request as an approver reads it."""
    view, subject = request.view, request.view.subject
    person = roster.person_of(subject.client)
    whose = f", {person.name}'s device" if person is not None else ""
    until = local_date(view.expires_at_ms)
    rows = [
        f"request {subject.request_id.hex()}",
        f"  {approver.wallet_title(subject.wallet, roster)}",
        f"  from {roster.role_of(subject.client)} {roster.name_of(subject.client)}{whose}, good until {until}",
    ]
    payments = payments_at_approver(view)
    rows += spend_rows(_lines(request), payments, requester_says(subject), lists_all=output.verbose)
    rows.append(f"  match words: {request_words(subject.request_id)}")
    is_sending = subject.is_channel_payment and view.state == "signing"
    rows.append(
        f"  state {payment_progress(view.codes, is_sending=is_sending) or view.state}, as the coordinator says"
    )
    rows += approval_rows(request.approvals, [entry.name for entry in roster.people])
    levelled = with_levels(rows, request.precedents) + closing_rows(payments)
    return "\n".join(output.styled(output.amounts(row), level) for row, level in levelled)


def _lines(request: OpenRequest) -> list[str]:
    if request.proof is not None:
        return [*proof_lines(request.proof), *request.precedents]
    present = Present(wall_ms=now().wall_ms)
    return [*describe(request.view.subject.spend, request.replaces, present), *request.precedents]


def request_facts(request: OpenRequest, roster: Roster) -> dict[str, object]:
    """Return the JSON fields of a request on an approver's device."""
    view, subject = request.view, request.view.subject
    present = Present(wall_ms=now().wall_ms)
    person = roster.person_of(subject.client)
    facts: dict[str, object] = {
        "id": subject.request_id.hex(),
        "wallet": subject.wallet.charter.name,
        "client": roster.name_of(subject.client),
        "client_of": person.name if person is not None else "",
        "state": view.state,
        "expires_at_ms": view.expires_at_ms,
        "lines": _lines(request),
        "note": subject.note,
        "requester_says": requester_says(subject),
        "approvals": request.approvals,
        "match_words": request_words(subject.request_id),
    }
    if request.proof is not None:
        return facts | {"proof": request.proof, **proof_warnings(request.precedents)}
    return facts | {
        "txid": subject.spend.txid_hex or None,
        "sent_sats": subject.spend.sent_sats,
        "fee_sats": subject.spend.fee_sats,
        "payments": payments_at_approver(view),
        **({"channel_payment": channel_payment_of(subject.spend)} if subject.is_channel_payment else {}),
        **Unusual.of(subject.spend, request.replaces, present).facts(),
    }
