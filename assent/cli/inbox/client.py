"""The inbox in the terminal of a client or viewer, which has no vote."""

from __future__ import annotations

from assent._client.payments.results.results import PaymentInfo
from assent._device.inbox.at_client import inbox_at_client, no_vote
from assent.cli.common.call import Call
from assent.cli.inbox.reply import Reply
from assent.cli.inbox.rows import NOTHING_WAITS
from assent.cli.member.screens import change_text
from cluster.admin.dates import local_date
from cluster.errors import one_line

__all__ = ["answer", "show"]


def show(call: Call) -> None:
    """Print what this device knows to wait for others, and where they answer it."""
    output, inbox = call.output, inbox_at_client(call.locate())
    blocks = [output.amounts(_payment_text(payment)) for payment in inbox.payments]
    blocks += [change_text(change, with_advice=False) for change in inbox.member_changes]
    facts = {
        "pending": [],
        "member_changes": [],
        "others": [*inbox.payments, *inbox.member_changes],
        "answered_on": inbox.voters,
    }
    output.give(facts, "\n\n".join([NOTHING_WAITS, *blocks]))
    output.talk(
        f"A {'viewer' if inbox.is_viewer else 'client'} has no vote. Payments, payees, policies, members and wallets "
        f"are answered in the inbox of these devices: {', '.join(inbox.voters)}."
    )


def answer(call: Call, reply: Reply) -> None:
    """Raise the error that says where to answer."""
    raise no_vote(call.locate(), reply.typed_id)


def _payment_text(payment: PaymentInfo) -> str:
    short = payment.id[:12]
    request = f" as request {payment.request_id[:16]}" if payment.request_id else ""
    return (
        f"payment {short}: {one_line(payment.summary)}\n"
        f"  waits for approval{request}, until {local_date(payment.deadline_ms)}\n"
        f"  `assent payments {short}` shows who must answer, and `assent cancel {short}` withdraws it"
    )
