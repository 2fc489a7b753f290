"""Requests from a phone to the wallet service, which tracks UTXOs on the device that ran `assent start`.

Phone and service both sign their messages, so the gateway between them cannot forge any. Each reply is bound to
its request. A payment needs a single-use token issued with its draft, so replay protection needs no clock.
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

MAX_HISTORY = 100
"""The most history entries in a reply."""

MAX_SATS = 21 * 10**14

_REQUEST_DOMAIN, _REPLY_DOMAIN = b"assent/errand/v1\x00", b"assent/errand-answer/v1\x00"

Sats = Annotated[int, Meta(ge=0, le=MAX_SATS)]
Seconds = Annotated[int, Meta(ge=0, le=2**36)]
ShortText = Annotated[str, Meta(max_length=400)]


class _Payload(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    pass


class GetBalance(_Payload, frozen=True, tag="look"):
    """A request for the wallet's balance and history."""


class DraftPayment(_Payload, frozen=True, tag="draw"):
    """A request to draft a payment with a confirmation target of `within` blocks. No node is asked yet."""

    to: Annotated[str, Meta(max_length=8_192)]
    sats: Sats
    within: Annotated[int, Meta(ge=1, le=1008)]


class Pay(_Payload, frozen=True, tag="pay"):
    """A request to have the draft with this token signed and broadcast."""

    token: Bytes16


class PhoneRequest(_Payload, frozen=True):
    """A phone's request about one wallet. `nonce` keeps an older reply from passing as the reply to this request."""

    wallet_id: Bytes32
    nonce: Bytes16
    wish: GetBalance | DraftPayment | Pay


class Movement(_Payload, frozen=True):
    """One history entry. `state` is `confirmed`, `waiting` (unconfirmed), or the state of a payment not yet
    broadcast.
    """

    txid: ShortText
    sats: Annotated[int, Meta(ge=-MAX_SATS, le=MAX_SATS)]
    at_s: Seconds
    state: ShortText
    words: ShortText


class Holdings(_Payload, frozen=True, tag="holdings"):
    """The balance and payment history (newest first) sent to a phone. `trouble` describes any chain backend error."""

    ready_sats: Sats
    waiting_sats: Sats
    height: Count
    tip_s: Seconds
    trouble: ShortText
    next_receive: Count
    history: Annotated[tuple[Movement, ...], Meta(max_length=MAX_HISTORY)]


class PaymentDraft(_Payload, frozen=True, tag="drawn"):
    """A drafted payment for the phone to check. `paid_s` is when an identical payment was last made (0: never)."""

    token: Bytes16
    psbt: bytes
    paid_s: Seconds


class PaymentAccepted(_Payload, frozen=True, tag="taken"):
    """The wallet service's confirmation that it has stored the payment and will complete it without the phone."""


class Declined(_Payload, frozen=True, tag="declined"):
    """The wallet service's refusal of a phone's request, with the reason in one line."""

    words: ShortText


Result = Holdings | PaymentDraft | PaymentAccepted | Declined
Wanted = TypeVar("Wanted", Holdings, PaymentDraft, PaymentAccepted)


class _Answer(_Payload, frozen=True):
    result: Result


class _Signed(_Payload, frozen=True):
    sender: Bytes32
    body: bytes
    signature: Bytes64


def write_phone_request(phone_request: PhoneRequest, identity: Identity, roster: Roster) -> bytes:
    """Return the signed and encoded request."""
    return _sign(phone_request, identity, _REQUEST_DOMAIN + roster.cluster_id)


def read_phone_request(data: bytes, roster: Roster) -> tuple[bytes, PhoneRequest]:
    """Verify a request and return its sender's identity key and content.

    Raises AuthenticationError unless a node or approver in the roster signed it.
    """
    try:
        signed = _verify(data, _REQUEST_DOMAIN + roster.cluster_id)
        if roster.role_of(signed.sender) in {"node", "person"}:
            return signed.sender, decode(signed.body, PhoneRequest)
    except (ValueError, BadSignatureError):
        pass
    raise AuthenticationError("the request is not signed by a device of this cluster", code="unknown-device")


def write_result(result: Result, question: bytes, identity: Identity) -> bytes:
    """Return the signed reply, bound to the exact request bytes in `question`."""
    return _sign(_Answer(result), identity, _REPLY_DOMAIN + tagged_hash("assent/errand", question))


def read_result(data: bytes, question: bytes, roster: Roster, kind: type[Wanted]) -> tuple[bytes, Wanted]:
    """Verify a reply and return the client's identity key and the result.

    Raises:
        Refused: the wallet declined the request.
        PeerError: the reply is malformed, of the wrong kind, or not signed by a client in the roster.
    """
    try:
        signed = _verify(data, _REPLY_DOMAIN + tagged_hash("assent/errand", question))
        result = decode(signed.body, _Answer).result if roster.client(signed.sender) else None
    except (ValueError, BadSignatureError):
        result = None
    if isinstance(result, Declined):
        raise Refused(f"the first device declined: {one_line(result.words)}", code="phone-request-declined")
    if not isinstance(result, kind):
        raise PeerError(
            "the reply is invalid or was not signed by the first device's wallet", code="malformed-reply"
        )
    return signed.sender, result


def _sign(payload: _Payload, identity: Identity, context: bytes) -> bytes:
    body = encode(payload)
    return encode(_Signed(identity.public, body, identity.sign(context + body)))


def _verify(data: bytes, context: bytes) -> _Signed:
    signed = decode(data, _Signed)
    VerifyKey(signed.sender).verify(context + signed.body, signed.signature)
    return signed
