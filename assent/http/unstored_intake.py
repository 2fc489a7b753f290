"""Makes unstored invoices for the public listener, one batch at a time, over the channel worker's connection."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from itertools import islice

from assent._client.channels.invoices.unstored import UnstoredWish, sign_unstored
from assent._client.channels.offer_replies import OfferDesk
from assent.http.threads import busy, in_own_thread, settle
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.wallets.wallet import Wallet
from taproot.spend import Invoice

__all__ = ["UnstoredIntake"]

_MOST_WAITING, _MOST_AT_ONCE = 512, 64
_ANSWER_S = 10.0


class UnstoredIntake:
    """Serves one wallet on one event loop."""

    def __init__(self, desk: OfferDesk, keys: ConnectionKeys, wallet: Wallet) -> None:
        self.wallet_id = wallet.wallet_id
        ask = partial(desk.ask, timeout_s=_ANSWER_S)
        self._desk = desk
        self._sign = partial(sign_unstored, ask, keys, wallet)
        self._waiting: dict[asyncio.Future[Invoice], UnstoredWish] = {}
        self._task: asyncio.Task[None] | None = None

    def room_msat(self) -> int | None:
        """Return the largest payment that could lately be received, or None if unknown. This asks nobody."""
        return self._desk.room_msat

    async def submit(self, wish: UnstoredWish) -> Invoice:
        """Return a new invoice. Raise ClusterError if too many wait, or the host gives none that could be paid."""
        if len(self._waiting) >= _MOST_WAITING:
            raise busy()
        future = asyncio.Future[Invoice]()
        self._waiting[future] = wish
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._work())
        return await future

    async def _work(self) -> None:
        while wishes := list(islice(self._waiting.values(), _MOST_AT_ONCE)):
            try:
                results: Sequence[object] = await in_own_thread(partial(self._sign, wishes))
            except Exception as error:  # those behind would wait as long for the same
                results = [error] * len(self._waiting)
            for future, result in zip(list(self._waiting), results, strict=False):
                del self._waiting[future]
                settle(future, result)
