"""`assent policy allow` where one proposal adds the payee on all nodes."""

from __future__ import annotations

from functools import partial

from assent._client.approver.payees import propose_payee
from assent._device.policies.allow_payee import Payee, PayeeAllowed
from assent._device.policies.propose_payee import proposal_waits, propose_at_node
from assent.cli.common.call import Call
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.entry_rows import lacking_at
from assent.cli.people import as_person
from assent.cli.policy.past_stops import past_stops
from assent.events import Level
from assent.node import Node

__all__ = ["propose_to_all"]


def propose_to_all(call: Call, payee: Payee, wallet: str, node: Node | None, *, skip_prompt: bool) -> None:
    """Propose a payee at `node`, or else on an approver's device. Raise Waiting unless it is in force already."""
    call.output.talk("\n".join(payee.shown))
    confirm(call, "Propose it to all nodes? That is also your consent.", "not proposed", skip=skip_prompt)
    if node is None:
        with as_person(call) as connection:
            propose = partial(propose_payee, connection, [payee.address], payee.note, wallet=wallet)
            proposal = past_stops(call, propose, skip_prompt=skip_prompt)
    else:
        propose = partial(propose_at_node, node, payee, wallet, owner_signer(call, node))
        proposal = past_stops(call, propose, skip_prompt=skip_prompt)
    call.output.talk("\n".join(proposal.lines))
    result = PayeeAllowed(payee.typed, proposal.state == "in-force", None, [], proposal)
    if not result.in_force:
        call.output.give(result, proposal.id)
        raise proposal_waits(proposal)
    line = "; ".join([f"allowed: {payee.typed}", *lacking_at(proposal)])
    call.output.give(result, call.output.styled(line, Level.WARNING if proposal.open_at else Level.APPROVAL))
