"""The Lightning channels that a phone or the dashboard last heard of. They are kept in memory only."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from msgspec.structs import replace

from cluster.errors import ClusterError
from cluster.features.phone.device.first_device import Facts, fields_of
from cluster.protocol.requests.channel_payloads import AbilitiesShown, ChannelsShown, ChannelWalletShown

__all__ = ["KnownChannels"]

_ASK_OLDER_MS = 300_000
"""How often a first device that cannot read `GetAbilities` is asked again. It refuses, and records no fault."""


class KnownChannels:
    """The last figures of each channel wallet. While its host fails, they are kept beside the fault."""

    def __init__(self) -> None:
        self._wallets: dict[str, tuple[int, ChannelWalletShown]] = {}
        self._abilities: dict[str, Facts] = {}
        self._ask_at_ms = 0
        self.gets_abilities = False
        """True while the first device answers `GetAbilities`, which makes `GetChannels` needless."""

    def note(self, shown: ChannelsShown, now_ms: int) -> None:
        """Take the wallet service's answer."""
        self._wallets = {wallet.wallet: self._newest(wallet, now_ms) for wallet in shown.wallets}
        self._abilities = {}

    def note_abilities(self, shown: AbilitiesShown, now_ms: int) -> None:
        """Take an answer that also says what the channels can do."""
        self.note(shown.listed, now_ms)
        self._abilities = {each.wallet: fields_of(each) for each in shown.wallets}
        self.gets_abilities = bool(self._wallets)

    def wants_abilities(self, now_ms: int) -> bool:
        """Return True if `GetAbilities` is worth sending."""
        return self.gets_abilities or (bool(self._wallets) and now_ms >= self._ask_at_ms)

    @contextmanager
    def asking(self, now_ms: int) -> Iterator[None]:
        """Suppress the error of a first device that has just listed the channels, and may be too old for more."""
        try:
            yield
        except ClusterError as error:
            if self.gets_abilities:
                self.gets_abilities = False
                raise
            if error.code in {"upgrade-needed", "invalid-field"}:  # the second is from an older node
                self._ask_at_ms = now_ms + _ASK_OLDER_MS

    def facts(self) -> Facts:
        """Return the wallets for the page. `at_ms` is 0 for one whose host has never answered."""
        return {
            "wallets": [
                {**fields_of(wallet), "at_ms": at_ms, "abilities": self._abilities.get(wallet.wallet)}
                for at_ms, wallet in self._wallets.values()
            ]
        }

    def _newest(self, wallet: ChannelWalletShown, now_ms: int) -> tuple[int, ChannelWalletShown]:
        if wallet.fault is None:
            return now_ms, wallet
        at_ms, earlier = self._wallets.get(wallet.wallet, (0, wallet))
        return at_ms, replace(earlier, fault=wallet.fault)
