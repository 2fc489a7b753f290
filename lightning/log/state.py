"""The state of a channel wallet. Members acknowledge its hash, so it depends on the log alone."""

from __future__ import annotations

from enum import StrEnum
from functools import cached_property
from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from lightning.book import BookHeader, Lock
from lightning.preimages import InvoiceLock as InvoiceLock  # noqa: PLC0414
from lightning.terms import Balances, Htlc, Limits, Terms
from lightning.values import (
    MAX_CHANNELS,
    MAX_HTLCS,
    MAX_MEMBERS,
    U16,
    U32,
    U63,
    Bytes32,
    Bytes33,
    Bytes64,
    Bytes66,
    LockBytes,
    Members,
    Msat,
    Sats,
    Value,
    digest,
)

RULES = 4
"""The version of the rules in this package. A log with a lower one takes only the upgrade."""

MAX_ENTRIES_AHEAD = 10_000
"""The most entries of the log for which a verdict on a proposal stays valid."""

MAX_INDEXES = 1_000
"""Each channel takes one key index below this, for good."""

MAX_FUNDING_INPUTS = 100

SHARED_PAYMENTS = 256
MAX_PAYMENTS = SHARED_PAYMENTS + MAX_CHANNELS * MAX_HTLCS
"""The most payments in a state. Each HTLC that a peer can hold has a place of its own."""

MAX_PARTS = 16
"""The most open HTLCs of one payment of ours."""

MAX_ACCEPTED = MAX_CHANNELS * MAX_HTLCS
"""Each accepted invoice has an HTLC in our oldest live commitment of some channel, so there cannot be more."""

MAX_FORWARDS = 8
"""Each may need an exit and a timeout of its own, one after another from one wallet coin, at 15 blocks each."""

MAX_ENTERED = 8_192
"""The most payments that a state remembers until their `last_height`."""

MAX_AHEAD = 1_024
"""How far a payment's `last_height` may be ahead of the log."""


class Add(Value, frozen=True, tag="add"):
    """`update_add_htlc`. An HTLC of ours names the id of its `payment` or of its `forward`."""

    htlc: Htlc
    payment: Bytes32 | None = None
    forward: Bytes32 | None = None


class Fail(Value, frozen=True, tag="fail"):
    """`update_fail_malformed_htlc` with this code, or `update_fail_htlc` if it is 0, for the other side's HTLC `id`."""

    id: U63
    code: U16


class Settle(Value, frozen=True, tag="settle"):
    """`update_fulfill_htlc` for the other side's HTLC `id`. Ours has no preimage, since that may still be locked."""

    id: U63
    preimage: Bytes32 | None = None


class SetFee(Value, frozen=True, tag="fee"):
    """`update_fee`."""

    feerate: U32


Update = Add | Fail | Settle | SetFee
Updates = Annotated[tuple[Update, ...], Meta(max_length=8 * MAX_HTLCS)]
HtlcSignatures = Annotated[tuple[Bytes64, ...], Meta(max_length=2 * MAX_HTLCS)]


class Bounds(Value, frozen=True):
    """The limits within which the peer's terms, and the fee rate of every commitment, must lie."""

    max_delay: U16
    max_reserve_sats: Sats
    max_feerate: U32


class Proposal(Value, frozen=True):
    """A new channel, as members judge it. `channel` is its id in Assent, and `peer` the peer's node id.

    Its keys are at `index`. It closes to the wallet's change address `closing_index`. Members scan the chain for
    it from `birth_height`, and it may enter the log until the log's height is `last_height`.
    """

    channel: Bytes32
    peer: Bytes33
    we_fund: bool
    sats: Sats
    push_msat: Msat
    feerate: U32
    limits: Limits
    bounds: Bounds
    book: BookHeader
    index: Annotated[int, Meta(ge=0, lt=MAX_INDEXES)]
    closing_index: Annotated[int, Meta(ge=0, lt=2**31)]
    birth_height: U32
    last_height: U63


class Signers(Value, frozen=True):
    """The members who pre-sign one of our commitments, and the exit lock that completes their pre-signature."""

    ids: Members
    exit_lock: Lock


class OurCommitment(Value, frozen=True):
    """One of our commitments, with all that an exit needs but the exit lock's secret.

    The point of `secret_lock` is its per-commitment point. `nonce_sums` is (R1, R2) of the signers.
    """

    number: U63
    balances: Balances
    secret_lock: LockBytes
    signers: Signers
    nonce_sums: Bytes66
    presignature: Bytes32
    peer_psig: Bytes32
    peer_nonce: Bytes66
    htlc_signatures: HtlcSignatures = ()


class TheirCommitment(Value, frozen=True):
    """One of the peer's commitments."""

    number: U63
    point: Bytes33
    balances: Balances


class Stage(StrEnum):
    """What the log knows of a channel's funding coin."""

    PROPOSED = "proposed"
    """There is no funding coin yet."""
    FUNDING = "funding"
    FUNDED = "funded"
    CLOSED = "closed"
    ABANDONED = "abandoned"


class Channel(Value, frozen=True, dict=True):
    """One channel. `ours` and `theirs` hold the live commitments, oldest first.

    Our updates are in `signed` while only the peer's newest commitment has them, and in `acked` from the peer's
    revocation until our commitment has them. The peer's updates are in `taken` while only our commitment has
    them, and in `returned` from our next `sign` until the peer's revocation.
    """

    proposal: Proposal
    next_signers: Signers
    stage: Stage = Stage.PROPOSED
    terms: Terms | None = None
    their_next_point: Bytes33 | None = None
    ours: Annotated[tuple[OurCommitment, ...], Meta(max_length=2)] = ()
    theirs: Annotated[tuple[TheirCommitment, ...], Meta(max_length=2)] = ()
    revoked_lock: Lock | None = None
    """The secret lock of our newest commitment whose revocation counts."""
    their_secrets: Annotated[tuple[tuple[U63, Bytes32], ...], Meta(max_length=49)] = ()
    """The peer's shachain, as pairs of commitment number and secret."""
    signed: Updates = ()
    acked: Updates = ()
    taken: Updates = ()
    returned: Updates = ()
    their_next_htlc_id: U63 = 0
    took_last: bool = False
    """True if our last `take` came after our last `sign`. A reconnection resends in that order."""
    must_close: bool = False
    """True, for good, once a revocation lacked w vouches. The channel then takes no further commitment."""
    funding_inputs: Annotated[tuple[tuple[Bytes32, U32], ...], Meta(max_length=MAX_FUNDING_INPUTS)] = ()
    """The coins that our funding transaction spends, until the channel is funded or closed."""
    our_next_htlc_id: U63 = 0
    signed_at: U63 = 0
    """The height of the last `sign`, or 0 if that was under version 1 of the rules."""
    first_payable_id: U63 = 0
    """The id of the peer's first HTLC after version 1 of the rules."""
    to_fail: Annotated[tuple[U63, ...], Meta(max_length=MAX_HTLCS)] = ()
    """The ids of the peer's HTLCs whose forwards have failed, until we fail them. They get no other use."""

    @cached_property
    def id(self) -> bytes:
        """The channel's id in Assent."""
        return self.proposal.channel

    @cached_property
    def hash(self) -> bytes:
        """The hash by which a state's head names this version of the channel."""
        return digest("piece/channel", self)


class Payment(Value, frozen=True):
    """A payment of an invoice, as members judge it. `id` is that of the client's request.

    None of its HTLCs expires after `last_block`. It may enter the log until the log's height is `last_height`.
    """

    id: Bytes32
    payment_hash: Bytes32
    msat: Msat
    max_fee_msat: Msat
    last_block: U32
    last_height: U63


class Part(Value, frozen=True):
    """One HTLC of a payment, ours or a payer's."""

    channel: Bytes32
    id: U63
    msat: Msat
    expiry: U32


class Paying(Value, frozen=True, dict=True):
    """A payment of ours in the log. `parts` are its open HTLCs, and `sent_msat` is the sum of those paid out.

    An HTLC is paid out as soon as the peer settles it, but is open until no live commitment has it if it fails.
    """

    payment: Payment
    is_approved: bool = False
    parts: Annotated[tuple[Part, ...], Meta(max_length=MAX_PARTS)] = ()
    sent_msat: Msat = 0
    preimage: Bytes32 | None = None

    @cached_property
    def hash(self) -> bytes:
        """The hash by which a state's head names this version of the payment."""
        return digest("piece/paying", self)


class Accepted(Value, frozen=True, dict=True):
    """The peers' HTLCs that pay an invoice. It leaves the state when no live commitment has any of them."""

    invoice: InvoiceLock
    parts: Annotated[tuple[Part, ...], Meta(max_length=MAX_HTLCS)]
    preimage: Bytes32 | None = None

    @cached_property
    def hash(self) -> bytes:
        """The hash by which a state's head names this version of the invoice."""
        return digest("piece/accepted", self)


class Forward(Value, frozen=True, dict=True):
    """A forward, as members judge it. `channel`, `msat` and `expiry` are our HTLC's, and `height` is its step's."""

    payment_hash: Bytes32
    incoming: Part
    channel: Bytes32
    msat: Msat
    expiry: U32
    height: U63

    @cached_property
    def id(self) -> bytes:
        """The hash by which steps name the forward."""
        return digest("forward", self)

    @property
    def channels(self) -> tuple[bytes, bytes]:
        """The ids of the incoming and the outgoing channel."""
        return self.incoming.channel, self.channel

    @property
    def fee_msat(self) -> int:
        """What we earn if it succeeds."""
        return self.incoming.msat - self.msat


class ForwardStage(StrEnum):
    """What the log knows of our HTLC for a forward."""

    WAITING = "waiting"
    """We have not added it, but the host may hold the verdicts to do so."""
    ADDED = "added"
    PAID = "paid"
    """The peer has settled or claimed it, or its channel has left the log."""
    GONE = "gone"
    """Nobody can take it any more. The forward stays in the state only if it has its preimage."""


class Forwarding(Value, frozen=True):
    """A forward in the log, with the id of our HTLC once that is added. Its incoming HTLC is not failed meanwhile."""

    forward: Forward
    stage: ForwardStage = ForwardStage.WAITING
    htlc_id: U63 | None = None
    preimage: Bytes32 | None = None

    @property
    def parts(self) -> tuple[Part, ...]:
        """Our HTLC while it is open, as for a payment."""
        if self.stage is not ForwardStage.ADDED or self.htlc_id is None:
            return ()
        return (Part(self.forward.channel, self.htlc_id, self.forward.msat, self.forward.expiry),)

    @property
    def awaits_preimage(self) -> bool:
        """True if the log would take its preimage. We settle no HTLC that we have not passed on."""
        return self.preimage is None and self.stage is not ForwardStage.WAITING


class Return(Value, frozen=True):
    """The newest `back` step, at `height`, of the member with this identity key.

    `doubts` pairs the key index of each channel of that time with the number of our next commitment then.
    """

    identity: Bytes32
    count: U32
    lineage: U32
    nonce: Bytes32
    height: U63
    doubts: Annotated[tuple[tuple[U16, U63], ...], Meta(max_length=MAX_CHANNELS)] = ()


class State(Value, frozen=True, dict=True):
    """A channel wallet after `height` entries. `State()` is the start, which needs no certificate."""

    height: U63 = 0
    rules: U16 = 1
    """The version of the validator's rules."""
    channels: Annotated[tuple[Channel, ...], Meta(max_length=MAX_CHANNELS)] = ()
    used_indexes: Annotated[tuple[U16, ...], Meta(max_length=MAX_INDEXES)] = ()
    used_ids: Annotated[tuple[Bytes32, ...], Meta(max_length=4 * MAX_INDEXES)] = ()
    """The ids of all channels, books and funding coins so far."""
    payments: Annotated[tuple[Paying, ...], Meta(max_length=MAX_PAYMENTS)] = ()
    entered: Annotated[tuple[tuple[U63, bytes], ...], Meta(max_length=MAX_AHEAD + 1)] = ()
    """By `last_height`, until that has passed, the first 8 bytes of the id of each payment that has entered."""
    accepted: Annotated[tuple[Accepted, ...], Meta(max_length=MAX_ACCEPTED)] = ()
    returns: Annotated[tuple[Return, ...], Meta(max_length=MAX_MEMBERS)] = ()
    epoch: Annotated[bytes, Meta(max_length=32)] = b""
    """The id of the share epoch whose members make the next entry, or empty for the first."""
    retiring: Annotated[bytes, Meta(max_length=32)] | None = None
    """From `members` until `resume`, the epoch of the old members."""
    handed_at: U63 = 0
    """The height of the last `members` step."""
    forwards: Annotated[tuple[Forwarding, ...], Meta(max_length=MAX_FORWARDS)] = ()

    @cached_property
    def _by_id(self) -> dict[bytes, Channel]:
        return {channel.id: channel for channel in self.channels}

    def channel(self, channel_id: bytes) -> Channel | None:
        """Return the channel with this id, or None."""
        return self._by_id.get(channel_id)

    def paying(self, payment_id: bytes) -> Paying | None:
        """Return the payment with this id, or None."""
        return next((held for held in self.payments if held.payment.id == payment_id), None)

    def accepted_for(self, payment_hash: bytes) -> Accepted | None:
        """Return the accepted invoice with this hash, or None."""
        return next((each for each in self.accepted if each.invoice.payment_hash == payment_hash), None)

    def forwarding(self, forward_id: bytes) -> Forwarding | None:
        """Return the forward with this id, or None."""
        return next((held for held in self.forwards if held.forward.id == forward_id), None)

    def forwards_from(self, channel_id: bytes) -> dict[int, Forwarding]:
        """Return the forwards that came through a channel, by the id of the incoming HTLC."""
        return {
            it.forward.incoming.id: it for it in self.forwards if it.forward.incoming.channel == channel_id
        }

    def with_channel(self, changed: Channel) -> State:
        """Return this state with another version of one of its channels."""
        old = self.channel(changed.id)
        return replace(self, channels=tuple([changed if it is old else it for it in self.channels]))
