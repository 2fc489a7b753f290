"""Errands: what a phone asks of the wallet on the first device, which knows the coins.

Both ends sign with their identity keys, so the door between them can neither pay nor answer. An answer is bound to its
question. To pay takes a token that the wallet made for one draft and takes once, so no errand needs a clock.
"""

from __future__ import annotations

from typing import Annotated, TypeVar

from msgspec import Meta, Struct
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.errors import AuthenticationError, PeerError, Refused, one_line
from cluster.messages.codec import Identity, decode, encode
from cluster.messages.types import Bytes16, Bytes32, Bytes64, Count
from cluster.roster.roster import Roster
from curve import tagged_hash

NEWEST = 100
"""So many lines of history are told."""

MOST_SATS = 21 * 10**14

_ASKS, _ANSWERS = b"assent/errand/v1\x00", b"assent/errand-answer/v1\x00"

Sats = Annotated[int, Meta(ge=0, le=MOST_SATS)]
Seconds = Annotated[int, Meta(ge=0, le=2**36)]
Words = Annotated[str, Meta(max_length=400)]


class _Said(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    pass


class Look(_Said, frozen=True, tag="look"):
    """What does the wallet hold?"""


class Draw(_Said, frozen=True, tag="draw"):
    """Draft this payment, at a fee for so many blocks; nobody is asked yet."""

    to: Annotated[str, Meta(max_length=8_192)]
    sats: Sats
    within: Annotated[int, Meta(ge=1, le=1008)]


class Pay(_Said, frozen=True, tag="pay"):
    """Ask the nodes for the draft of this token, and send it."""

    token: Bytes16


class PhoneRequest(_Said, frozen=True):
    """One question about one wallet; the nonce tells its answer from an older one."""

    wallet_id: Bytes32
    nonce: Bytes16
    wish: Look | Draw | Pay


class Movement(_Said, frozen=True):
    """What came or went; `state` is `confirmed`, `waiting`, or that of a payment which was not sent."""

    txid: Words
    sats: Annotated[int, Meta(ge=-MOST_SATS, le=MOST_SATS)]
    at_s: Seconds
    state: Words
    words: Words


class Holdings(_Said, frozen=True, tag="holdings"):
    """Balance and history, the newest first; `trouble` says why the chain was not heard."""

    ready_sats: Sats
    waiting_sats: Sats
    height: Count
    tip_s: Seconds
    trouble: Words
    next_receive: Count
    history: Annotated[tuple[Movement, ...], Meta(max_length=NEWEST)]


class Drawn(_Said, frozen=True, tag="drawn"):
    """A draft, which the phone reads itself; `paid_s` is when the same was last paid (0: never)."""

    token: Bytes16
    psbt: bytes
    paid_s: Seconds


class Taken(_Said, frozen=True, tag="taken"):
    """The payment is on the wallet's disk, and goes on without the phone."""


class Declined(_Said, frozen=True, tag="declined"):
    """Why not, in one line."""

    words: Words


Result = Holdings | Drawn | Taken | Declined
Wanted = TypeVar("Wanted", Holdings, Drawn, Taken)


class _Answer(_Said, frozen=True):
    result: Result


class _Signed(_Said, frozen=True):
    sender: Bytes32
    body: bytes
    signature: Bytes64


def write_phone_request(phone_request: PhoneRequest, identity: Identity, roster: Roster) -> bytes:
    """As it travels."""
    return _signed(phone_request, identity, _ASKS + roster.cluster_id)


def read_phone_request(data: bytes, roster: Roster) -> tuple[bytes, PhoneRequest]:
    """Who asks (identity key), and what; AuthenticationError unless a node or a person of the roster signed it."""
    try:
        signed = _opened(data, _ASKS + roster.cluster_id)
        if roster.role_of(signed.sender) in {"node", "person"}:
            return signed.sender, decode(signed.body, PhoneRequest)
    except (ValueError, BadSignatureError):
        pass
    raise AuthenticationError("this is not an errand of a device of this cluster")


def write_result(result: Result, question: bytes, identity: Identity) -> bytes:
    """The answer to exactly these bytes."""
    return _signed(_Answer(result), identity, _ANSWERS + tagged_hash("assent/errand", question))


def read_result(data: bytes, question: bytes, roster: Roster, kind: type[Wanted]) -> tuple[bytes, Wanted]:
    """Which client answers (identity key), and what; Refused with its reason, PeerError for anything else."""
    try:
        signed = _opened(data, _ANSWERS + tagged_hash("assent/errand", question))
        result = decode(signed.body, _Answer).result if roster.client(signed.sender) else None
    except (ValueError, BadSignatureError):
        result = None
    if isinstance(result, Declined):
        raise Refused(f"the first device says: {one_line(result.words)}")
    if not isinstance(result, kind):
        raise PeerError("the answer is not from the first device's wallet")
    return signed.sender, result


def _signed(said: _Said, identity: Identity, context: bytes) -> bytes:
    body = encode(said)
    return encode(_Signed(identity.public, body, identity.sign(context + body)))


def _opened(data: bytes, context: bytes) -> _Signed:
    signed = decode(data, _Signed)
    VerifyKey(signed.sender).verify(context + signed.body, signed.signature)
    return signed
