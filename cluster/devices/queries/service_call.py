"""A client's, viewer's or approver's request to the wallet service, through every coordinator."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.wallet_relay import WalletRelay, WalletRelayReply


@dataclass(slots=True)
class ServiceCall:
    """One signed request that is safe to repeat, and each coordinator's latest reply. The caller verifies those."""

    question: bytes
    request: bytes
    coordinators: tuple[bytes, ...]
    replies: dict[bytes, WalletRelayReply] = field(default_factory=dict)

    @property
    def is_over(self) -> bool:
        """True once every coordinator has sent an answer or a failure."""
        return sum(reply.state != "forwarded" for reply in self.replies.values()) == len(self.coordinators)

    def ask(self, turn: Turn) -> None:
        """Send the request to each coordinator that has not acknowledged it."""
        for coordinator in self.coordinators:
            if coordinator not in self.replies:
                turn.send(Kind.WALLET_RELAY, coordinator, WalletRelay(self.request), request_id=self.question)

    def receive(self, coordinator: bytes, reply: WalletRelayReply) -> None:
        """Note a reply, unless this coordinator has already sent its last."""
        if coordinator not in self.replies or self.replies[coordinator].state == "forwarded":
            self.replies[coordinator] = reply
