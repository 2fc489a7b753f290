"""Finds the per-commitment point of our own mined commitment, after all records are lost.

The point is in the channel's book. A note names no book and the host sees no chain, so it shows the members the points
of all its books, lowest numbers first. A member keeps the one that fits the mined outputs, and then claims as usual.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.orders import MAX_ALIKE
from cluster.features.channels.protocol.signing_orders import AskClaimNonces, Nonces
from lightning.book import BookHeader
from lightning.values import Refusal
from lightning.views import ChannelView, Claim, ClaimKind

AGAIN_MS = 3_600_000
"""After how long a request repeats a search that has failed."""

_NO_BOOK = Refusal(Trouble.NO_BOOK, "none of the host's books fits that commitment")


class PointSearch:
    """The search for one wallet. `lost` returns the ids of the channels that no log will ever place."""

    def __init__(self, wallet: WalletParts, lost: Callable[[], Iterable[bytes]]) -> None:
        self._wallet, self._lost = wallet, lost
        self._tried: dict[bytes, dict[bytes, int]] = {}
        """By channel and book, the number of points that the members have been shown."""
        self._shown_ms = 0
        self.worker = Worker(self._choose)

    def repeat(self) -> None:
        """Forget searches that ended long ago. The fitting point may have reached no honest member that still runs."""
        if not self.worker.is_busy and self._wallet.context.now_ms - self._shown_ms >= AGAIN_MS:
            self._tried.clear()

    def trouble(self, view: ChannelView | None) -> Refusal | None:
        """Return why the coins of a mined commitment are not found, or None unless the search has failed."""
        if view is None or not view.is_unplaced:
            return None
        return self.worker.trouble if self._untried(view.channel) else _NO_BOOK

    def _untried(self, channel_id: bytes) -> list[tuple[int, BookHeader]]:
        books, tried = self._wallet.context.books, self._tried.get(channel_id, {})
        starts = ((tried.get(it.id, 0), it) for it in (books.headers(self._wallet.group) if books else ()))
        return [(start, header) for start, header in starts if not start >> header.bits]

    def _choose(self) -> Action | None:
        due: list[tuple[int, BookHeader, ChannelView]] = []
        for view in filter(None, map(self._wallet.members.view, self._lost())):
            if view.is_unplaced:
                due += [(start, header, view) for start, header in self._untried(view.channel)]
            else:  # members do not store the point, so the search begins again if they restart
                self._tried.pop(view.channel, None)
        return partial(self._show, *min(due, key=lambda each: each[0])) if due else None

    def _show(self, start: int, header: BookHeader, view: ChannelView) -> Job[None]:
        wallet, book = self._wallet, self._wallet.book(header.id)
        assert view.closing_txid is not None  # the view is unplaced
        # A member notes a fitting point before it refuses the fee of 0, so it makes no nonce.
        claim = partial(Claim, view.channel, ClaimKind.DELAYED, view.closing_txid, 0)
        signers, end = tuple(range(wallet.group.t)), min(start + MAX_ALIKE, 1 << header.bits)
        orders = [AskClaimNonces(claim(point=book.point(number)), signers) for number in range(start, end)]
        for answers in (yield from wallet.rounds.ask_each(orders, Nonces, need=wallet.group.n)):
            if len(judged := answers.refused.keys() - answers.waiting) <= wallet.group.f:
                raise wallet.members.too_few(wallet.group.f + 1, judged)
        self._tried.setdefault(view.channel, {})[header.id] = end
        self._shown_ms = wallet.context.now_ms
