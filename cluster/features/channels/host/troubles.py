"""The host's own reasons why something does not proceed. Members' refusals keep their tags."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum

from cluster.errors import one_line
from cluster.features.channels.protocol.clients.requests import UNLESS_RESTORED
from cluster.features.channels.protocol.members.orders import Refused
from lightning.values import Refusal

WITH_FORCE = f"with --force, {UNLESS_RESTORED}"
MUST_CLOSE_REASON = "members have begun to close the channel, so it takes no updates"
MUST_CLOSE_ADVICE = f"close it {WITH_FORCE}"

_MAX_LINE_CHARS = 500
_MAX_QUOTED_CHARS = 200


class Trouble(StrEnum):
    """The tag of a line in a channel's status, or of a refused request."""

    MAINNET = "channel-mainnet"
    NOT_HOST = "channel-not-host"
    NODE_ID = "channel-node-id"
    LOST = "channel-wallet-lost"
    NOT_LOST = "channel-not-lost"
    UNKNOWN = "channel-unknown"
    WRONG_PHASE = "channel-phase"
    BAD_REQUEST = "channel-request"
    TOO_MANY = "channel-too-many"
    NO_BOOK = "channel-no-book"
    NO_POLICY = "channel-no-policy"
    NO_OFFERS = "channel-no-offers"
    CANNOT_LISTEN = "cannot-listen"
    CANCELLED = "channel-cancelled"
    EXPIRED = "channel-expired"
    INTERRUPTED = "channel-interrupted"
    MUST_CLOSE = "channel-must-close"
    CLOSE_WAITS = "close-waits"
    """The close waits for an HTLC to end."""
    CLOSE_NO_OFFER = "close-no-offer"
    """Both sides have sent `shutdown`, and neither offers a closing transaction."""
    CLOSE_UNANSWERED = "close-unanswered"
    """The peer does not answer our `shutdown` or our offer."""
    CLOSE_NOT_RELAYED = "close-not-relayed"
    """Chain backends refuse the signed close, mutual or forced."""
    CLOSE_UNCONFIRMED = "close-unconfirmed"
    """Many blocks have passed over the signed close."""
    FAULT = "channel-host-fault"
    NO_CHANNEL = "channel-none"
    NO_COINS = "channel-no-coins"
    NO_VIEW = "channel-no-view"
    PAYMENT_FAILED = "channel-payment-failed"
    UNKNOWN_INVOICE = "invoice-unknown"
    FEE_CAP = "channel-fee-cap"
    """The peer's commitment would pay a fee that members do not sign."""
    NOT_FORWARDED = "forward-refused"
    ENTRY_FULL = "channel-entry-full"
    MEMBERS_ASLEEP = "members-asleep"
    DISK_LOW = "channel-disk-low"
    MEMBER_FAULT = "member-fault"
    PEER_UNREACHABLE = "peer-unreachable"
    PEER_FEATURES = "peer-features"
    PEER_ERROR = "peer-error"
    PEER_VIOLATION = "peer-violation"
    PEER_STATE = "peer-state"


class Violation(Refusal):
    """A failure that trying again on this connection cannot mend, as when the peer breaks a rule."""

    def __init__(self, why: str, tag: str = Trouble.PEER_VIOLATION, advice: str = "") -> None:
        super().__init__(tag, why, advice)


@contextmanager
def blaming_peer() -> Iterator[None]:
    """Turn the validator's refusal of what the peer sent into a `Violation`."""
    try:
        yield
    except Refusal as refusal:
        raise Violation(refusal.why, refusal.tag, refusal.advice) from None


def unexpected(fault: Exception) -> Refusal:
    """Return the refusal for an error of the host's own code. It leaves out the text, which may be a peer's."""
    return Refusal(
        Trouble.FAULT,
        f"the channel host met an unexpected {type(fault).__name__}",
        f"please report it, and close a channel that does not proceed {WITH_FORCE}",
    )


def shown(refusal: Refusal) -> Refused:
    """Return a refusal as one escaped line of bounded length."""
    return Refused(str(refusal.tag), one_line(refusal.why), one_line(refusal.advice)).within(_MAX_LINE_CHARS)


def bounded(text: str) -> str:
    """Escape text, and cut it to the length of a line of the status."""
    return one_line(text)[:_MAX_LINE_CHARS]


def quoted(text: bytes, most_chars: int = _MAX_QUOTED_CHARS) -> str:
    """Return the start of a peer's text, escaped and in quotes that neither it nor `bounded` can end early."""
    escaped = one_line(text[:most_chars].decode(errors="backslashreplace"))
    return '"' + escaped[:most_chars].replace('"', "'") + '"'
