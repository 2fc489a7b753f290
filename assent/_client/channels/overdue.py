"""Finds the block from which a signed funding that was never mined can be cancelled.

Until then the members sign no other spend of its coins. Afterwards it can still be mined, so it is cancelled by a
transaction, and the channel keeps its exit until the members see that transaction deep in the chain.
"""

from __future__ import annotations

from contextlib import suppress

from assent._client.channels.funding import channel_of
from assent._client.channels.host_link import host_link
from assent._client.payment_state.model import Payment
from assent._client.payments.command import PaymentCommand
from cluster.errors import PeerError
from lightning.duties import FUNDING_WAIT_BLOCKS

__all__ = ["overdue_height"]


def overdue_height(command: PaymentCommand, funding: Payment) -> int | None:
    """Return that block by the certified channel, or None if the host does not show it."""
    wallet = command.wallet
    with suppress(PeerError), host_link(command.unlock(), wallet.known.wallet) as link:
        if channel := link.ask().state.channel(channel_of(wallet, funding.id, funding.record.reference)):
            return channel.proposal.birth_height + FUNDING_WAIT_BLOCKS
    return None
