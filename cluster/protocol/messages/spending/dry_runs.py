"""Messages of a dry run, in which a client asks how each node would decide on a payment."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.spending.signing import MAX_CODES, NO_REPORT, Decision, Report
from cluster.protocol.messages.types import Bytes32, Code, SignedMessage


class DryRunRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's dry-run request or a node's reply, relayed unchanged by a coordinator."""

    letter: SignedMessage


class DryRunReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """How a node would decide on a payment. `again` is True if its budgets would allow paying it twice.

    The reply reveals nothing else about budgets. A client could learn as much by making two real requests.
    `report` has only the named approvers and the forbidden outputs.
    """

    client: Bytes32
    decision: Decision
    codes: Annotated[tuple[Code, ...], Meta(max_length=MAX_CODES)]
    again: bool
    report: Report = NO_REPORT
