"""The interface through which an air-gapped signer interacts with its owner."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from cluster.machine.step import ApprovalPrompt
from cluster.node.owner_commands import Answer
from cluster.node.ticket import Ticket
from cluster.node.wallet_proposals import WalletProposal


class Owner(Protocol):
    """The owner's user interface. Any method may raise ClusterError to abort the run; committed records remain."""

    def tell(self, text: str) -> None:
        """Show one line of text."""

    def accepts_loss(self, why: str) -> bool:
        """Ask whether to continue despite a possible rollback of the records. If so, all spending limits count
        as used up.
        """

    def shown(self, ticket: Ticket, others: Sequence[str]) -> None:
        """Show a payment and the names of the other devices that approved it."""

    def confirms(self, ticket: Ticket) -> Answer:
        """Ask the owner to approve or reject the payment that was shown."""

    def pool_words(self, words: str) -> bool:
        """Ask for the nonce pool's last code, kept on paper, and return True if it equals `words`. Never
        display `words`.
        """

    def wants_wallet(self, plan: WalletProposal, question: ApprovalPrompt) -> bool:
        """Ask the owner to approve a proposed wallet."""

    def keeps_copy(self, plan: WalletProposal) -> bytes:
        """Write the wallet's backup, read it back, and return the value with which the node confirms that backup."""

    def consents(self, question: ApprovalPrompt) -> bool | None:
        """Ask the owner to consent to another node's looser policy. Return None to postpone the decision."""
