"""Checks that an app can be connected to a channel wallet."""

from __future__ import annotations

from dataclasses import replace

from assent._client.channels.host_link import channel_wallet
from assent._client.client_device import reject_viewer
from assent._client.datadir.records import wallets_of_client
from assent._client.settings.service_config import read_service_config
from assent._client.tokens.connections import AppLimits
from assent._client.tokens.tokens import TokenOrder, check_token_order
from cluster.errors import ConfigError, UsageError
from cluster.process.party import Party
from cluster.protocol.records.client.tokens import Scope
from taproot.spend import MAX_MONEY_SATS

__all__ = ["check_app"]


def check_app(party: Party, order: TokenOrder, limits: AppLimits) -> tuple[TokenOrder, str]:
    """Return the order with its channel wallet, and the relay's URL. Raise if this connection could not work."""
    reject_viewer(party, "connect an app")
    if Scope.METRICS in order.scopes or order.max_unpaid is not None:
        raise UsageError("a connection gets no metrics or addresses; use a plain token", code="invalid-scope")
    if Scope.PAY not in order.scopes and limits != AppLimits():
        raise UsageError("a daily sum or a fee cap needs the scope pay; add that scope", code="invalid-scope")
    least_cap_sats = 5 if limits.max_fee_sats is None else min(5, limits.max_fee_sats)
    bounds = ("fee cap", limits.max_fee_sats, 0), ("daily sum", limits.daily_sats, 1 + least_cap_sats)
    for name, sats, least in bounds:
        if sats is not None and not least <= sats <= MAX_MONEY_SATS:
            raise UsageError(
                f"the {name} must be from {least} sat to 21 million BTC", code="invalid-token-limit"
            )
    order = replace(order, wallet=channel_wallet(wallets_of_client(party), order.wallet or "").charter.name)
    if (public := read_service_config(party.datadir).public) is None:
        raise ConfigError(
            "apps connect to the public listener, which is off; run `assent service configure --public URL`",
            code="no-public-listener",
        )
    check_token_order(party, order)
    return order, public.relay_url
