"""Shows the members that the coins of loop outs came back, until each has signed a receipt.

The coin stays reserved until then, because a member that has not seen it unspent keeps the debt.
"""

from __future__ import annotations

import math
import time
from contextlib import suppress

from msgspec.structs import replace

from assent._client.channels.loop_out.driver import store_awaited, store_change
from assent._client.channels.loop_out.rules import claim_tx
from assent._client.channels.news_line import NewsLine
from assent._client.channels.payments.proofs import trouble_of
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import open_loops
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.payments import News
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.loop_returns import ShowReturn, takers
from cluster.protocol.records.client.loop_outs import LoopOutRecord
from taproot import CHANGE, WalletPath

__all__ = ["Prover"]

_SOON_S, _LATER_S, _SOON_FOR_MS = 10.0, 60.0, 600_000


class Prover:
    """Never waits for the network. The next `step` is needed at the monotonic time `due_at`."""

    def __init__(self, ledger: Ledger, line: NewsLine) -> None:
        self._ledger, self._line = ledger, line
        self._calls: dict[HostCall, tuple[LoopOutRecord, ShowReturn]] = {}
        self._takers: dict[ShowReturn, set[bytes]] = {}
        self.due_at = math.inf

    def step(self) -> None:
        """Read the answers, and show the proofs again if that is due."""
        for call in list(self._calls):
            with suppress(ClusterError):
                if (news := self._line.answer(call)) is not None:
                    self._take(*self._calls.pop(call), news)
        if time.monotonic() < self.due_at < math.inf:
            return
        for call in self._calls:
            call.end()
        self._calls, self.due_at = {}, math.inf
        for loop in open_loops(self._ledger.book):
            if (claim := loop.returned) is not None:
                script = self._ledger.book.wallet.script(WalletPath(CHANGE, loop.address_index))
                raw = claim_tx(claim.coin, claim.sats, script).to_bytes()
                proof = ShowReturn(loop.offer.payment_hash, loop.lockup, raw)
                self._calls[self._line.send(proof)] = loop, proof
                is_new = self._ledger.now_ms() - loop.returned_ms < _SOON_FOR_MS
                self.due_at = min(self.due_at, time.monotonic() + (_SOON_S if is_new else _LATER_S))

    def _take(self, loop: LoopOutRecord, proof: ShowReturn, news: News) -> None:
        group, taken = group_of(self._line.wallet), self._takers.setdefault(proof, set())
        taken.update(group.members[index] for index in takers(group, proof, news.returned))
        if missing := len(set(group.members) - taken):
            why = trouble_of(news.unreturned or news.refused) or "no answer"
            store_awaited(
                self._ledger, loop, f"the proof has yet to reach {missing} of {group.n} members: {why}"
            )
        else:
            store_change(self._ledger, loop, replace(loop, lockup=b"", ended_ms=self._ledger.now_ms()))
            del self._takers[proof]
