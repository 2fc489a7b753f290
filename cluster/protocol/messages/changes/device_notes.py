"""The note that each node signs about its device and its policy."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.release import UNNUMBERED
from cluster.protocol.messages.types import MAX_NODES, Bytes32, Bytes64, Count, Millis

MAX_NOTE_BYTES = 12 * 1024
"""The size limit of an encoded note. It bounds what one malicious node can add to a printed backup."""

MAX_FIGURES = 24
"""A policy with more amounts is no ready one, and its note has none."""

MAX_AMENDED = 16

LATEST_NOTE_MS = 2**43
"""The latest date of a note (the year 2248)."""

WORD = r"^[A-Za-z0-9_-]{0,64}\Z"
"""The form of names and roles, which cannot add a rule to the policy text that they are written into."""

Word = Annotated[str, Meta(pattern=WORD)]
Script = Annotated[bytes, Meta(max_length=2_048)]
NoteDate = Annotated[int, Meta(ge=0, le=LATEST_NOTE_MS)]


class Device(StrEnum):
    """What a node runs on. `ASKING` is a computer with `always_ask`, such as one that took a phone's place."""

    COMPUTER = "computer"
    ASKING = "asking"
    PHONE = "phone"
    AIR_GAPPED = "air-gapped"


class NotedRange(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A payee that is a descriptor's addresses from the index `first` to `last`."""

    descriptor: Annotated[str, Meta(pattern=r"^[A-Za-z0-9()\[\],'/*#<>;{}:_]{1,2048}\Z")]
    first: Count
    last: Count


class NotedPayees(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A policy's list of known payees. `has_own` is True if it includes the wallet itself."""

    has_own: bool
    scripts: tuple[Script, ...]
    ranges: tuple[NotedRange, ...]


class NotedPolicy(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What an owner chooses in a ready policy. Only a ready policy that gives `digest` with these proves them.

    Attributes:
        amounts: the most that each lower tier pays, in satoshis.
        signer: the role for which the largest payments wait, if there is exactly one, or "".
        partners: the roles in `change.nodes`.
        rescue: the scripts that a rescue may pay.
        payees: None if the policy has no list of known payees, or one that does not fit into a note.
        figures: every amount that a proposal can change, in the order of `noted_figures`, with 0 for no limit.
    """

    digest: Bytes32
    name: Word
    amounts: Annotated[tuple[Millis, ...], Meta(max_length=2)]
    signer: Word
    partners: Annotated[tuple[Word, ...], Meta(max_length=MAX_NODES)]
    rescue: Annotated[tuple[Script, ...], Meta(max_length=4)]
    payees: NotedPayees | None
    figures: Annotated[tuple[Millis, ...], Meta(max_length=MAX_FIGURES)] = ()


class DeviceNote(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's kind of device and default policy since `changed_ms`, which rises with every change.

    `own_policies` has the id and policy digest of each wallet that does not use the default policy. `settings` are
    the node's sealed settings, which only its own seed opens. An air-gapped signer, which sends no greeting, states its
    `release` here. `amended` has the ids of the node's holds whose policies proposals have turned into these.
    """

    changed_ms: NoteDate
    name: Word
    device: Device
    policy: NotedPolicy | None
    own_policies: tuple[tuple[Bytes32, Bytes32], ...]
    settings: bytes
    release: Count = UNNUMBERED
    amended: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_AMENDED)] = ()

    @classmethod
    def of(cls, name: str, policy: NotedPolicy) -> DeviceNote:
        """Return an undated note of a policy that is known without one."""
        return cls(0, name, Device.COMPUTER, policy, (), b"")


class SignedNote(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An encoded `DeviceNote`, signed by the identity key `node`. It never expires."""

    node: Bytes32
    body: Annotated[bytes, Meta(max_length=MAX_NOTE_BYTES)]
    signature: Bytes64
