"""A row of the books."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from cluster.protocol.records.payments import PaymentKind

__all__ = ["Row", "RowKind", "RowStatus"]


class RowKind(StrEnum):
    """The kinds of row besides those of `PaymentKind`. The values appear in output that scripts parse."""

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


class Row(Struct, frozen=True, kw_only=True):
    """One output, or another change of the balance. The balance changes by `sats` minus `fee_sats`.

    Attributes:
        time_s: Unix time, or None if it is not known.
        sats: positive if the wallet received them.
        fee_sats: set on one row of each transaction whose fee the wallet paid.
        unpaid_sats: the amount of a payment or deposit that moved no money.
        channel_msat, channel_fee_msat: as `sats` and `fee_sats`, for money in channels, which is not in the balance.
    """

    kind: PaymentKind | RowKind
    time_s: int | None = None
    id: str = ""
    key: str = ""
    txid: str = ""
    status: str = ""
    name: str = ""
    address: str = ""
    sats: int = 0
    fee_sats: int | None = None
    note: str = ""
    origin: str = ""
    approvers: tuple[str, ...] = ()
    height: int | None = None
    confirmations: int | None = None
    unpaid_sats: int | None = None
    channel_msat: int | None = None
    channel_fee_msat: int | None = None
    preimage: str = ""
    channel: str = ""

    @property
    def channel_change_msat(self) -> int:
        """The row's effect on what is ours in channels."""
        return (self.channel_msat or 0) - (self.channel_fee_msat or 0)

    @property
    def change_sats(self) -> int:
        """The row's effect on the balance."""
        return self.sats - (self.fee_sats or 0)
