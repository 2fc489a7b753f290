"""The greeting that opens every line: who is there, at which versions, and how far its wallets are."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.types import Bytes32, Code, Count, Millis, Note

MAX_GREETED = 64
"""Of so many wallets a greeting speaks."""


class WalletState(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a node says of one wallet: how far its keygen is, and the policy in force with its version."""

    wallet_id: Bytes32
    stage: Code
    policy_digest: Bytes32
    policy_version: Count


class Hello(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """I am here: my protocol and scheme versions, my roster, my record chain, my clock."""

    protocol: Count
    schemes: Annotated[tuple[Note, ...], Meta(max_length=8)]
    roster_digest: Bytes32
    chain_height: Millis
    chain_head: Bytes32
    clock_ms: Millis
    wallets: Annotated[tuple[WalletState, ...], Meta(max_length=MAX_GREETED)]


RESTART_EVERY_MS = 1_000
"""A new start is noticed at most this often: each one makes the coordinator say everything again."""
