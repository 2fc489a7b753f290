"""Keeps back the payments that only a jammed channel can carry, so that the others pass them.

They have no request, so they take no place at the host and no budget. Nothing here is stored or verified: a host that
lies can only delay payments, as it always can.
"""

from __future__ import annotations

import time
from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from itertools import zip_longest

from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.database.channel_index import ChannelIndex
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.payments import (
    MAX_BATCH,
    MAX_SCREENED,
    AskNeeds,
    AskQuote,
    News,
)

__all__ = ["Jams"]

_AGAIN_S, _ANSWER_S, _PAUSE_S = 1.0, 10.0, 0.1
"""How often some kept payments are asked about again, how long an answer may take, and the pause after a short one."""

_ALL = 2**62


class Jams:
    """Does nothing until the host reports a jammed channel."""

    def __init__(self, index: ChannelIndex, line: NewsLine) -> None:
        self._index, self._line = index, line
        self._jammed: set[bytes] = set()
        self._free: set[bytes] = set()
        """The payments that need none of the jammed channels."""
        self.needs: dict[bytes, bytes] = {}
        """By payment, the channel that it needs and that is or was jammed. The oldest answer comes first."""
        self._call: HostCall | None = None
        self._asked: list[bytes] = []
        self._ask_at = self._again_at = 0.0

    @property
    def is_asking(self) -> bool:
        """True while a question is repeated, which only `hear` ends."""
        return self._call is not None

    def waiting(self, token: bytes, most: int, most_kept: int) -> list[bytes]:
        """Return up to `most` payments of a token that may start, of which `most_kept` had been kept back."""
        if most <= 0 or not (self._jammed or self.needs):
            return self._index.waiting(token, most)
        free, lines = [], dict[bytes, list[bytes]]()
        for payment_id in self._index.waiting(token, _ALL):
            if payment_id in self.needs:
                lines.setdefault(self.needs[payment_id], []).append(payment_id)
            elif payment_id in self._free or not self._jammed:
                free.append(payment_id)
        kept = _in_turns((ids for key, ids in lines.items() if key not in self._jammed), most_kept)
        return _in_turns((free, kept), most)

    def hear(self, arrived: Sequence[News]) -> None:
        """Learn which channels are jammed, and read the answer to the last question."""
        if self._call is not None:
            with suppress(ClusterError):
                if (answer := self._line.answer(self._call)) is not None:
                    self._take(answer)
            if time.monotonic() >= self._ask_at + _ANSWER_S:
                self._end_call()
                self._note_jammed(())  # only a payment that is due finds out and shows that the host is gone
        for news in arrived:
            if news.payments:
                self._note_jammed(news.jammed)

    def ask(self, requested: Container[bytes]) -> None:
        """Ask the host about further payments. `requested` has the ids of those with an open request."""
        if not (self._jammed or self.needs) or self._call is not None or time.monotonic() < self._ask_at:
            return
        queues = [self._index.waiting(token, _ALL) for token in self._index.waiting_tokens()]
        waiting = set[bytes]().union(*queues)
        self._free &= waiting
        self.needs = {key: it for key, it in self.needs.items() if key in waiting or key in requested}
        groups = [self._unknown(queue) for queue in queues if self._jammed]
        if time.monotonic() >= self._again_at:  # they may have gained another route
            self._again_at = time.monotonic() + _AGAIN_S
            groups.append([key for key, it in self.needs.items() if key in waiting and it in self._jammed])
        orders = {key: it.order for key in _in_turns(groups, MAX_SCREENED) if (it := self._index.load(key))}
        if orders:
            quotes = (AskQuote(it.invoice, it.max_fee_msat, msat=it.amount_msat) for it in orders.values())
            asks = AskNeeds(tuple(quotes))
            self._call, self._asked, self._ask_at = self._line.send(asks), list(orders), time.monotonic()

    def _unknown(self, queue: Sequence[bytes]) -> list[bytes]:
        """Return payments to ask about from both ends, so that a new one need not wait for a long queue."""
        if len(self._free.intersection(queue)) >= MAX_BATCH:
            return []
        unknown = [key for key in queue if key not in self._free and key not in self.needs]
        return _in_turns((unknown, unknown[::-1]), min(len(unknown), MAX_SCREENED))

    def _take(self, answer: News) -> None:
        self._note_jammed(answer.jammed)
        kept: dict[bytes, list[bytes]] = {}
        for payment_id, channel_id in zip(self._asked, answer.needs, strict=False):
            before = self.needs.pop(payment_id, None)
            if not channel_id:
                self._free.add(payment_id)
                continue
            self.needs[payment_id] = channel_id
            if channel_id != before:
                kept.setdefault(channel_id, []).append(payment_id)
        for channel_id, ids in kept.items():
            text = f"it waits for channel {channel_id.hex()[:16]}, in which payments are stuck or fail"
            self._index.store_trouble(ids, text)
        self._ask_at = time.monotonic() + (_PAUSE_S if len(answer.needs) < len(self._asked) else 0)
        self._end_call()

    def _end_call(self) -> None:
        if self._call is not None:
            self._call.end()
        self._call = None

    def _note_jammed(self, jammed: Sequence[bytes]) -> None:
        if not self._jammed.issuperset(jammed):
            self._free.clear()
        self._jammed = set(jammed)


def _in_turns(queues: Iterable[Sequence[bytes]], most: int) -> list[bytes]:
    return [item for turn in zip_longest(*(queue[:most] for queue in queues)) for item in turn if item][:most]
