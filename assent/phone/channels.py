"""What the wallet service tells other devices, and the dashboard, about Lightning channels."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import convert
from msgspec.structs import asdict

from assent._client.channels.overview import fetch_channel_wallet, stored_channel_wallets
from assent._client.channels.results import Channel, ChannelPhase, ChannelWallet
from assent.phone.reports import short
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.requests.channel_payloads import (
    MAX_CHANNEL_WALLETS,
    MAX_CHANNELS_SHOWN,
    ChannelMemberShown,
    ChannelShown,
    ChannelsShown,
    ChannelWalletShown,
)

__all__ = ["channels_shown", "unanswered", "wallet_shown"]

_ENDED = (ChannelPhase.CLOSED, ChannelPhase.FAILED)


def channels_shown(datadir: DataDir, keys: ConnectionKeys) -> ChannelsShown:
    """Ask the host of each channel wallet. One that fails does not hide the others."""
    names = list(stored_channel_wallets(datadir))[:MAX_CHANNEL_WALLETS]
    return ChannelsShown(tuple(_fetched(datadir, keys, name) for name in names))


def unanswered(names: Iterable[str], code: str) -> ChannelsShown:
    """Return the answer for channel wallets whose hosts cannot be asked, for the reason `code`."""
    return ChannelsShown(tuple(ChannelWalletShown(name, code) for name in names)[:MAX_CHANNEL_WALLETS])


def wallet_shown(wallet: ChannelWallet) -> ChannelWalletShown:
    """Convert a wallet. Certified channels are kept first, so that no host can crowd them out with invented ones."""
    kept = sorted(wallet.channels, key=lambda channel: (not channel.is_certified, channel.phase in _ENDED))
    ordered = sorted(kept[:MAX_CHANNELS_SHOWN], key=lambda channel: channel.phase in _ENDED)
    return ChannelWalletShown(
        wallet.wallet,
        threshold=wallet.threshold,
        must_stay_on=wallet.must_stay_on,
        height=wallet.height,
        members=tuple(ChannelMemberShown(m.name, m.is_awake, short(m.trouble)) for m in wallet.members),
        channels=tuple(map(_channel_shown, ordered)),
        left_out=len(kept) - len(ordered),
    )


def _fetched(datadir: DataDir, keys: ConnectionKeys, name: str) -> ChannelWalletShown:
    try:
        return wallet_shown(fetch_channel_wallet(datadir, keys, name))
    except ClusterError as error:
        return ChannelWalletShown(name, error.code)


def _channel_shown(channel: Channel) -> ChannelShown:
    ending = None if channel.ending is None else channel.ending.value
    texts = {"address": short(channel.address), "trouble": short(channel.trouble)}
    fields = asdict(channel) | texts | {"phase": channel.phase.value, "ending": ending}
    return convert([fields[name] for name in ChannelShown.__match_args__], ChannelShown)
