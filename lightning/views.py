"""What a member sees of a channel on the chain, and the transactions that it wants signed because of that."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from lightning.values import U32, Bytes32, Bytes33, Sats, Value

MAX_FEE_COINS = 3
"""The most wallet coins that pay for one commitment."""


class Ending(StrEnum):
    """The kind of transaction that spent a funding coin."""

    MUTUAL = "mutual"
    OURS = "our-commitment"
    THEIRS = "their-commitment"
    REVOKED = "revoked-commitment"


class ChannelView(Value, frozen=True):
    """A summary of one member's view. Heights are 0 for what is not in a block.

    `waiting_sats` is ours but not yet in the wallet, and can be swept from block `sweep_height`.
    """

    channel: Bytes32
    funding_height: U32 = 0
    ending: Ending | None = None
    closing_txid: Bytes32 | None = None
    closing_height: U32 = 0
    waiting_sats: Sats = 0
    sweep_height: U32 = 0
    returned_sats: Sats = 0
    is_wrong_coin: bool = False
    """True if the funding transaction is in a block, but its coin is not the agreed one (`policy-channel-funded`)."""


class ClaimKind(StrEnum):
    """The output that a claim spends."""

    ANCHOR = "anchor"
    DELAYED = "delayed"
    TO_REMOTE = "to-remote"
    JUSTICE = "justice"


class Claim(Value, frozen=True):
    """A transaction that takes one output of the commitment `txid` to the wallet. Each signer builds it itself."""

    channel: Bytes32
    kind: ClaimKind
    txid: Bytes32
    fee_sats: Sats
    fee_coins: Annotated[tuple[tuple[Bytes32, U32], ...], Meta(max_length=MAX_FEE_COINS)] = ()
    point: Bytes33 | None = None
    """For our delayed output, the per-commitment point. It lets a member that lacks the commitment find the output."""
