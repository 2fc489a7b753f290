"""Starts loop outs for tokens, within what the owner has set in service.yaml."""

from __future__ import annotations

from typing import TYPE_CHECKING

from assent._client.channels.loop_out.results import LoopOut, loop_out_of
from assent._client.payment_state.loop_outs import loop_of, open_loops
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.order import Order
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.http.bodies import LoopOutRequest
from cluster.errors import ConfigError, Refused, UsageError
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.records.client.tokens import TokenRecord

if TYPE_CHECKING:
    from assent._client.settings.loop_out_config import LoopOutConfig

__all__ = ["loop_out_with_id", "start_for_token"]

_MOST_OPEN = 4
"""Each open loop out keeps an unused address, and members look only a few addresses ahead."""


def start_for_token(
    config: LoopOutConfig | None,
    token: TokenRecord,
    given: LoopOutRequest,
    client: ClientSession,
    wallet: SyncedWallet,
) -> tuple[LoopOut, bool]:
    """Return the loop out of a request's key, and True if it is new."""
    order = Order(PaymentKind.INVOICE, key=given.key, origin=Origin.TOKEN, device=token.name)
    # A repeat gets its answer even if the owner has since changed the provider.
    if earlier := loop_of(wallet.book, wallet.ledger.index.with_key(given.key) or b""):
        provider = earlier.offer.provider
    elif config is None:
        raise ConfigError(
            "the owner must set `provider` under `loop_out` in service.yaml", code="no-provider"
        )
    elif len(open_loops(wallet.book)) >= _MOST_OPEN:
        raise Refused(
            f"{_MOST_OPEN} loop outs are open; try again when one has ended", code="too-many-queued"
        )
    else:
        provider = config.provider
        if wallet.source is not None:
            wallet.sync()  # this finds out if the backend has closed the idle connection
    from assent._client.channels.loop_out.starting import LoopWish, start_loop_out  # it loads channel code

    limits = filter(None, (given.max_cost_sats, config.max_cost_sats if config else None))
    wish = LoopWish(given.sats, provider, given.channel or "", max_cost_sats=min(limits, default=None))
    return start_loop_out(PaymentCommand(wallet, lambda: client), wish, order, token)


def loop_out_with_id(wallet: SyncedWallet, payment_id: bytes) -> LoopOut:
    """Return the loop out with this whole id. Raise UsageError if there is none."""
    if (loop := loop_of(wallet.book, payment_id)) is None:
        raise UsageError("this wallet has no loop out with this id", code="unknown-loop-out")
    return loop_out_of(wallet.ledger, loop)
