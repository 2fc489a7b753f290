"""The letters of a trial: a client asks what each node would say of a payment, and nothing comes of it."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.signing import MAX_CODES, Decision
from cluster.messages.types import Bytes32, Code, SignedMessage


class TrialRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's trial on its way to a node, or a node's word on it on its way back, as it was signed."""

    letter: SignedMessage


class TrialSaid(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a node would answer to this client's request now; `again` says whether the same would fit once more.

    Nothing else of a budget is told: a client learns as much by asking for the payment twice.
    """

    client: Bytes32
    decision: Decision
    codes: Annotated[tuple[Code, ...], Meta(max_length=MAX_CODES)]
    again: bool
