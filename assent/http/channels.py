"""Reads the Lightning channels for the API, in a thread of its own, since a host can be slow to answer."""

from __future__ import annotations

from assent._client.channels.overview import fetch_channel_wallet, stored_channel_wallets
from assent.http.sharing import Shared
from assent.http.threads import WorkThread
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.tokens import TokenRecord
from cluster.protocol.requests.service.channel_results import ChannelWallet

__all__ = ["ChannelReader"]

_MOST_QUEUED = 16
_REUSE_S = 1.0
"""How long an answer is reused, which limits how often callers can make a host answer."""


class ChannelReader:
    """Lets all requests share each question to a host."""

    def __init__(self, datadir: DataDir, keys: ConnectionKeys) -> None:
        self.thread = WorkThread("http-channels", _MOST_QUEUED)
        self._datadir, self._keys = datadir, keys
        self._ids, self._answers = Shared[dict[str, bytes]](_REUSE_S), Shared[ChannelWallet](_REUSE_S)

    async def wallets(self, token: TokenRecord) -> tuple[ChannelWallet, ...]:
        """Return the channel wallets that a token may use. Raise PeerError if a host does not answer."""
        ids = await self._ids.get(
            None, lambda: self.thread.run(lambda: stored_channel_wallets(self._datadir))
        )
        names = [name for name, wallet_id in ids.items() if token.wallet_id in (b"", wallet_id)]
        return tuple([await self._wallet(name) for name in names])

    async def _wallet(self, name: str) -> ChannelWallet:
        return await self._answers.get(
            name, lambda: self.thread.run(lambda: fetch_channel_wallet(self._datadir, self._keys, name))
        )
