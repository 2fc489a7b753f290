"""Signed requests from a phone or a node's owner to the wallet service of one client.

Device and service both sign their messages, so the coordinator between them cannot forge any. Each reply is bound
to its request. `wallet_payloads` has the requests and their answers.
"""

from __future__ import annotations

from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.errors import AuthenticationError, PeerError, error_of
from cluster.protocol.messages.codec import Identity, decode, encode
from cluster.protocol.messages.types import Bytes16, Bytes32, Bytes64
from cluster.protocol.requests.service.alarm_payloads import GetNodeAlarms, NodeAlarms
from cluster.protocol.requests.service.books_payloads import BooksPart, GetBooks
from cluster.protocol.requests.service.channel_payloads import ChannelsShown, GetChannels
from cluster.protocol.requests.service.invoice_payloads import (
    GetChannelPayment,
    GetInvoice,
    GetLightning,
    InvoiceResult,
    InvoiceWishWithoutOwner,
    PayQuoted,
    PaySource,
)
from cluster.protocol.requests.service.list_payloads import ListResult, ListWish
from cluster.protocol.requests.service.received import escaped
from cluster.protocol.requests.service.wallet_payloads import (
    Accepted,
    AddressTaken,
    ConfirmDraft,
    DraftBump,
    DraftCancel,
    Drafted,
    DraftTransfer,
    Failed,
    FeeQuotes,
    GetLane,
    GetOverview,
    GetPayments,
    GetPrice,
    GetStanding,
    GetToken,
    LabelAddress,
    LaneGiven,
    Overview,
    Payload,
    PaymentList,
    PriceShown,
    QuoteFees,
    Standing,
    TakeAddress,
    Token,
)
from cluster.protocol.roster.roster import NameOrNone, Roster
from cluster.protocol.roster.serving_client import clients_called
from curve import tagged_hash

MAX_HISTORY = 100
"""The most history entries in a reply."""

_REQUEST_DOMAIN, _REPLY_DOMAIN = b"assent/errand/v1\x00", b"assent/errand-answer/v1\x00"


_Reading = (
    GetBooks | GetPrice | GetChannels | GetOverview | GetPayments | GetStanding
    | ListWish | GetNodeAlarms | GetLightning | GetChannelPayment | GetInvoice
)  # fmt: skip
_Harmless = (
    _Reading | DraftBump | QuoteFees | LabelAddress | DraftTransfer | DraftCancel | GetToken | TakeAddress | GetLane
    | InvoiceWishWithoutOwner
)  # fmt: skip
Wish = _Harmless | ConfirmDraft | PayQuoted | PaySource


def only_reads(wish: Wish) -> bool:
    """Return True if a request drafts nothing, hands out nothing and changes nothing."""
    return isinstance(wish, _Reading)


def needs_owner(wish: Wish) -> bool:
    """Return True if a request starts or stops a payment, so that only the device's owner may have it signed."""
    return not isinstance(wish, _Harmless)


class PhoneRequest(Payload, frozen=True):
    """A device's request about one wallet, which only the `client` of that name may answer.

    `nonce` keeps an older reply from passing as the reply to it.
    """

    wallet_id: Bytes32
    nonce: Bytes16
    wish: Wish
    client: NameOrNone


Result = (
    BooksPart | FeeQuotes | PriceShown | ChannelsShown | ListResult | NodeAlarms
    | Overview | PaymentList | Drafted | Accepted | Standing | Token | AddressTaken | LaneGiven | Failed | InvoiceResult
)  # fmt: skip


class _Answer(Payload, frozen=True):
    result: Result


class _Signed(Payload, frozen=True):
    sender: Bytes32
    body: bytes
    signature: Bytes64


def addressee_of(question: bytes) -> str:
    """Return the name of the client that a signed request is meant for. The signature is not checked.

    Raises AuthenticationError if the request cannot be read, since it could then be meant for any client.
    """
    return _unverified(question).client


def answering_keys(question: bytes, roster: Roster) -> list[bytes]:
    """Return the identity keys that may answer a signed request, the best first. Raises as `addressee_of` does.

    A replaced key may be stolen, so it answers only for a wallet that still keeps it. Only one key answers a
    confirmation, or a coordinator could show one's refusal of a payment that the other has stored.
    """
    request = _unverified(question)
    named = [client.identity for client in clients_called(roster, request.client)]
    counted = roster.acting(named, request.wallet_id)
    keys = list(dict.fromkeys(counted[:1] + named[:1]))
    return keys[:1] if needs_owner(request.wish) else keys


def is_harmless(question: bytes) -> bool:
    """Return True if a signed request neither starts nor stops a payment. Raises as `addressee_of` does."""
    return not needs_owner(_unverified(question).wish)


def _unverified(question: bytes) -> PhoneRequest:
    try:
        return decode(decode(question, _Signed).body, PhoneRequest)
    except ValueError:
        raise unknown_device() from None


def unknown_device() -> AuthenticationError:
    """Return the error for a request that cannot be read or verified."""
    return AuthenticationError("the request is not signed by a device of this cluster", code="unknown-device")


def write_phone_request(phone_request: PhoneRequest, identity: Identity, roster: Roster) -> bytes:
    """Return the signed and encoded request."""
    return _sign(phone_request, identity, _REQUEST_DOMAIN + roster.cluster_id)


def read_phone_request(data: bytes, roster: Roster) -> tuple[bytes, PhoneRequest]:
    """Verify a request and return its sender's identity key and content.

    Raises AuthenticationError unless a node or approver in the roster signed it. A client or viewer may ask only for
    its address indexes.
    """
    try:
        signed = _verify(data, _REQUEST_DOMAIN + roster.cluster_id)
        if role := roster.role_of(signed.sender):
            request = decode(signed.body, PhoneRequest)
            if role in ({"client", "viewer"} if isinstance(request.wish, GetLane) else {"node", "person"}):
                return signed.sender, request
    except (ValueError, BadSignatureError):
        pass
    raise unknown_device()


def write_result(result: Result, question: bytes, identity: Identity) -> bytes:
    """Return the signed reply, bound to the exact request bytes in `question`."""
    return _sign(_Answer(result), identity, _REPLY_DOMAIN + tagged_hash("assent/errand", question))


def read_result[Wanted: Result](
    data: bytes, question: bytes, roster: Roster, kind: type[Wanted]
) -> tuple[bytes, Wanted]:
    """Verify a reply and return the client's identity key and the result.

    Raises:
        ClusterError: the wallet service's error, as its own class.
        PeerError: the reply is malformed, of the wrong kind, or not signed by the client that was asked.
    """
    client, result = open_result(data, question, roster)
    return client, expect(result, kind)


def open_result(data: bytes, question: bytes, roster: Roster) -> tuple[bytes, Result]:
    """Act as `verified_result`, and escape the reply's texts. That can make them longer than their bounds."""
    client, result = verified_result(data, question, roster)
    return client, escaped(result)


def verified_result(data: bytes, question: bytes, roster: Roster) -> tuple[bytes, Result]:
    """Verify a reply of any kind. Raise PeerError unless the client that was asked signed it."""
    try:
        signed = _verify(data, _REPLY_DOMAIN + tagged_hash("assent/errand", question))
        if signed.sender in answering_keys(question, roster):
            return signed.sender, decode(signed.body, _Answer).result
    except (ValueError, BadSignatureError):
        pass
    raise _malformed()


def own_result(data: bytes) -> Result:
    """Return the result in a reply that this process has written. The signature is not checked."""
    return decode(decode(data, _Signed).body, _Answer).result


def expect[Wanted: Result](result: Result, kind: type[Wanted]) -> Wanted:
    """Return `result` if it is of `kind`. Raise the error that it reports, or else PeerError."""
    if isinstance(result, Failed):
        error = error_of(result.kind, result.text, result.code)
        error.facts = {} if result.payment is None else {"payment": result.payment}
        raise error
    if not isinstance(result, kind):
        raise _malformed()
    return result


def _malformed() -> PeerError:
    return PeerError(
        "the reply is invalid or was not signed by the first device's wallet", code="malformed-reply"
    )


def _sign(payload: Payload, identity: Identity, context: bytes) -> bytes:
    body = encode(payload)
    return encode(_Signed(identity.public, body, identity.sign(context + body)))


def _verify(data: bytes, context: bytes) -> _Signed:
    signed = decode(data, _Signed)
    VerifyKey(signed.sender).verify(context + signed.body, signed.signature)
    return signed
