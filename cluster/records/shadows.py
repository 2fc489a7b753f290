"""The records of a draft that is tried beside the policy (`cluster.judge.shadow`)."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.messages.kinds import (
    Bytes32,
    Code,
    Count,
)
from cluster.records.changes import (
    Payees,
)
from cluster.records.log import Body

Coin = tuple[Bytes32, Annotated[int, Meta(ge=0, le=2**32 - 1)]]
"""An outpoint: txid in internal order, and output index."""


class ShadowRecord(Body, frozen=True):
    """The owner put a draft in the shadow of the policy: its text, and the text of the profile that it extends."""

    text: str
    base: str


class ShadowListsRecord(ShadowRecord, frozen=True):
    """The same of a draft that names files of payees, with their content."""

    payees: Payees


class ShadowEnded(Body, frozen=True):
    """The draft in the shadow is there no more."""


class ShadowSaid(Body, frozen=True):
    """The draft would have decided otherwise than the policy did (`said`); `note` says why it could not judge."""

    request_id: Bytes32
    decision: Count
    said: Count
    codes: tuple[Code, ...]
    note: Annotated[str, Meta(max_length=500)]
