"""Reads from service.yaml which amounts this client's public routes ask for."""

from __future__ import annotations

from assent._client.settings.service_config import read_service_config
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.receivable import Sale
from cluster.io.storage.datadir import DataDir

__all__ = ["configured_sales"]


def configured_sales(datadir: DataDir, wallet: str) -> tuple[Sale, ...]:
    """Return the prices and addresses that are paid into the channel wallet with this name."""
    try:
        public = read_service_config(datadir).public
    except ClusterError:  # `assent doctor` reports that by itself
        return ()
    if public is None or public.wallet not in ("", wallet):
        return ()
    prices = (Sale(price.route, 1000 * price.sats, 1000 * price.sats) for price in public.paywall)
    addresses = (Sale(each.route, 1000 * each.min_sats, 1000 * each.max_sats) for each in public.addresses)
    return *prices, *addresses
