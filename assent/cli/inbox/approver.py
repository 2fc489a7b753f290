"""The inbox in the terminal of an approver."""

from __future__ import annotations

from assent._client.approver.approver import (
    OpenRequest,
    check_delivered,
    find_request,
    list_requests,
    send_reply,
)
from assent._client.approver.payees import reply_to_payee, require_say
from assent._client.members.news import member_news
from assent._device.inbox.at_approver import (
    ApproverInbox,
    Entry,
    Listed,
    find_at_approver,
    find_or_report,
    inbox_at_approver,
    waiting_parts,
)
from assent._device.inbox.found import Found
from assent._device.members.voters import ApproverVoter
from assent.cli.common.call import Call
from assent.cli.entry_rows import payee_text, to_answer
from assent.cli.inbox.proofs import confirm_proof
from assent.cli.inbox.reply import Reply
from assent.cli.inbox.rows import (
    NOTHING_WAITS,
    entry_text,
    member_text,
    other_request,
    print_others,
)
from assent.cli.people import answer_request, as_person, request_facts, request_text
from assent.cli.request_rows import print_addresses
from assent.events import Level
from cluster.admin.control.member_replies import MemberChange
from cluster.admin.control.pending import PayeeProposed
from cluster.devices.approver.person_changes import ChangeView
from cluster.devices.approver.person_requests import RequestView
from cluster.errors import UsageError
from cluster.process.device_connection import PersonConnection
from cluster.protocol.roster.roster import Roster

__all__ = ["answer", "explain", "show"]

_QUESTIONS = {
    "payee": "Have you checked the address with the payee, and do you approve?",
    "payee-removal": "Remove this payee?",
    "amounts": "Do you approve exactly these amounts, at every node?",
}


def show(call: Call, gatherer: str) -> None:
    """Print what waits for the approver. A rescue's `gatherer` has only requests."""
    output = call.output
    with as_person(call, gatherer) as connection:
        inbox = _inbox(call, connection, gatherer)
    roster = connection.person.roster
    blocks = [_text(call, entry, roster, gatherer) for entry in inbox.pending]
    blocks += map(member_text, inbox.member_changes)
    blocks += [
        output.styled(f"{entry_id} CANNOT BE READ ({code}): do not approve it", Level.WARNING)
        for entry_id, code in inbox.unread.items()
    ]
    facts = {
        "pending": [_facts(entry, roster) for entry in inbox.pending],
        "member_changes": inbox.member_changes,
        "others": [_facts(entry, roster) for entry in inbox.others],
        "unread": [{"id": entry_id, "code": code} for entry_id, code in inbox.unread.items()],
    }
    output.give(facts, "\n\n".join(blocks) or NOTHING_WAITS)
    print_others(output, (_other_text(call, entry) for entry in inbox.others))
    asked = [change.id for change in inbox.member_changes]
    for news in member_news(inbox.members):
        if news.code == "member-change-open" and news.change_id not in asked:
            output.talk(f"note: {news}", Level.WARNING)
    for entry in (*inbox.pending, *inbox.others):
        if isinstance(entry, OpenRequest):
            print_addresses(output, entry.view.subject.request_id.hex(), entry.proof)


def answer(call: Call, reply: Reply) -> None:
    """Show the entry that the approver names, and approve or refuse it."""
    with as_person(call, reply.gatherer) as connection:
        if reply.lacks_id:
            reply = reply.for_only(_inbox(call, connection, reply.gatherer).waiting_ids())
        found = _find(call, connection, reply)
        claim = found.entry.subject.proof if isinstance(found.entry, RequestView) else None
        reply.check_message(None if claim is None else claim.text)
        match found.entry:
            case RequestView() as view if claim is not None and reply.approves:
                _approve_proof(call, connection, view, claim.text, reply)
            case RequestView() as view:
                request = OpenRequest.of(connection, view)
                call.output.talk(request_text(call.output, request, connection.person.roster))
                reply.confirm(call, found, "Approve this request?")
                answer_request(call, connection, view, approve=reply.approves)
            case ChangeView() as change:
                from assent.cli.policy.person_changes import answer_found_change

                answer_found_change(
                    call,
                    connection,
                    change,
                    confirm=(lambda: reply.confirm(call, found, "Approve?")) if reply.approves else None,
                    payee_files=reply.payee_files,
                )
            case PayeeProposed() as payee:
                call.output.talk(payee_text(payee))
                require_say(connection, payee, consent=reply.approves)
                reply.confirm(call, found, _QUESTIONS[payee.kind])
                _print_payee(call, reply_to_payee(connection, payee.id, consent=reply.approves), reply)
            case MemberChange():
                reply.to_members(call, ApproverVoter(connection))


def _approve_proof(
    call: Call, connection: PersonConnection, view: RequestView, text: str, reply: Reply
) -> None:
    """Show a proof, and approve it. The approver may include the others that have its text."""
    output, roster = call.output, connection.person.roster
    parts = {it.view.subject.request_id.hex(): it for it in waiting_parts(connection, view, output.report)}
    output.talk(request_text(output, OpenRequest.of(connection, view), roster))
    others = {part_id: part.proof for part_id, part in parts.items() if part.proof}
    for part_id in confirm_proof(call, reply, text, others):
        send_reply(connection, parts[part_id].view, output.report, approve=True)
        check_delivered(parts[part_id].view, roster, approve=True)
        output.talk(f"approved {part_id}", Level.APPROVAL)
    answer_request(call, connection, view, approve=True)


def explain(call: Call, typed_id: str) -> None:
    """Print a request with each node's verdict, or a finished payment. Only a node knows its own reasons."""
    from assent._client.signing.verdicts import Verdicts

    with as_person(call) as connection:
        found = find_or_report(connection, typed_id, call.output.report)
        if not isinstance(found, Found):
            from assent.cli.money.payments import payment_text

            call.output.talk("this payment has no open request, so this is the wallet service's report")
            call.output.give({"payment": found}, payment_text(call.output, found, is_relayed=True))
            return
        view = found.entry
        if not isinstance(view, RequestView):
            raise UsageError("this id is not a payment's; `assent pending` shows it", code="unknown-id")
        roster = connection.person.roster
        request, verdicts = OpenRequest.of(connection, view), Verdicts(roster)
    rows = [request_text(call.output, request, roster), *(f"  {verdict}" for verdict in verdicts.news(view))]
    facts = {**request_facts(request, roster), "verdicts": verdicts.facts()}
    call.output.give(facts, call.output.amounts("\n".join(rows)))


def _print_payee(call: Call, payee: PayeeProposed, reply: Reply) -> None:
    word, level = ("approved", Level.APPROVAL) if reply.approves else ("refused", Level.REFUSAL)
    facts = {"id": payee.id, "answer": word, "state": payee.state, "payee": payee}
    call.output.give(facts, call.output.styled(f"{word} {payee.id}", level))
    call.output.talk(payee_text(payee))


def _find(call: Call, connection: PersonConnection, reply: Reply) -> Found[Entry]:
    if not reply.gatherer:
        return find_at_approver(connection, reply.typed_id, call.output.report)
    view = find_request(connection, reply.typed_id, call.output.report)
    return Found(view, view.subject.request_id.hex())


def _inbox(call: Call, connection: PersonConnection, gatherer: str) -> ApproverInbox:
    if not gatherer:
        return inbox_at_approver(connection, call.output.report)
    listed = list_requests(connection, call.output.report, include_ended=False)
    unread = {request_id.hex(): code for request_id, code in listed.unreadable.items()}
    return ApproverInbox([*listed.readable], [], [], unread, None)


def _text(call: Call, entry: Listed, roster: Roster, gatherer: str) -> str:
    if not isinstance(entry, OpenRequest):
        return entry_text(call.output, entry)
    how = to_answer(entry.view.subject.request_id.hex(), entry.view.expires_at_ms)
    return (
        f"{request_text(call.output, entry, roster)}\n{how}{', with the same --rescue' if gatherer else ''}"
    )


def _other_text(call: Call, entry: Listed) -> str:
    if not isinstance(entry, OpenRequest):
        return entry_text(call.output, entry)
    subject = entry.view.subject
    return other_request(
        subject.request_id.hex(),
        entry.proof or subject.spend.sent_sats,
        entry.approvals,
        entry.view.expires_at_ms,
    )


def _facts(entry: Listed, roster: Roster) -> object:
    return {"kind": "request", **request_facts(entry, roster)} if isinstance(entry, OpenRequest) else entry
