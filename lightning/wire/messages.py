"""The messages of BOLT 1 and 2 for simple Taproot channels that close by `option_simple_close`.

Decoding checks sizes, bounds and points, but not which TLV records are present: any of them may be None.
Transaction ids are in internal byte order.
"""

from __future__ import annotations

from typing import Annotated

from lightning.terms import Basepoints, Limits
from lightning.wire.codec import MAX_MESSAGE_BYTES, Reader, WireError
from lightning.wire.fields import (
    U8,
    U16,
    U32,
    U63,
    U64,
    Blob,
    Hash,
    Key,
    Msat,
    Onion,
    Sats,
    Signature,
    Signatures,
    TlvBytes,
    TlvHashes,
    TlvKey,
    TlvNonce,
    TlvNonces,
    TlvPsig,
    TlvPsigWithNonce,
    TlvScid,
    UncheckedKey,
    read_fields,
    write_fields,
)
from lightning.wire.fields import Message as Message  # noqa: PLC0414
from lightning.wire.gossip import ChannelUpdate as ChannelUpdate  # noqa: PLC0414

NO_SIGNATURE = bytes(64)
"""What Taproot channels put in the fields for ECDSA signatures."""

ALL_CHANNELS = bytes(32)
"""The channel id of an error or warning that concerns every channel with the peer."""

TRIAL_RECORD = 0x4153_5431
"""The type of our own TLV record in `open_channel`. It is odd, so that other implementations ignore it (BOLT 1)."""

_GOSSIP = range(256, 266)
_ALL_MSAT = 21 * 10**17

_LACKING = {2: "quiescence for a splice", 64: "dual funding", 80: "splicing"}
"""What the even messages begin that a peer may send only if we offer their feature."""


class Ignored(Message, frozen=True):
    """Gossip that is malformed or of no use to us, or a message of an unknown odd type."""

    number: int
    payload: bytes


class Warn(Message, tag=1, frozen=True):
    """`warning`. The text is the peer's, and must be escaped before it is shown."""

    channel_id: Hash
    text: Blob


class Init(Message, tag=16, frozen=True):
    """`init`."""

    global_features: Blob
    features: Blob
    networks: Annotated[TlvHashes, 1] = None


class Error(Message, tag=17, frozen=True):
    """`error`. The text is the peer's, and must be escaped before it is shown."""

    channel_id: Hash
    text: Blob


class Ping(Message, tag=18, frozen=True):
    """`ping`."""

    pong_bytes: U16
    padding: Blob = b""


class Pong(Message, tag=19, frozen=True):
    """`pong`."""

    padding: Blob = b""


class OpenChannel(Message, tag=32, frozen=True):
    """`open_channel`. `channel_id` is temporary, and `nonce` is for the sender's commitment 0.

    With a `trial` record, whatever its value, the sender says that it will withdraw the offer.
    """

    chain: Hash
    channel_id: Hash
    sats: Sats
    push_msat: Msat
    dust_sats: Sats
    in_flight_msat: U64
    reserve_sats: Sats
    htlc_min_msat: Msat
    feerate: U32
    delay: U16
    max_htlcs: U16
    funding: Key
    revocation: Key
    payment: Key
    delayed: Key
    htlc: Key
    first_point: Key
    flags: U8 = 0
    upfront_script: Annotated[TlvBytes, 0] = None
    channel_type: Annotated[TlvBytes, 1] = None
    nonce: Annotated[TlvNonce, 4] = None
    trial: Annotated[TlvBytes, TRIAL_RECORD] = None


class AcceptChannel(Message, tag=33, frozen=True):
    """`accept_channel`. `channel_id` is temporary, and `nonce` is for the sender's commitment 0."""

    channel_id: Hash
    dust_sats: Sats
    in_flight_msat: U64
    reserve_sats: Sats
    htlc_min_msat: Msat
    minimum_depth: U32
    delay: U16
    max_htlcs: U16
    funding: Key
    revocation: Key
    payment: Key
    delayed: Key
    htlc: Key
    first_point: Key
    upfront_script: Annotated[TlvBytes, 0] = None
    channel_type: Annotated[TlvBytes, 1] = None
    nonce: Annotated[TlvNonce, 4] = None


class FundingCreated(Message, tag=34, frozen=True):
    """`funding_created`. `channel_id` is temporary."""

    channel_id: Hash
    txid: Hash
    vout: U16
    signature: Signature = NO_SIGNATURE
    psig_with_nonce: Annotated[TlvPsigWithNonce, 2] = None


class FundingSigned(Message, tag=35, frozen=True):
    """`funding_signed`."""

    channel_id: Hash
    signature: Signature = NO_SIGNATURE
    psig_with_nonce: Annotated[TlvPsigWithNonce, 2] = None


class ChannelReady(Message, tag=36, frozen=True):
    """`channel_ready`. The point and the nonce are for the sender's commitment 1.

    The sender forwards to us by `alias`, if it gives one.
    """

    channel_id: Hash
    next_point: Key
    nonce: Annotated[TlvNonce, 4] = None
    alias: Annotated[TlvScid, 1] = None


class Shutdown(Message, tag=38, frozen=True):
    """`shutdown`. The sender signs the other side's first offer with `closee_nonce`."""

    channel_id: Hash
    script: Blob
    closee_nonce: Annotated[TlvNonce, 8] = None


class ClosingComplete(Message, tag=40, frozen=True):
    """`closing_complete`: an offer whose fee the sender pays. Each signature is named by the outputs it covers."""

    channel_id: Hash
    closer_script: Blob
    closee_script: Blob
    fee_sats: Sats
    locktime: U32
    closer_only: Annotated[TlvPsigWithNonce, 5] = None
    closee_only: Annotated[TlvPsigWithNonce, 6] = None
    closer_and_closee: Annotated[TlvPsigWithNonce, 7] = None


class ClosingSig(Message, tag=41, frozen=True):
    """`closing_sig`: the answer to an offer."""

    channel_id: Hash
    closer_script: Blob
    closee_script: Blob
    fee_sats: Sats
    locktime: U32
    closer_only: Annotated[TlvPsig, 5] = None
    closee_only: Annotated[TlvPsig, 6] = None
    closer_and_closee: Annotated[TlvPsig, 7] = None
    next_closee_nonce: Annotated[TlvNonce, 22] = None


class UpdateAddHtlc(Message, tag=128, frozen=True):
    """`update_add_htlc`."""

    channel_id: Hash
    id: U63
    msat: Msat
    payment_hash: Hash
    expiry: U32
    onion: Onion
    path_key: Annotated[TlvKey, 0] = None


class UpdateFulfillHtlc(Message, tag=130, frozen=True):
    """`update_fulfill_htlc`."""

    channel_id: Hash
    id: U63
    preimage: Hash


class UpdateFailHtlc(Message, tag=131, frozen=True):
    """`update_fail_htlc`."""

    channel_id: Hash
    id: U63
    reason: Blob


class CommitmentSigned(Message, tag=132, frozen=True):
    """`commitment_signed`."""

    channel_id: Hash
    signature: Signature = NO_SIGNATURE
    htlc_signatures: Signatures = ()
    psig_with_nonce: Annotated[TlvPsigWithNonce, 2] = None


class RevokeAndAck(Message, tag=133, frozen=True):
    """`revoke_and_ack`. Revoking commitment n carries the point and the nonce for n + 2."""

    channel_id: Hash
    secret: Hash
    next_point: Key
    nonces: Annotated[TlvNonces, 22] = None


class UpdateFee(Message, tag=134, frozen=True):
    """`update_fee`, in sat per 1,000 weight."""

    channel_id: Hash
    feerate: U32


class UpdateFailMalformedHtlc(Message, tag=135, frozen=True):
    """`update_fail_malformed_htlc`."""

    channel_id: Hash
    id: U63
    onion_hash: Hash
    code: U16


class ChannelReestablish(Message, tag=136, frozen=True):
    """`channel_reestablish`. The nonce is for the sender's next commitment."""

    channel_id: Hash
    next_commitment: U63
    next_revocation: U63
    your_last_secret: Hash
    my_point: UncheckedKey
    nonces: Annotated[TlvNonces, 22] = None


class OnionMessage(Message, tag=513, frozen=True):
    """`onion_message` of BOLT 4."""

    path_key: UncheckedKey
    packet: Blob


_KINDS = {kind.__struct_config__.tag: kind for kind in Message.__subclasses__() if kind is not Ignored}
_NUMBERS = {kind: number for number, kind in _KINDS.items() if isinstance(number, int)}


def encode_message(message: Message) -> bytes:
    """Return the bytes of a message. Raise ValueError if a field or the whole does not fit."""
    try:
        if isinstance(message, Ignored):
            data = message.number.to_bytes(2) + message.payload
        else:
            data = _NUMBERS[type(message)].to_bytes(2) + write_fields(message)
        _check_size(data)
    except WireError as fault:
        raise ValueError(f"cannot encode {type(message).__name__}: {fault}") from None
    return data


def decode_message(data: bytes) -> Message:
    """Parse a message. Raise WireError if it is malformed, or has an unknown even type or TLV record."""
    _check_size(data)
    reader = Reader(data)
    number = reader.number(2)
    if number not in _KINDS:
        if number in _LACKING:
            raise WireError(f"message type {number} asks for {_LACKING[number]}, which Assent lacks")
        if number % 2 == 0 and number not in _GOSSIP:
            raise WireError(f"message type {number} is even and unknown")
        return Ignored(number, data[2:])
    try:
        return read_fields(_KINDS[number], reader)
    except WireError as fault:
        if number in _GOSSIP or _KINDS[number] is OnionMessage:  # the peer may only have relayed it
            return Ignored(number, data[2:])
        raise WireError(f"malformed {_KINDS[number].__name__}: {fault}") from None


def _check_size(data: bytes) -> None:
    if not 2 <= len(data) <= MAX_MESSAGE_BYTES:
        raise WireError(f"a message has 2 to {MAX_MESSAGE_BYTES} bytes, not {len(data)}")


def keys_of(message: OpenChannel | AcceptChannel) -> Basepoints:
    """Return the sender's funding key and base points."""
    return Basepoints(message.funding, message.revocation, message.payment, message.delayed, message.htlc)


def limits_of(message: OpenChannel | AcceptChannel) -> Limits:
    """Return the sender's limits. Some peers write "no limit in flight" as 2^64 - 1, which becomes all bitcoin."""
    return Limits(
        dust_sats=message.dust_sats,
        in_flight_msat=min(message.in_flight_msat, _ALL_MSAT),
        reserve_sats=message.reserve_sats,
        htlc_min_msat=message.htlc_min_msat,
        delay=message.delay,
        max_htlcs=message.max_htlcs,
    )


def nonce_for(message: RevokeAndAck | ChannelReestablish, funding_txid: bytes) -> bytes | None:
    """Return the sender's nonce for the channel with this funding transaction, or None if it sent none."""
    return dict(message.nonces or ()).get(funding_txid)
