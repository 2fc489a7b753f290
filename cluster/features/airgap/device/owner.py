"""The interface through which an air-gapped signer interacts with its owner."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from cluster.protocol.machine.step import ApprovalPrompt, Now
from cluster.protocol.members.roster_store import Change
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.requests.ticket import Ticket
from cluster.signer.node.wallets.wallet_proposals import WalletProposal


class Owner(Protocol):
    """Prompts for an air-gapped signer's owner. A method may abort with ClusterError; stored records are kept."""

    def tell(self, text: str) -> None:
        """Show one line of text."""

    def accepts_loss(self, why: str) -> bool:
        """Ask the owner whether to continue although this device's record log may have been rolled back. If the
        owner agrees, all spending limits count as used up.
        """

    def shown(self, ticket: Ticket, others: Sequence[str]) -> None:
        """Show a payment and the names of the other devices that approved it."""

    def ends_rejection(self, person: str, until_ms: int) -> bool:
        """Ask the owner whether `until_ms` has passed, so that a rejection is to end for its payees."""

    def confirms(self, ticket: Ticket) -> Answer:
        """Ask the owner to approve or reject the payment that was shown."""

    def wants_wallet(self, plan: WalletProposal, question: ApprovalPrompt) -> bool:
        """Ask the owner to approve a proposed wallet."""

    def keeps_copy(self, plan: WalletProposal) -> bytes:
        """Save a new wallet's backup and read it back. Return the check value that shows the node that it is intact."""

    def votes(self, change: Change, now: Now) -> bool | None:
        """Show a change of members, and ask the owner to approve or refuse it. Return None to postpone that."""

    def consents(self, question: ApprovalPrompt) -> bool | None:
        """Ask the owner to consent to a looser policy, this device's or another's. Return None to postpone that."""
