"""Gives up channels that were never funded."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from assent._client.channels.events import ChannelCancelled
from assent._client.channels.host_link import HostLink, host_link
from assent._client.channels.opening.funding import funding_of, withdraw
from assent._client.payment_state.overdue import is_overdue
from assent._client.payment_state.upkeep import refresh
from assent._client.session import ClientSession
from assent._client.signing.closing import close_requests
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.requests import CancelChannel, Request, Status
from cluster.protocol.requests.service.channel_results import ChannelPhase

__all__ = ["UNFUNDED", "cancel_stopped", "close_stopped_requests", "tidy_up", "tidying"]

UNFUNDED = frozenset({ChannelPhase.NEGOTIATING, ChannelPhase.NEEDS_FUNDING, ChannelPhase.PENDING})
"""The phases in which a channel's funding transaction may not be signed yet."""


def cancel_stopped(link: HostLink, wallet: SyncedWallet, status: Status) -> Status:
    """Cancel each channel whose funding by this client was refused, has expired or was withdrawn."""
    for hosted in status.channels:
        is_unfunded = hosted.we_fund and hosted.phase in UNFUNDED
        found = funding_of(wallet, hosted.channel) if is_unfunded else None
        if found is None or found[1].stop is None:
            continue
        # Members give up a signed funding only when they see its cancellation deep in the chain.
        if not is_overdue(*found) and withdraw(wallet, found[1].id):
            status = link.ask(Request(CancelChannel(hosted.channel)))
            if status.refused is None:
                wallet.progress(ChannelCancelled(found[1].short_id))
    return status


def close_stopped_requests(client: ClientSession, wallet: SyncedWallet) -> None:
    """Tell the nodes to stop asking their owners about fundings that were withdrawn."""
    close_requests(client, wallet.ledger.wallet_id, refresh(wallet.ledger).to_close())


def tidy_up(client: ClientSession, wallet: SyncedWallet) -> None:
    """Cancel the channels of stopped fundings if the host can be reached. The next command tries again."""
    with suppress(ClusterError), host_link(client, wallet.known.wallet) as link:
        cancel_stopped(link, wallet, link.ask())


def tidying(client: ClientSession, wallet: SyncedWallet) -> Callable[[], None]:
    """Return what the wallet service calls after each round. It tidies up once for each newly stopped funding."""

    def stopped() -> set[bytes]:
        return {p.id for p in wallet.ledger.state().driven if p.is_funding and p.stop is not None}

    handled = stopped()

    def tidy() -> None:
        if new := stopped() - handled:
            handled.update(new)
            tidy_up(client, wallet)

    return tidy
