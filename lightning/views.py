"""What a member sees of a channel on the chain, and the transactions that it wants signed because of that."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from lightning.values import MAX_HTLCS, U16, U32, Bytes32, Bytes33, Bytes64, Sats, Value

MAX_FEE_COINS = 3
"""The most wallet coins that pay for one commitment, or for one second-level transaction."""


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

    @property
    def is_unplaced(self) -> bool:
        """True if a mined commitment has `waiting_sats` that the member cannot sweep without a per-commitment point."""
        return bool(self.closing_txid and self.closing_height and self.waiting_sats and not self.sweep_height)


class ClaimKind(StrEnum):
    """The output that a claim spends."""

    ANCHOR = "anchor"
    DELAYED = "delayed"
    TO_REMOTE = "to-remote"
    JUSTICE = "justice"
    HTLC_SUCCESS = "htlc-success"
    """The peer's HTLCs on our commitment, with their preimages, to the second level."""
    HTLC_TIMEOUT = "htlc-timeout"
    """Our expired HTLCs on our commitment, to the second level."""
    SECOND_DELAYED = "second-delayed"
    """The output of our second-level transaction, after its delay."""
    REMOTE_SUCCESS = "remote-success"
    """The peer's HTLC on its commitment, with the preimage."""
    REMOTE_TIMEOUT = "remote-timeout"
    """Our expired HTLC on the peer's commitment."""
    HTLC_JUSTICE = "htlc-justice"
    SECOND_JUSTICE = "second-justice"

    @property
    def is_about_htlcs(self) -> bool:
        """True for the kinds that concern an HTLC output or its second level."""
        return self not in (ClaimKind.ANCHOR, ClaimKind.DELAYED, ClaimKind.TO_REMOTE, ClaimKind.JUSTICE)

    @property
    def is_second_level(self) -> bool:
        """True if the peer has signed the claim's HTLC inputs, each with its output."""
        return self in (ClaimKind.HTLC_SUCCESS, ClaimKind.HTLC_TIMEOUT)

    @property
    def needs_coins(self) -> bool:
        """True if wallet coins must pay the claim's fee."""
        return self is ClaimKind.ANCHOR or self.is_second_level


class HtlcClue(Value, frozen=True):
    """What it takes to spend the HTLC output `vout` of a mined commitment. A member verifies it against the chain.

    `is_ours` is True if we offered the HTLC. On our commitment, `signature` is the peer's for the second level.
    """

    vout: U16
    is_ours: bool
    payment_hash: Bytes32
    expiry: U32
    signature: Bytes64 | None = None
    preimage: Bytes32 | None = None


class Claim(Value, frozen=True):
    """A transaction that spends outputs of the transaction `txid` for the wallet. Each signer builds it itself."""

    channel: Bytes32
    kind: ClaimKind
    txid: Bytes32
    fee_sats: Sats
    fee_coins: Annotated[tuple[tuple[Bytes32, U32], ...], Meta(max_length=MAX_FEE_COINS)] = ()
    point: Bytes33 | None = None
    """On our commitment, the per-commitment point. It lets a member that lacks the commitment find the outputs."""
    vout: U16 | None = None
    """For the kinds of which a channel has one claim for each HTLC, that HTLC's output in the commitment.

    For our anchor on a commitment of the peer, it tells that commitment from the peer's other live ones.
    """
    htlcs: Annotated[tuple[HtlcClue, ...], Meta(max_length=MAX_HTLCS)] = ()
    """The HTLC outputs that it spends."""

    @property
    def inputs(self) -> int:
        """The number of inputs, and so of signatures."""
        return max(1, len(self.htlcs)) + len(self.fee_coins)
