"""The Lightning channels that a phone or the dashboard last heard of. They are kept in memory only."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.phone.device.wallet.first_device import Facts, fields_of
from cluster.protocol.requests.service.channel_payloads import ChannelsShown, ChannelWalletShown

__all__ = ["KnownChannels"]


class KnownChannels:
    """The last figures of each channel wallet. While its host fails, they are kept beside the fault."""

    def __init__(self) -> None:
        self._wallets: dict[str, tuple[int, ChannelWalletShown]] = {}

    def note(self, shown: ChannelsShown, now_ms: int) -> None:
        """Take the wallet service's answer."""
        self._wallets = {wallet.wallet: self._newest(wallet, now_ms) for wallet in shown.wallets}

    def facts(self) -> Facts:
        """Return the wallets for the page. `at_ms` is 0 for one whose host has never answered."""
        return {
            "wallets": [{**fields_of(wallet), "at_ms": at_ms} for at_ms, wallet in self._wallets.values()]
        }

    def _newest(self, wallet: ChannelWalletShown, now_ms: int) -> tuple[int, ChannelWalletShown]:
        if wallet.fault is None:
            return now_ms, wallet
        at_ms, earlier = self._wallets.get(wallet.wallet, (0, wallet))
        return at_ms, replace(earlier, fault=wallet.fault)
