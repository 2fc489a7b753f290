"""What a node's requests need from `cluster.features.channels.signer.paying.payments`. Only type checkers load
this.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.signer.node.requests.ticket import TicketTrace


class BookedPayments(Protocol):
    """The payments through one wallet's channels that a member has approved."""

    open: Mapping[bytes, PaymentBooked]

    def codes(self, trace: TicketTrace) -> tuple[str, ...]:
        """Return why this member no longer approves a payment that it has booked, or ()."""

    def reject(self, trace: TicketTrace, turn: Turn) -> bool:
        """Store the owner's rejection of a request. Return False if it is too late for that."""

    def stopped_by(self, person: bytes, spend_id: bytes) -> list[TicketTrace]:
        """Return the booked payments that an approver's rejection of a spend would stop now."""
