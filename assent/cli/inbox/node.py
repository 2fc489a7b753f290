"""The inbox in the terminal of a running node."""

from __future__ import annotations

import time

import click

from assent._client.members.news import member_news, members_if_known
from assent._device.approving.approvals import approve_matter, check_approval, text_to_sign
from assent._device.inbox.at_node import find_at_node, inbox_at_node, is_blocked, waiting_parts
from assent._device.inbox.found import Found
from assent.cli.common.call import Call
from assent.cli.common.owner import owner_signer
from assent.cli.common.prompts import after_approval
from assent.cli.entry_rows import print_decision
from assent.cli.inbox.reply import Reply
from assent.cli.inbox.rows import matter_rows, print_inbox
from assent.cli.request_rows import (
    AFTER_PROOF,
    after_rejection,
    approval_rows,
    carry_rows,
    people_in,
    spend_rows_of,
)
from assent.events import Level
from assent.node import Node
from cluster.admin.confirmations import confirmations_text
from cluster.admin.control.member_replies import MemberChange
from cluster.admin.control.pending import (
    Approvals,
    ChangeShown,
    CopyAwaited,
    Matter,
    PayeeProposed,
    RequestShown,
    WalletProposed,
)

__all__ = ["answer", "show"]

_RECEIPTS_S = 1.0


def show(call: Call) -> None:
    """Print what waits for the node's owner."""
    inbox = inbox_at_node(Node(call.locate()))
    print_inbox(call.output, inbox)
    asked = [change.id for change in inbox.member_changes]
    for news in member_news(inbox.members):
        if news.change_id not in asked:
            call.output.talk(f"note: {news}", Level.WARNING)


def answer(call: Call, reply: Reply) -> None:
    """Show the entry that the owner names, and approve or refuse it."""
    node = Node(call.locate())
    if reply.lacks_id:
        reply = reply.for_only(inbox_at_node(node).waiting_ids())
    found = find_at_node(node, reply.typed_id)
    reply.check_message(text_to_sign(found.entry))
    if reply.approves and isinstance(found.entry, WalletProposed | CopyAwaited):
        from assent.cli.inbox.member import approve_as_member

        if approve_as_member(call, node, found.entry, reply):
            return
    reply.member.require_none()
    if isinstance(found.entry, PayeeProposed):
        from cluster.admin.policy.late_replies import require_open

        require_open(found.entry, consent=reply.approves)
    if isinstance(found.entry, MemberChange):
        from assent.cli.member.voting import as_voter

        with as_voter(call) as voter:
            reply.to_members(call, voter)
    elif not reply.approves:
        _refuse(call, node, found.entry)
    elif isinstance(found.entry, ChangeShown):
        _consent(call, node, found.entry, reply)
    elif isinstance(found.entry, RequestShown) and found.entry.proof is not None:
        _approve_proof(call, node, found.entry, reply)
    else:
        _approve(call, node, Found(found.entry, found.id, found.doubt), reply)


def _approve(call: Call, node: Node, found: Found[Matter], reply: Reply) -> None:
    from cluster.process.lending import stored_token

    matter, number, interactive = found.entry, reply.number, call.passphrase.asks
    people = people_in(members_if_known(node.datadir))
    for text, level in matter_rows(matter, people, lists_all=call.output.verbose):
        call.output.talk(text, level)
    is_wallet = isinstance(matter, WalletProposed)
    reply.confirm(
        call, found, "Does every other owner see the same fingerprint?" if is_wallet else "Approve?"
    )
    if interactive and isinstance(matter, RequestShown) and matter.number and not number:
        number = click.prompt("Number shown on the requesting device", err=True).strip()
    is_accepted = isinstance(matter, WalletProposed) and _acknowledge(
        call, matter, is_given=reply.accept_unreviewed
    )
    result = approve_matter(
        node,
        matter,
        number,
        get_token=lambda: stored_token(node.datadir) if interactive else b"",
        get_signer=lambda: owner_signer(call, node),
        accept_unreviewed=is_accepted,
    )
    approvals = _approvals_now(node, matter)
    print_decision(call.output, result, approvals, "approved", Level.APPROVAL)
    if rows := _answer_rows(node, approvals):
        call.output.talk("\n".join(rows))
    check_approval(result)
    if isinstance(matter, RequestShown) and (rows := carry_rows(matter, approvals)):
        call.output.talk("\n".join(rows))
    elif isinstance(matter, RequestShown) and not is_blocked(approvals):
        by_channel = matter.channel_payment is not None
        call.output.talk(after_approval(matter.wallet, matter.note, by_channel=by_channel))


def _approve_proof(call: Call, node: Node, request: RequestShown, reply: Reply) -> None:
    """Show a proof, and approve it with the passphrase. The owner may include the others that have its text."""
    assert request.proof is not None
    output, number = call.output, reply.number
    for text, level in matter_rows(request, people_in(members_if_known(node.datadir))):
        output.talk(text, level)
    others = {part.id: part.proof for part in waiting_parts(node, request) if part.proof}
    from assent.cli.inbox.proofs import confirm_proof  # imported late: few requests are proofs

    also = confirm_proof(call, reply, request.proof.text, others)
    if call.passphrase.asks and request.number and not number:
        number = click.prompt("Number shown on the requesting device", err=True).strip()
    signer = owner_signer(call, node)
    result = node.approve(request.id, signer, number=number)
    approvals = _approvals_now(node, request)
    print_decision(output, result, approvals, "approved", Level.APPROVAL)
    for request_id in also:
        node.approve(request_id, signer)
        output.talk(f"approved {request_id}", Level.APPROVAL)
    if rows := _answer_rows(node, approvals):
        output.talk("\n".join(rows))
    check_approval(result)
    if not is_blocked(approvals):
        output.talk("\n".join(carry_rows(request, approvals)) or AFTER_PROOF)


def _consent(call: Call, node: Node, change: ChangeShown, reply: Reply) -> None:
    from assent._device.policies.reviewing import consent_to, require_consent_wanted, review_change
    from assent.cli.policy.shown import after_consent, change_shown

    reviewed = review_change(node, change, reply.payee_files, call.output.report)
    call.output.talk(change_shown(reviewed.change, with_advice=False))
    require_consent_wanted(reviewed.change)
    reply.confirm(call, Found(change, change.id), "Approve?")
    result = consent_to(node, reviewed, owner_signer(call, node))
    print_decision(call.output, result, None, "approved", Level.APPROVAL, reviewed.change)
    if not change.own:
        call.output.talk(after_consent(change))


def _refuse(call: Call, node: Node, matter: Matter) -> None:
    if isinstance(matter, ChangeShown | PayeeProposed):
        from assent.cli.policy.cancelling import cancel_at_node, print_confirmation

        cancelled = cancel_at_node(node, matter)
        print_decision(call.output, cancelled, None, "refused", Level.REFUSAL)
        print_confirmation(call.output, cancelled.about)
        return
    if isinstance(matter, RequestShown):
        rows = spend_rows_of(matter, lists_all=call.output.verbose)
        call.output.talk("\n".join([f"request {matter.id}", *rows]))
    result = node.refuse(matter.id)
    approvals = _approvals_once_confirmed(node, matter)
    withdrawn, outcome = "", ""
    if isinstance(matter, RequestShown) and matter.may_cancel:
        from assent.cli.inbox import withdrawing  # imported late: it needs the wallet

        if (payment := withdrawing.withdraw_refused(call, matter)) is not None:
            withdrawn = payment.id if withdrawing.is_withdrawn(payment) else ""
            outcome = withdrawing.withdrawal_text(payment)
    print_decision(call.output, result, approvals, "refused", Level.REFUSAL, withdrawn=withdrawn)
    if approvals is not None and (approvals.refusal_confirmed or approvals.refusal_unconfirmed):
        call.output.talk(
            confirmations_text("your refusal", approvals.refusal_confirmed, approvals.refusal_unconfirmed)
        )
    if outcome:
        call.output.talk(outcome, Level.INFO if withdrawn else Level.WARNING)
    elif isinstance(matter, RequestShown):
        undo = f"your refusal stands; to take it back, run `assent approve {matter.id[:16]}`"
        outlook = undo if is_blocked(approvals) else after_rejection(approvals, is_proof=bool(matter.proof))
        has_quorum = approvals is None or approvals.can_be_signed or is_blocked(approvals)
        if matter.may_cancel and matter.txid and has_quorum:
            outlook = f"`assent cancel {matter.txid[:16]}` ends the payment and frees its coins; until then, {outlook}"
        call.output.talk("\n".join([*_answer_rows(node, approvals), outlook]))


def _acknowledge(call: Call, wallet: WalletProposed, *, is_given: bool) -> bool:
    # Imported late: approving a payment needs none of it.
    from assent.cli.common.unreviewed import acknowledge_channels
    from cluster.protocol.messages.codec import decode
    from cluster.protocol.wallets.charter import Charter

    return acknowledge_channels(call, decode(bytes.fromhex(wallet.charter), Charter), is_given=is_given)


def _approvals_now(node: Node, matter: Matter) -> Approvals | None:
    """Return who has answered a request by now, or None if the node does not say."""
    if not isinstance(matter, RequestShown) or matter.approvals is None:
        return None
    return next((found.approvals for found in node.find(matter.id) if isinstance(found, RequestShown)), None)


def _approvals_once_confirmed(node: Node, matter: Matter) -> Approvals | None:
    """Return `_approvals_now` once the other nodes have confirmed a refusal, or have had a second for that."""
    deadline = time.monotonic() + _RECEIPTS_S
    while True:
        approvals = _approvals_now(node, matter)
        if approvals is None or not approvals.refusal_unconfirmed or time.monotonic() > deadline:
            return approvals
        time.sleep(_RECEIPTS_S / 10)


def _answer_rows(node: Node, approvals: Approvals | None) -> list[str]:
    return approval_rows(approvals, people_in(members_if_known(node.datadir))) if approvals else []
