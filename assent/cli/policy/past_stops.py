"""Proposes a payee or amounts again if nodes have a removal or a lowering that the first proposal did not name."""

from __future__ import annotations

from collections.abc import Callable

from assent.cli.common.call import Call
from assent.cli.common.owner import confirm
from assent.events import Level
from cluster.admin.control.pending import PayeeProposed
from cluster.errors import one_line

__all__ = ["past_stops"]


def past_stops[P: PayeeProposed](call: Call, propose: Callable[[], P], *, skip_prompt: bool) -> P:
    """Return `propose()`. If nodes report stops that it does not name, show them and propose once more."""
    proposal = propose()
    if not proposal.unnamed:
        return proposal
    for line in proposal.unnamed:
        call.output.talk(call.output.styled(one_line(line), Level.WARNING))
    confirm(
        call,
        "That has ended your proposal. Propose it again, to override that?",
        "not proposed",
        skip=skip_prompt,
    )
    return propose()
