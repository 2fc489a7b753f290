"""What is known of a payment through channels, apart from its payment record and its stop."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.records.client.payments import (
    ChannelOrderRecord,
    ChannelRequestRecord,
    ChannelResultRecord,
)
from cluster.protocol.requests.service.payment_results import NodeVerdict

__all__ = ["SENDING", "UNDECIDED", "ByChannel"]

UNDECIDED, SENDING = "undecided", "sending"
"""Values of the host's `Progress`, repeated so that this module needs no channel code."""


@dataclass(frozen=True, slots=True)
class ByChannel:
    """A payment's order, its request unless that has lapsed, and what is proven about that request.

    Attributes:
        requests: how many requests it has had.
        progress, trouble: the host's unverified account. It never makes a payment paid or failed.
        verdicts: the nodes' signed verdicts, if the request had to wait for people or for a delay.
    """

    order: ChannelOrderRecord
    request: ChannelRequestRecord | None = None
    result: ChannelResultRecord | None = None
    requests: int = 0
    progress: str = ""
    trouble: str = ""
    verdicts: tuple[NodeVerdict, ...] = ()

    @property
    def preimage(self) -> bytes:
        """The receipt, or empty bytes."""
        return b"" if self.result is None else self.result.preimage

    @property
    def sent_msat(self) -> int | None:
        """What has left the channels, fees included, or None until the members have certified that."""
        return None if self.result is None else self.result.sent_msat

    @property
    def fee_msat(self) -> int | None:
        """The routing fee, or None unless the payment is paid and has ended."""
        is_known = self.preimage and self.sent_msat is not None
        return max(0, (self.sent_msat or 0) - self.order.amount_msat) if is_known else None

    @property
    def is_unproven(self) -> bool:
        """True if HTLCs were lost in a closed channel without a preimage, so that the payee may have been paid."""
        return bool(self.sent_msat) and not self.preimage

    @property
    def can_succeed(self) -> bool:
        """True from the request on, unless it is proven that the request has failed."""
        return self.request is not None and (bool(self.preimage) or self.sent_msat != 0)

    @property
    def open_request_id(self) -> bytes:
        """The id of the request while the nodes may still be judging it, and otherwise empty bytes."""
        is_open = self.request is not None and self.result is None and self.progress != SENDING
        return self.request.request_id if self.request is not None and is_open else b""
