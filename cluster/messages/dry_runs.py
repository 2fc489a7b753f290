"""Messages of a dry run, in which a client asks how each node would decide on a payment."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.signing import MAX_CODES, Decision
from cluster.messages.types import Bytes32, Code, SignedMessage


class DryRunRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's dry-run request or a node's reply, relayed unchanged by a coordinator."""

    letter: SignedMessage


class DryRunReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's decision in a dry run. `again` is True if the budgets would allow the same payment a second
    time.

    Nothing else about budgets is revealed, and a client could learn this much by requesting the payment twice.
    """

    client: Bytes32
    decision: Decision
    codes: Annotated[tuple[Code, ...], Meta(max_length=MAX_CODES)]
    again: bool
