"""Messages of a trial, a dry run in which a client asks how each node would decide on a payment."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.signing import MAX_CODES, Decision
from cluster.messages.types import Bytes32, Code, SignedMessage


class DryRunRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's trial or a node's reply, relayed unchanged by a coordinator."""

    letter: SignedMessage


class DryRunReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The decision that a node would make on the request now. `again` is True if the same payment would fit
    twice.

    Nothing else about budgets is revealed, and a client could learn this much by requesting the payment twice.
    """

    client: Bytes32
    decision: Decision
    codes: Annotated[tuple[Code, ...], Meta(max_length=MAX_CODES)]
    again: bool
