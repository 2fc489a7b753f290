"""The messages that carry a device's request through a coordinator to the wallet service, and back."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes16, Count, Millis

MAX_RELAYED_BYTES = 960 * 1024
"""The size limit of a request to the wallet service, and of its answer."""


OFFER_EVERY_MS = 10_000

_Payload = Annotated[bytes, Meta(max_length=MAX_RELAYED_BYTES)]

_Host = Annotated[str, Meta(max_length=64, pattern=r"^[A-Za-z0-9._-]*\Z")]

RelayState = Literal["forwarded", "answered", "busy", "no-service", "timeout", "unreadable"]


class WalletRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A member's signed request to the wallet service, in the format that phones use."""

    request: _Payload


class WalletRelayReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The progress of a relayed request: `forwarded` at once, then the service's signed `answer` or a failure.

    With a failure, `host` names the computer on which the service last ran, if the coordinator knows that.
    """

    state: RelayState
    answer: _Payload = b""
    host: _Host = ""


class ServiceOffer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The sender is a wallet service that takes calls. `writers` counts the changes of writer in its log.

    Of two with one key, the one with more of those gets the calls, or else the one that started later. `host` names
    its computer, for advice only.
    """

    writers: Count
    started_ms: Millis
    host: _Host = ""


class ServiceRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A device's signed request, for the wallet service with the boot id `service`. Other processes ignore it."""

    service: Bytes16
    request: _Payload


def likeliest_failure(replies: Iterable[WalletRelayReply]) -> WalletRelayReply:
    """Return the reply that best explains why none of one or more coordinators brought a valid answer."""
    order = ("timeout", "forwarded", "busy", "unreadable", "no-service", "answered")
    return min(replies, key=lambda reply: (order.index(reply.state), not reply.host))
