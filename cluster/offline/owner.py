"""What a visit asks of the person who stands at the device."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from cluster.machine.step import Question
from cluster.node.owner_commands import Answer
from cluster.node.plans import Plan
from cluster.node.ticket import Ticket


class Owner(Protocol):
    """A terminal, or a test. Each question may end the visit by a ClusterError: what was committed stays."""

    def tell(self, text: str) -> None:
        """Show one line."""

    def accepts_loss(self, why: str) -> bool:
        """Whether to go on with records that may be an older copy, and so with every budget used up."""

    def shown(self, ticket: Ticket, others: Sequence[str]) -> None:
        """Show a payment, and which other devices have approved it."""

    def confirms(self, ticket: Ticket) -> Answer:
        """Their yes or no to the payment that was shown."""

    def pool_words(self, words: str) -> bool:
        """Whether these stand last on their paper; they must not be shown."""

    def wants_wallet(self, plan: Plan, question: Question) -> bool:
        """Their yes or no to a proposed wallet."""

    def keeps_copy(self, plan: Plan) -> bytes:
        """Write the wallet's backup and read it again; what is acknowledged of that copy."""

    def consents(self, question: Question) -> bool | None:
        """Their word on another node's looser policy; None leaves it for a later visit."""
