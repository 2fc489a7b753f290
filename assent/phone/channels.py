"""What the wallet service tells other devices, and the dashboard, about Lightning channels."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from assent._client.books.channels import channel_funds
from assent._client.channels.overview import fetch_channel_wallet, stored_channel_wallets
from assent._client.syncing.state import named_wallet
from assent.events import ignore
from assent.phone.reports import short
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.requests.service.channel_payloads import (
    MAX_CHANNEL_WALLETS,
    ChannelsShown,
    ChannelWalletShown,
)
from cluster.protocol.requests.service.channel_results import ChannelPhase, ChannelWallet, ChannelWarning

__all__ = ["channels_shown", "unanswered"]

MAX_CHANNELS_SHOWN = 48
"""The most channels of one wallet in an answer. A wallet has at most 32 that have not ended."""

_MAX_WARNINGS = 3
_ENDED = (ChannelPhase.CLOSED, ChannelPhase.FAILED)


def channels_shown(datadir: DataDir, keys: ConnectionKeys) -> ChannelsShown:
    """Ask the host of each channel wallet. One that fails does not hide the others."""
    names = list(stored_channel_wallets(datadir))[:MAX_CHANNEL_WALLETS]
    return ChannelsShown(tuple(_fetch(datadir, keys, name) for name in names))


def unanswered(names: Iterable[str], code: str) -> ChannelsShown:
    """Return the answer for channel wallets whose hosts cannot be asked, for the reason `code`."""
    return ChannelsShown(tuple(ChannelWalletShown(name, code) for name in names)[:MAX_CHANNEL_WALLETS])


def _fetch(datadir: DataDir, keys: ConnectionKeys, name: str) -> ChannelWalletShown:
    try:
        wallet = fetch_channel_wallet(datadir, keys, name)
    except ClusterError as error:
        return ChannelWalletShown(name, error.code)
    listed = _fitting(wallet)
    left_out = len(wallet.channels) - len(listed.channels)
    with named_wallet(ignore, datadir, name) as (_, books):
        return ChannelWalletShown(name, None, listed, left_out, channel_funds(books.ledger))


def _fitting(wallet: ChannelWallet) -> ChannelWallet:
    """Cut a wallet to fit an answer. Certified channels come first, so that no invented ones crowd them out."""
    kept = sorted(wallet.channels, key=lambda channel: (not channel.is_certified, channel.phase in _ENDED))
    ordered = sorted(kept[:MAX_CHANNELS_SHOWN], key=lambda channel: channel.phase in _ENDED)
    channels = tuple(
        replace(
            channel, trouble=short(channel.trouble), warnings=_few(channel.warnings), htlcs=(), forwards=()
        )
        for channel in ordered
    )
    return replace(wallet, channels=channels, warnings=_few(wallet.warnings))


def _few(warnings: tuple[ChannelWarning, ...]) -> tuple[ChannelWarning, ...]:
    return tuple(replace(warning, message=short(warning.message)) for warning in warnings[:_MAX_WARNINGS])
