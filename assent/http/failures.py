"""Turns an exception into an HTTP status and a JSON error."""

from __future__ import annotations

from typing import ClassVar

from msgspec import Struct

from assent._client.bugs import describe_bug
from assent._client.keeping import NotKept
from assent._client.store_gate import public_text
from assent.events import Event, Level
from assent.http.bodies import ErrorReply
from cluster.errors import AlreadyPaid, ChainError, ClusterError, Refused, UsageError

__all__ = ["Failure", "RequestFailed", "failure_of"]

_CODES_BY_STATUS = {
    400: ("invalid-body", "invalid-query", "invalid-cursor"),
    401: ("missing-token", "invalid-token", "token-revoked", "token-expired"),
    403: ("missing-scope", "not-your-payment", "not-your-invoice"),
    404: (
        "unknown-route",
        "unknown-wallet",
        "unknown-payment",
        "unknown-channel",
        "unknown-invoice",
        "unknown-loop-out",
    ),
    405: ("wrong-method",),
    408: ("request-too-slow",),
    409: (
        "key-reused",
        "already-paid",
        "invoice-already-paid",
        "invoice-already-funded",
        "invoice-being-paid",
        "invoice-cancelled",
        "named-in-paid-link",
        "perhaps-paid",
        "refused-before",
        "payment-still-open",
        "payment-queued",
        "no-unconfirmed-payment",
        "dependent-payment",
        "cancel-whole-batch",
        "nothing-to-cancel",
        "wallet-incomplete",
        "wallet-moved",
        "programs-held",
    ),
    410: ("cursor-expired",),
    413: ("body-too-large",),
    422: (
        "no-channel-wallet",
        "no-invoice",
        "private-address",
        "no-provider",
        "invalid-offer",
        "loop-prepayment",
    ),
    429: ("rate-limited", "too-many-queued", "too-many-unsigned", "too-many-unpaid"),
    503: (
        "backend-unreachable",
        "channel-host-unreachable",
        "channel-members-asleep",
        "clock-behind",
        "never-synced",
        "provider-unreachable",
        "scan-unfinished",
        "used-addresses-unknown",
        "service-busy",
        "timed-out",
    ),
}
_STATUS_BY_CODE = {code: status for status, codes in _CODES_BY_STATUS.items() for code in codes}

_REPEAT = "the request may or may not have taken effect, so repeat it unchanged"


class RequestFailed(Event, frozen=True):
    """The service could not answer a request, through no fault of the caller. Nothing of the request is kept."""

    level: ClassVar[Level] = Level.WARNING
    code: str
    reason: str

    @classmethod
    def of(cls, error: BaseException) -> RequestFailed:
        """Describe an exception. The text of an unexpected one may hold a secret, so it is left out."""
        if isinstance(error, ClusterError):
            return cls(error.code, str(error))
        return cls("bug", describe_bug(error))

    def describe(self) -> str:
        """Return why the request failed."""
        return f"HTTP API: {self.reason} ({self.code})"


class Failure(Struct, frozen=True):
    """The reply to a failed request, and the event to log if the service is at fault."""

    status: int
    body: ErrorReply
    event: RequestFailed | None = None

    @property
    def headers(self) -> dict[str, str]:
        """The headers that the status calls for."""
        if self.status == 401:
            return {"www-authenticate": 'Bearer realm="assent"'}
        return {"retry-after": "1"} if self.status in (429, 503) else {}


def failure_of(error: Exception, *, has_payment_path: bool = False) -> Failure:
    """Return the reply for an exception. `has_payment_path` means that the URL names a payment."""
    if not isinstance(error, ClusterError):
        return Failure(500, ErrorReply("bug", f"internal error; {_REPEAT}"), RequestFailed.of(error))
    if isinstance(error, NotKept):  # the service logs the store's trouble once, and not for each request
        return Failure(503, ErrorReply(error.code, public_text(error)))
    status = _STATUS_BY_CODE.get(error.code)
    if error.code == "unknown-payment" and not has_payment_path:
        status = 422
    if status is None and not isinstance(error, UsageError | ChainError | Refused | AlreadyPaid):
        # The text names the operator's files, and the caller may not even have a token.
        text = f"the wallet service cannot do this now, and its log says why; {_REPEAT}"
        return Failure(503, ErrorReply(error.code, text), RequestFailed.of(error))
    return Failure(status or 422, ErrorReply(error.code, str(error)))
