"""Records of a shadow policy, a draft that is evaluated alongside the active policy (`cluster.signer.judge.shadow`)."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.kinds import Bytes32, Code, Count
from cluster.protocol.records.changes import Payees
from cluster.protocol.records.log import Body


class ShadowRecord(Body, frozen=True):
    """The owner set a draft policy to evaluate beside the active one: its text and that of its base profile."""

    text: str
    base: str


class ShadowListsRecord(ShadowRecord, frozen=True):
    """A `ShadowRecord` for a draft that refers to payee files, with their content."""

    payees: Payees


class ShadowEnded(Body, frozen=True):
    """The owner removed the draft (shadow) policy that was evaluated beside the active one."""


class ShadowDifference(Body, frozen=True):
    """A draft policy under test would have decided a request differently from the active policy.

    `decision` is the draft's result, and `said` the actual one. If evaluating the draft failed, `note` says
    why.
    """

    request_id: Bytes32
    decision: Count
    said: Count
    codes: tuple[Code, ...]
    note: Annotated[str, Meta(max_length=500)]
