"""Records about Lightning channels. Their payloads are opaque, so that reading a log loads no channel code."""

from __future__ import annotations

from cluster.protocol.records.log import Body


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
