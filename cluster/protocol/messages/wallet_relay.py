"""The messages that carry a node owner's request to the wallet service on the coordinator's device, and back."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta

from cluster.protocol.messages.tails import Extensible

MAX_RELAYED_BYTES = 960 * 1024
"""The size limit of a request to the wallet service, and of its answer."""

_Payload = Annotated[bytes, Meta(max_length=MAX_RELAYED_BYTES)]

RelayState = Literal["forwarded", "answered", "busy", "no-service", "timeout", "unreadable"]


class WalletRelay(Extensible, frozen=True):
    """A member's signed request to the wallet service, in the format that phones use."""

    request: _Payload


class WalletRelayReply(Extensible, frozen=True):
    """The progress of a relayed request: `forwarded` at once, then the service's signed `answer` or a failure."""

    state: RelayState
    answer: _Payload = b""
