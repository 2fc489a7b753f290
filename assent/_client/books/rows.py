"""A row of the books. Its bounds let a dashboard show and export the rows of a first device that it distrusts."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.messages.types import MAX_NODES
from cluster.protocol.requests.service.bounds import (
    MAX_SATS,
    HexText,
    LongText,
    Sats,
    Seconds,
    ShortText,
    SignedSats,
)
from cluster.protocol.requests.service.payment_stages import Stage
from cluster.protocol.requests.service.wallet_payloads import Payload

__all__ = ["Number", "Row", "RowKind", "RowStatus"]

Number = Annotated[int, Meta(ge=0, le=2**62)]
_Msat = Annotated[int, Meta(ge=0, le=1000 * MAX_SATS)]
_SignedMsat = Annotated[int, Meta(ge=-1000 * MAX_SATS, le=1000 * MAX_SATS)]

_Word = Annotated[str, Meta(pattern=r"^[0-9A-Za-z_:]{0,100}\Z")]
"""Text that cannot be a formula, and so is exported without an escape."""


class RowKind(StrEnum):
    """The kinds of row, which include those of `PaymentKind`. The values appear in output that scripts parse."""

    PAY = "pay"
    SWEEP = "sweep"
    CONSOLIDATE = "consolidate"
    INVOICE = "invoice"
    REFUND = "refund"
    RESCUE = "rescue"
    DEPOSIT = "deposit"
    COINBASE = "coinbase"
    CANCEL = "cancel"
    SHARED = "shared"  # the wallet's part of a transaction that also has inputs of others
    PRUNED = "pruned"  # coins that came or went in blocks that the chain backend no longer has
    OPENING = "opening"
    RECEIVED = "received"  # an invoice of the wallet, paid through its channels
    OVERPAID = "overpaid"  # apart from RECEIVED, which programs credit, because no preimage proves it
    CHANNEL_OPEN = "channel-open"
    CHANNEL_CLOSE = "channel-close"
    CHANNEL_FEE = "channel-fee"
    CHANNEL_GAIN = "channel-gain"
    LOOP_OUT = "loop-out"
    LOOP_OUT_FEE = "loop-out-fee"
    FORWARD_FEE = "forward-fee"
    FORWARD_LOSS = "forward-loss"
    FORWARD_PENDING = "forward-pending"
    PUSH = "push"
    UNEXPLAINED = "unexplained"


class RowStatus(StrEnum):
    """The statuses of a row besides those of a payment. The values appear in output that scripts parse."""

    UNCONFIRMED = "unconfirmed"
    REVERTED = "reverted"


class Row(Payload, frozen=True, kw_only=True):
    """One output, or another change of the balance. The balance changes by `sats` minus `fee_sats`.

    Attributes:
        time_s: Unix time, or None if it is not known.
        sats: positive if the wallet received them.
        fee_sats: set on one row of each transaction whose fee the wallet paid.
        is_transaction: the row has confirmations, which are 0 without a `height`.
        stage: how far a payment has come that has moved no money.
        unpaid_sats: the amount of a payment or deposit that moved no money.
        channel_msat, channel_fee_msat: as `sats` and `fee_sats`, for money in channels, which is not in the balance.
        payee_status, known_name: what the client knows about the payee today. `name` may be only a claim.
    """

    time_s: Seconds | None = None
    id: ShortText = ""
    key: ShortText = ""
    txid: HexText = ""
    status: _Word = ""
    name: LongText = ""
    address: _Word = ""
    sats: SignedSats = 0
    fee_sats: Sats | None = None
    note: LongText = ""
    origin: ShortText = ""
    approvers: Annotated[tuple[ShortText, ...], Meta(max_length=3 * MAX_NODES)] = ()
    is_transaction: bool = False
    height: Number | None = None
    stage: Stage | None = None
    unpaid_sats: Sats | None = None
    channel_msat: _SignedMsat | None = None
    channel_fee_msat: _Msat | None = None
    preimage: HexText = ""
    channel: HexText = ""
    payee_status: PayeeStatus | None = None
    known_name: ShortText = ""
    kind: RowKind  # last, so that a sender can omit no field, and few bytes cannot become many rows in memory

    def confirmations(self, tip: int) -> int | None:
        """Return the confirmations when the chain ends at height `tip`, or None if the row can have none."""
        if self.height is None:
            return 0 if self.is_transaction else None
        return max(1, tip - self.height + 1)

    @property
    def channel_change_msat(self) -> int:
        """The row's effect on what is ours in channels."""
        return (self.channel_msat or 0) - (self.channel_fee_msat or 0)

    @property
    def change_sats(self) -> int:
        """The row's effect on the balance."""
        return self.sats - (self.fee_sats or 0)
