"""The chain by compact block filters (BIP 157) from any Bitcoin nodes: none is told of an address.

Two nodes are asked where two can be had: they must agree on every filter, or one of them hides a payment.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median

from btclib.p2p import (
    BlockFilterType,
    BlockPayload,
    CFHeaders,
    CFilter,
    GetCFHeaders,
    GetCFilters,
    GetData,
    GetHeaders,
    Inventory,
    InventoryType,
    Reject,
    TxPayload,
)
from btclib.p2p import Headers as HeadersSaid
from btclib.p2p.limits import PROTOCOL_VERSION
from btclib.tx import Tx

from chain.filters import matches
from chain.headed import HEADS_AT_ONCE, Headed, twice
from chain.line import Line, believed
from chain.source import ChainFault, Disagreement, NotTaken, Seen, Tip
from taproot import Network

_FILTERS_AT_ONCE = 1_000
_BLOCKS_AT_ONCE = 8
_BLOCK_WAIT_S = 120.0
_ANSWER_WAIT_S = 10.0
_FILTERS_WAIT_S = 600.0
"""For all that are asked for at once: a node that is slow on purpose is left."""

_RATED = 3
"""So many of the newest blocks say what transactions pay."""


class Nodes(Headed):
    """See `chain.source.Source`."""

    def __init__(self, file: Path, network: Network, places: Sequence[tuple[str, int]]) -> None:
        """Dial until two answer; ChainFault when fewer do, but for one that is named alone."""
        self._network = network
        self._lines: list[Line] = []
        troubles = []
        for host, port in places:
            try:
                line = Line(host, port, network)
            except ChainFault as fault:
                troubles.append(str(fault))
                continue
            if line.has_filters:
                self._lines.append(line)
            else:
                troubles.append(
                    f"{line.where}: serves no block filters (Bitcoin Core: blockfilterindex=1, peerblockfilters=1)"
                )
                line.close()
            if len(self._lines) == 2:
                break
        if len(self._lines) < min(2, len(places)) or not places:
            self._hang_up()
            raise ChainFault("; ".join(troubles[:3]) or "no Bitcoin node is named")
        super().__init__(file, network)

    @property
    def where(self) -> str:
        """Who answers."""
        return " and ".join(line.where for line in self._lines)

    def hash_at(self, height: int) -> bytes:
        """A hash of the block at this height and of its filter header; empty where none is known."""
        found = self._heads.hash_at(height)
        return found and twice(found + (self._heads.filter_head(height) or b""))

    def follow(self) -> Tip:
        """Ask each for headers until none has new ones; the chain with the most work counts."""
        for line in self._lines:
            before = None
            while (locator := self._heads.locator()) != before:
                before = locator
                batch = line.ask(GetHeaders(PROTOCOL_VERSION, locator), "headers", HeadersSaid.parse).headers
                if batch:
                    with believed(line.where):
                        self._heads.connect(batch, int(time.time()))
        tip = (
            self._heads.tip
        )  # not later: another command may bring a header whose filter header is not there yet
        self._follow_filters(tip.height)
        return tip

    def _follow_filters(self, tip: int) -> None:
        """Know a filter header for each block, and compare the newest known one: who was asked then may have lied."""
        first, anew = self._heads.without_filter(), False
        first = max(self.first, tip if first is None else min(tip, first - 1))
        while first <= tip:
            last = min(first + HEADS_AT_ONCE - 1, tip)
            said = [self._filter_heads(line, first, last) for line in self._lines]
            if any(one != said[0] for one in said):
                raise Disagreement(
                    f"{self.where} do not agree about the blocks from {first} on: name other nodes"
                )
            if self._heads.fits(first, said[0][:2]):
                self._heads.keep_filter_heads(first, said[0][1:])
                first = last + 1
            elif anew:
                raise ChainFault(f"{self.where}: filter headers that do not follow")
            else:
                self._heads.forget_filter_heads()
                first, anew = self.first, True

    def _filter_heads(self, line: Line, first: int, last: int) -> Sequence[bytes]:
        """Those of these heights, after the one before them."""
        question = GetCFHeaders(BlockFilterType.BASIC, first, self._heads.hash_at(last))
        said = line.ask(question, "cfheaders", CFHeaders.parse)
        if len(said.filter_headers) != last - first + 1:
            raise ChainFault(f"{line.where}: not the filter headers asked for")
        return said.previous_filter_header, *said.filter_headers

    # Blocks.

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """The blocks of these heights whose filter may hold one of the scripts, in order."""
        for start in range(first, last + 1, _FILTERS_AT_ONCE):
            stop = min(start + _FILTERS_AT_ONCE - 1, last)
            found = list(self._matching(scripts, start, stop))
            for at in range(0, len(found), _BLOCKS_AT_ONCE):
                yield from self._fetched(found[at : at + _BLOCKS_AT_ONCE])

    def _matching(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, bytes]]:
        line = self._lines[0]
        line.say(GetCFilters(BlockFilterType.BASIC, first, self._heads.hash_at(last)))
        end = time.monotonic() + _FILTERS_WAIT_S
        for height in range(first, last + 1):
            message = line.hear("cfilter", wait_s=min(_ANSWER_WAIT_S, end - time.monotonic()))
            with believed(line.where):
                said = CFilter.parse(message.payload)
                head, block_hash = self._heads.filter_head(height), self._heads.hash_at(height)
                before = self._heads.filter_head(height - 1) if height else bytes(32)
                # The very first one has no filter header before it here: the next one vouches for it.
                made = None if before is None else twice(twice(said.filter_bytes) + before[::-1])[::-1]
                if said.block_hash != block_hash or made not in {None, head}:
                    raise ChainFault(f"{line.where}: not the filter of block {height}")
                if matches(block_hash, said.filter_bytes, scripts):
                    yield height, block_hash

    def _fetched(self, wanted: Sequence[tuple[int, bytes]]) -> Iterator[tuple[int, Sequence[Seen]]]:
        line = self._lines[0]
        line.say(GetData([Inventory(InventoryType.MSG_WITNESS_BLOCK, found) for _, found in wanted]))
        for height, block_hash in wanted:
            message = line.hear("block", "notfound", wait_s=_BLOCK_WAIT_S)
            if message.command == "notfound":
                raise ChainFault(f"{line.where}: it no longer has block {height} (a pruned node?)")
            with believed(line.where):
                block = BlockPayload.parse(message.payload, check_validity=False).block
                if block.header.hash != block_hash:
                    raise ChainFault(f"{line.where}: not the block asked for")
                block.assert_valid_structure()
                seen = tuple(Seen.of(tx) for tx in block.transactions)
            yield height, seen

    def rate(self) -> float:
        """What transactions paid, from what their miners took (sat/vB).

        On average in one block, and of the newest blocks the middle one: somebody's slip of a fee sets no rate.
        """
        tip = self._heads.height
        heights = range(max(self.first, tip - _RATED + 1), tip + 1)
        rates = []
        for height, seen in self._fetched([(height, self._heads.hash_at(height)) for height in heights]):
            subsidy = (50 * 100_000_000) >> (height // (150 if self._network is Network.REGTEST else 210_000))
            minted, *rest = seen
            if rest:
                fees = sum(sats for _, sats in minted.pays) - subsidy
                rates.append(max(0, fees) / sum(one.vsize for one in rest))
        return median(rates) if rates else 0.0

    # Sending.

    def send(self, raw: bytes) -> None:
        """Give a transaction to each node; NotTaken when all say why not."""
        tx, faults = Tx.parse(raw), []
        for line in self._lines:
            try:
                self._give(line, tx)
            except ChainFault as fault:
                faults.append(fault)
        if len(faults) == len(self._lines):
            raise next((fault for fault in faults if not isinstance(fault, NotTaken)), faults[0])

    @staticmethod
    def _give(line: Line, tx: Tx) -> None:
        """Bitcoin Core refuses in silence; btcd says why, also of a transaction that it has already."""
        line.say(TxPayload(tx, True))
        line.say(GetData([Inventory(InventoryType.MSG_WITNESS_TX, tx.id)]))
        refused, end = None, time.monotonic() + _ANSWER_WAIT_S
        while True:
            message = line.hear("tx", "notfound", "reject", wait_s=end - time.monotonic())
            if message.command == "tx" or (message.command == "notfound" and refused is None):
                return
            if message.command == "notfound":
                raise NotTaken(f"the network refuses the transaction: {refused}")
            with believed(line.where):
                refused = Reject.parse(message.payload).reason

    def close(self) -> None:
        """Hang up."""
        self._hang_up()
        super().close()

    def _hang_up(self) -> None:
        for line in self._lines:
            line.close()
