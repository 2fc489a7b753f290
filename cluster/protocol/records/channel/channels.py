"""Records about Lightning channels. Their payloads are opaque, so that reading a log loads no channel code."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.kinds import Bytes32, Count, Millis
from cluster.protocol.records.log import Body

_Sats = Annotated[int, Meta(ge=0, le=2**62)]
_Name = Annotated[str, Meta(max_length=500)]


class ChannelRecord(Body, frozen=True):
    """The base class of most of these records. `payload` is a value encoded by `lightning.values.encode`."""

    payload: bytes


class DeletableRecord(ChannelRecord, frozen=True):
    """The base class of the records that `keep_channel_history` may delete."""

    def remains(self) -> None:
        """Return None, since only the hash stays."""


class ChannelEntryRecord(DeletableRecord, frozen=True):
    """A member acknowledged an entry of a wallet's channel log. It holds the entry and the acknowledgement."""


class ChannelStateRecord(DeletableRecord, frozen=True):
    """A member's newest certified state of a wallet's channels, with its certificate."""


class ChannelOpenedRecord(DeletableRecord, frozen=True):
    """A member approved an exit, opened an exit lock, signed a mutual close, or was shown a revocation."""


class ChannelVerdictRecord(ChannelRecord, frozen=True):
    """A member's verdict on a new channel, or its promise about a funding transaction."""


class ChannelTxRecord(ChannelRecord, frozen=True):
    """A signed transaction that a member broadcasts for a channel."""


class ChannelAddressRecord(ChannelRecord, frozen=True):
    """A member's signed statement of where it listens for the other members, and which listeners it knows."""


class ChannelNotesRecord(ChannelRecord, frozen=True):
    """Who hosts a wallet, the lock of its node key, and each channel's note. It replaces the one before."""


class HostNamed(Body, frozen=True):
    """A client has verified that the owners named this coordinator as the host, on a request of `since_ms`."""

    since_ms: int
    host: bytes


class ChannelHtlcsRecord(DeletableRecord, frozen=True):
    """The HTLC outputs of the peer's commitment `number`, which justice needs. It is found by the index."""

    channel: bytes
    number: int


class ChannelHostRecord(DeletableRecord, frozen=True):
    """What the host of a channel wallet must know after a restart."""


class HostPaymentRecord(DeletableRecord, frozen=True):
    """What the host must know about the payments with these request ids. If they have ended, it holds the proof.

    An empty payload says that the payment of a job is approved, so that only its end may close the job.
    """

    request_ids: tuple[bytes, ...]
    has_ended: bool


class ChannelItemRecord(DeletableRecord, frozen=True):
    """A value of the host about a payment, an invoice or an HTLC. It replaces those of its `shelf` with its `keys`.

    A start replays the newest record of a key only if that `is_open`. Any other is found by the index.
    """

    shelf: str
    keys: tuple[bytes, ...]
    is_open: bool


class ChannelsUnproven(Body, frozen=True):
    """A member of the wallet may have lost records, so it promises nothing about its channels until it is back.

    Without a wallet, it notes a start that the anchor did not prove, for the wallets that the node gets later.
    """


class ChannelsBack(Body, frozen=True):
    """The member's certified state has its `back` step, so it takes part again as long as it is in this lineage."""

    lineage: int


class ChannelCloseDue(Body, frozen=True):
    """The member first saw at block `height` that a channel must close for this reason."""

    channel: bytes
    reason: str
    height: int


class ChannelLoss(Body, frozen=True):
    """The member saw at block `height` that the transaction `taker` took an output that was ours to claim.

    With 0 `sats`, a reorganisation has undone that.
    """

    channel: bytes
    txid: bytes
    vout: int
    sats: int
    taker: bytes
    height: int


# A member's records about the payments that it has approved through a wallet's channels.


class BookingRecord(Body, frozen=True):
    """The base class of these records."""


class PaymentBooked(BookingRecord, frozen=True):
    """A member approved a payment, and charged `sats` and the fee cap to its budgets. A later one replaces it.

    `payment` is the encoded payment that its verdict signs, and `beside` the members that the verdict demands.
    `is_by_all` is True if no quorum can do without any member. `asked` is as in `SignedRecord`. `lent` marks a loop
    out that counts against `channels.loop_out`, and against no budget.
    """

    request_id: Bytes32
    spend_id: Bytes32
    payment_hash: Bytes32
    payment: bytes
    beside: tuple[Count, ...]
    is_by_all: bool
    budget_ms: Millis
    payee: bytes
    sats: _Sats
    fee_sats: _Sats
    initiator: _Name
    height: Count | None
    grant: bytes
    intent: bytes
    asked: bool = False
    lent: bool = False


class PaymentsEnded(BookingRecord, frozen=True):
    """Booked payments ended. Each has its request id, its hash, and what left the wallet, or None if it failed."""

    ends: tuple[tuple[Bytes32, Bytes32, _Sats | None], ...]


class PaymentsRolledUp(BookingRecord, frozen=True):
    """The payments that succeeded between the last two snapshots, as rows of `policy.budget.tally.Paid`."""

    rows: tuple[tuple[Millis, bytes, _Name, bytes, bool, _Sats, _Sats, Count], ...]
    asked: bool = False
