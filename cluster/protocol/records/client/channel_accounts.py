"""A client's records of what is ours in a channel, and of what others have moved through channels."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Bytes32, Millis
from cluster.protocol.records.log import Body

_Number = Annotated[int, Meta(ge=0)]


class AccountStage(StrEnum):
    """Where a channel's money is."""

    UNFUNDED = "unfunded"  # no block has the funding
    OPENING = "opening"
    OPEN = "open"
    CLOSING = "closing"
    CLOSED = "closed"  # the members have nothing more to claim
    RESOLVED = "resolved"  # the channel has left the log
    LOST = "lost"  # the log has never had the channel, as after a loss of all records


class ChannelAccountRecord(Body, frozen=True):
    """What the client knew of a channel when the host's chain was at `tip`. A later record replaces it.

    Attributes:
        owned_msat: what is ours after all payments and before the costs of a close, or None if that is unknown.
        in_flight_msat: the part of that in our undecided HTLCs.
        claimed_msat: what our HTLCs have paid out on chain.
        returned_sats: what the members have seen arrive in the wallet.
        funded_ms, closed_ms: when the host or the client first saw that, or 0.
        has_forwards: open forwards use the channel, and may still change `owned_msat`.
    """

    channel: Bytes32
    funding: tuple[Bytes32, _Number]
    sats: _Number
    we_fund: bool
    stage: AccountStage = AccountStage.UNFUNDED
    tip: _Number = 0
    closing_index: _Number | None = None
    push_msat: _Number = 0
    owned_msat: _Number | None = None
    in_flight_msat: _Number = 0
    claimed_msat: _Number = 0
    closing_txid: bytes = b""
    returned_sats: _Number = 0
    is_punished: bool = False
    funded_ms: Millis = 0
    closed_ms: Millis = 0
    has_forwards: bool = False


class ForwardRecord(Body, frozen=True):
    """A forward that has moved money, by its host's account. An amount is 0 if that HTLC was not paid."""

    id: Bytes32
    payment_hash: Bytes32
    incoming: Bytes32
    outgoing: Bytes32
    received_msat: _Number
    sent_msat: _Number


class MovementRecord(Body, frozen=True):
    """A receipt or a payment of which this client has no record of its own, by the host's account.

    Attributes:
        moved_ms: the time of payment.
        id: a receipt's payment hash, or the id of a payment's request.
        preimage: empty for a payment.
        msat, total_msat: the invoice's amount, and what arrived or left.
        member, note: who made the invoice or the payment, and a receipt's route or description. Both are unverified.
    """

    moved_ms: Millis
    id: Bytes32
    payment_hash: Bytes32
    preimage: bytes
    msat: _Number
    total_msat: _Number
    member: str
    note: str

    @property
    def change_msat(self) -> int:
        """Its effect on what is ours in channels."""
        return self.total_msat if self.preimage else -self.total_msat


class ChannelSumRecord(Body, frozen=True):
    """By the certified balances, all Lightning payments, receipts and forwards until `at_ms` add up to `msat`."""

    msat: int
