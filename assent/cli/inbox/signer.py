"""The inbox in the terminal of an air-gapped signer."""

from __future__ import annotations

from assent._device.airgap.signer import open_signer
from assent._device.inbox.at_signer import SignerInbox
from assent.cli.call import Call
from assent.cli.inbox.reply import Reply
from assent.cli.inbox.rows import print_inbox
from assent.cli.offline.prompts import OwnerPrompts
from assent.events import Level
from cluster.errors import Refused

__all__ = ["answer", "show"]

_NEXT_BUNDLE = "have an online device's owner export a bundle, and run `assent offline sign` with it here"


def show(call: Call) -> None:
    """Print what earlier bundles brought, and what still waits for the owner."""
    with open_signer(call.locate(may_be_pending=True), call.unlock, call.output.report) as signer:
        inbox = SignerInbox(signer, call.output.report).listed()
    print_inbox(call.output, inbox, approves_requests=False)
    call.output.talk(f"This signer knows only what bundles have brought. For news, {_NEXT_BUNDLE}.")


def answer(call: Call, reply: Reply) -> None:
    """Store the owner's answer. An approval is always asked for at the terminal, as when a bundle is read."""
    output = call.output
    with open_signer(call.locate(may_be_pending=True), call.unlock, output.report) as signer:
        inbox = SignerInbox(signer, output.report)
        entry = inbox.find(reply.typed_id)
        approved: bool | None = False
        if reply.approves:
            approved = inbox.ask(entry, OwnerPrompts(output, signer), reply.payee_files)
        else:
            inbox.refuse(entry)
    if approved is None:
        raise Refused("not approved; nothing was changed", code="not-confirmed")
    word, level = ("approved", Level.APPROVAL) if approved else ("refused", Level.REFUSAL)
    output.give({"id": entry.id, "answer": word}, output.styled(f"{word} {entry.id}", level))
    output.talk(f"The other devices do not know this yet. To tell them, {_NEXT_BUNDLE}.", Level.WARNING)
