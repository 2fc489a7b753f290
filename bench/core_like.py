"""The tests' peer that answers as Bitcoin Core does, over blocks that are cheap to make. It checks no signature."""

from __future__ import annotations

import time
from collections.abc import Sequence
from types import SimpleNamespace

from btclib.block.block_header import BlockHeader
from btclib.p2p import GetData, InventoryType
from worlds.core_peer import CorePeer
from worlds.paper_peer import a_chain, a_filter

from bench.blocks import Blocks, Transaction, transaction
from chain.headed import double_sha256

_COINS_IN_A_BLOCK = 500


class FundingPeer(CorePeer):
    """A Core-like peer that mines coins for a wallet."""

    def __init__(self) -> None:
        super().__init__(a_chain([]))
        self._chain = Blocks(int(time.time()) - 3_600)
        self._mine([])

    def give(self, scripts: Sequence[bytes]) -> None:
        """Pay each script a coin of a different amount, and mine until they are final."""
        outputs = [(script, 2_000_000 + 37 * number) for number, script in enumerate(scripts)]
        for first in range(0, len(outputs), _COINS_IN_A_BLOCK):
            self._mine([transaction([(self._chain.tip, 0)], outputs[first : first + _COINS_IN_A_BLOCK])])
        for _ in range(6):
            self._mine([])

    def _mine(self, txs: Sequence[Transaction]) -> None:
        self._chain.mine(txs)
        scripts = {script for tx in txs for script, _ in tx.outputs}
        self.filters.append(a_filter(self._chain.tip[::-1], list(scripts)))
        self.heads.append(double_sha256(double_sha256(self.filters[-1]) + self.heads[-1][::-1])[::-1])
        self.blocks.append(SimpleNamespace(header=BlockHeader.parse(self._chain.raw[-1][:80])))

    def _manner(self, state: dict[str, bool], command: str, payload: bytes) -> list[tuple[str, bytes]]:
        items = GetData.parse(payload).items if command == "getdata" else ()
        if items and items[0].type_code == InventoryType.MSG_WITNESS_BLOCK:
            return [("block", self._chain.raw[self._at(item.hash) - 1]) for item in items]
        return super()._manner(state, command, payload)
