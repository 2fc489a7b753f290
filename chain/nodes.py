"""A chain backend that uses P2P nodes and compact block filters (BIP 157), so that no node learns an address.

Two nodes are used where possible. They must agree on every filter header, or one of them could hide a payment.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from statistics import median

from btclib.p2p import (
    BlockFilterType,
    CFHeaders,
    CFilter,
    GetCFHeaders,
    GetCFilters,
    GetData,
    GetHeaders,
    Inventory,
    InventoryType,
)
from btclib.p2p import Headers as HeadersMessage
from btclib.p2p.limits import PROTOCOL_VERSION

from chain.blocks import transactions
from chain.broadcast import broadcast
from chain.connection import Address, PeerConnection, believed
from chain.connector import DIRECT, Connector
from chain.discovery import PublicPeers
from chain.filter_cache import FilterCache
from chain.filters import matches
from chain.headed import HEADS_AT_ONCE, Headed, twice
from chain.peers import Peers
from chain.source import SILENT, ChainFault, Disagreement, Reporter, Seen, Step, Tip
from taproot import Network

_FILTERS_AT_ONCE = 250
_BLOCKS_AT_ONCE = 4

_BLOCK_WAIT_S = 120.0
_FILTERS_WAIT_S = 300.0
"""The timeout for one batch of filters, so that a deliberately slow peer is replaced."""

_PRUNED_DEPTH = 288
"""A pruned node serves this many of its newest blocks (BIP 159); Bitcoin Core disconnects when asked for others."""

_NORMAL_LAG, _MAX_LAG = 1, 6
"""Limits in blocks. A peer beyond `_NORMAL_LAG` is replaced if possible, and one beyond `_MAX_LAG` always."""

_FEE_SAMPLE_BLOCKS = 3
"""The fee rate is taken from this many of the newest blocks."""

_TRUSTED_FILTER_RATE, _TRUSTED_FILTER_FACTOR = 10.0, 3
"""A `feefilter` is only a claim. It raises the rate up to 10 sat/vB, or to three times what the blocks paid."""


class _PeerDropped(Exception):
    """A peer failed and was dropped; the step begins again with the others."""


def subsidy_sats(network: Network, height: int) -> int:
    """Return the block subsidy at a height."""
    return (50 * 100_000_000) >> (height // (150 if network is Network.REGTEST else 210_000))


class Nodes(Headed):
    """A `chain.source.Source` backed by Bitcoin nodes over P2P."""

    def __init__(
        self,
        file: Path,
        network: Network,
        places: Sequence[Address] | PublicPeers,
        connector: Connector = DIRECT,
        reporter: Reporter = SILENT,
    ) -> None:
        """Connect to two nodes, or to one if only one is configured. Raise ChainFault if too few respond."""
        super().__init__(file, network, reporter)
        self._network, self._connector = network, connector
        self._peers, self._filters = Peers(network, places, connector, reporter), FilterCache()
        self._tips: dict[PeerConnection, int] = {}
        try:
            self._peers.required()
        except BaseException:
            self.close()
            raise

    @property
    def where(self) -> str:
        """The connected peers."""
        return " and ".join(line.where for line in self._peers.lines)

    def warnings(self) -> Sequence[str]:
        """Return a warning for each peer that is pruned or does not accept transactions."""
        lines = self._peers.lines
        pruned = [
            f"{line.where} is pruned: it serves only its newest {_PRUNED_DEPTH} blocks"
            for line in lines
            if line.is_pruned
        ]
        return [*pruned, *(line.takes_no_transactions for line in lines if line.takes_no_transactions)]

    def hash_at(self, height: int) -> bytes:
        """Return a hash of the block at this height and of its filter header; empty where none is known."""
        block_hash = self._heads.hash_at(height)
        return block_hash and twice(block_hash + (self._heads.filter_head(height) or b""))

    # Headers.

    def follow(self) -> Tip:
        """Sync headers and filter headers; return the newest block whose filter header the peers agreed on."""
        self._peers.new_round()
        while True:
            with suppress(_PeerDropped):
                lines = self._peers.required()
                self._sync_filter_heads(lines, self._common_height(lines))
                self._peers.agreed()
                # Not the common height: a peer that lags must not take back blocks that were agreed on before.
                tip = self._heads.filtered_tip
                self._filters.expire(tip.hash)
                return tip

    @contextmanager
    def _dropping_on_fault(self, line: PeerConnection) -> Iterator[None]:
        try:
            yield
        except ChainFault as fault:
            self._peers.drop(line, fault)
            raise _PeerDropped from None

    def _common_height(self, lines: Sequence[PeerConnection]) -> int:
        """Return the newest height of the best chain that all these peers have, and drop one that lags."""
        newest = dict[PeerConnection, bytes]()
        for line in lines:
            with self._dropping_on_fault(line):
                newest[line] = self._sync_headers(line)
        for line in lines:
            with self._dropping_on_fault(line):
                if (
                    self._heads.height_of(newest[line]) != self._heads.height
                ):  # a block may have come meanwhile
                    newest[line] = self._sync_headers(line)
                self._check_lag(line, self._heads.height_of(newest[line]))
        self._tips = {line: self._heads.height_of(newest[line]) or 0 for line in lines}
        return min(self._tips.values())

    def _check_lag(self, line: PeerConnection, height: int | None) -> None:
        if height is None or self._heads.height - height > _MAX_LAG:
            raise ChainFault(
                f"{line.where}: it is more than {_MAX_LAG} blocks behind block {self._heads.height}, "
                f"or follows another chain{self._new_chain_hint}"
            )
        lag = self._heads.height - height
        if lag > _NORMAL_LAG and self._peers.add() is not None:
            raise ChainFault(f"{line.where}: it is {lag} blocks behind")

    def _sync_headers(self, line: PeerConnection) -> bytes:
        """Store a peer's new headers; return the hash of its newest block on the best chain, empty if unknown.

        A peer answers with nothing if its tip is in the locator. So the locator starts below our tip, and once more
        further down: then the answer ends at the peer's tip.
        """
        for depth in (1, _MAX_LAG + 1):
            locator = self._heads.locator(depth)
            if newest := self._fetch_headers(line, locator):
                return newest
        return locator[0] if len(locator) == 1 else b""  # a chain that is shorter than the probe

    def _fetch_headers(self, line: PeerConnection, locator: list[bytes]) -> bytes:
        newest, height, start = b"", -1, locator
        while batch := line.ask(
            GetHeaders(PROTOCOL_VERSION, locator), "headers", HeadersMessage.parse
        ).headers:
            with believed(line.where):
                is_best = self._heads.connect(batch, int(time.time()))
            if not is_best:  # a fork with no more work than ours: the peer shares what comes before it
                shared = [header.hash for header in batch if self._heads.height_of(header.hash) is not None]
                return bytes(shared[-1] if shared else batch[0].previous_block_hash)
            newest, before = batch[-1].hash, height
            height = self._heads.height_of(newest) or 0
            if len(batch) < HEADS_AT_ONCE:
                break
            if height <= before:
                raise ChainFault(f"{line.where}: it sends the same headers again")
            self._reporter.progress(Step.HEADERS, height, max(height, line.claimed_height))
            locator = [newest, *start]  # Bitcoin Core disconnects for more than 101 hashes
        return newest

    def _sync_filter_heads(self, lines: Sequence[PeerConnection], tip: int) -> None:
        """Store a filter header for each block. The newest known one is compared again: its source may have lied."""
        first, restarted = self._heads.without_filter(), False
        first = max(self.first, tip if first is None else min(tip, first - 1))
        while first <= tip:
            last = min(first + HEADS_AT_ONCE - 1, tip)
            stop_hash = self._heads.hash_at(last)
            heads, *others = (self._filter_heads(line, first, last, stop_hash) for line in lines)
            if any(other != heads for other in others):
                self._peers.disagreed()
                raise Disagreement(
                    f"{self.where} do not agree about the blocks from {first} on; configure other nodes"
                )
            if self._heads.fits(first, heads[:2]):
                self._heads.keep_filter_heads(first - 1, heads, stop_hash)
                self._reporter.progress(Step.FILTER_HEADERS, last, tip)
                first = last + 1
            elif restarted:
                raise ChainFault(f"{self.where}: the filter headers do not connect to the earlier ones")
            else:
                self._heads.forget_filter_heads()
                first, restarted = self.first, True

    def _filter_heads(self, line: PeerConnection, first: int, last: int, stop_hash: bytes) -> Sequence[bytes]:
        """Fetch the filter headers of these heights, preceded by the one before them."""
        with self._dropping_on_fault(line):
            reply = line.ask(
                GetCFHeaders(BlockFilterType.BASIC, first, stop_hash), "cfheaders", CFHeaders.parse
            )
            heads = reply.filter_headers
            if len(heads) != last - first + 1 or reply.stop_hash != stop_hash:
                raise ChainFault(f"{line.where}: not the filter headers asked for")
            return reply.previous_filter_header, *heads

    # Blocks.

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """Yield the blocks of these heights whose filter matches one of the scripts, in order."""
        for start in range(first, last + 1, _FILTERS_AT_ONCE):
            heights = range(start, min(start + _FILTERS_AT_ONCE, last + 1))
            filters = self._filters.get(heights, self.hash_at, self._fetch_filters)
            with believed(self.where):
                matching = [
                    height
                    for height, data in zip(heights, filters, strict=True)
                    if matches(self._heads.hash_at(height), data, scripts)
                ]
            for at in range(0, len(matching), _BLOCKS_AT_ONCE):
                batch = matching[at : at + _BLOCKS_AT_ONCE]
                yield from self._fetch_blocks(batch)
                self._reporter.progress(Step.BLOCKS, batch[-1], self._heads.height)
            self._reporter.progress(Step.BLOCKS, heights[-1], self._heads.height)

    def _fetch_filters(self, heights: range) -> list[bytes]:
        return self._peers.first_answer(
            partial(self._filters_from, heights), lambda line: self._is_behind(line, heights[-1])
        )

    def _filters_from(self, heights: range, line: PeerConnection) -> list[bytes]:
        line.send(GetCFilters(BlockFilterType.BASIC, heights[0], self._heads.hash_at(heights[-1])))
        end, filters = time.monotonic() + _FILTERS_WAIT_S, []
        for height in heights:
            message = line.receive("cfilter", wait_s=min(line.wait_s, end - time.monotonic()))
            with believed(line.where):
                reply = CFilter.parse(message.payload)
            before = self._heads.filter_head(height - 1) if height else bytes(32)
            head = twice(twice(reply.filter_bytes) + (before or b"")[::-1])[::-1]
            if reply.block_hash != self._heads.hash_at(height) or head != self._heads.filter_head(height):
                raise ChainFault(f"{line.where}: not the filter of block {height}")
            filters.append(reply.filter_bytes)
        return filters

    def _fetch_blocks(self, heights: Sequence[int]) -> list[tuple[int, Sequence[Seen]]]:
        def lacks(line: PeerConnection) -> str:
            if line.is_pruned and self._heads.height - heights[0] >= _PRUNED_DEPTH:
                return (
                    f"{line.where} is pruned and no longer serves block {heights[0]}; name an unpruned node"
                )
            return self._is_behind(line, heights[-1])

        return self._peers.first_answer(partial(self._blocks_from, heights), lacks)

    def _blocks_from(self, heights: Sequence[int], line: PeerConnection) -> list[tuple[int, Sequence[Seen]]]:
        hashes = [self._heads.hash_at(height) for height in heights]
        line.send(GetData([Inventory(InventoryType.MSG_WITNESS_BLOCK, block_hash) for block_hash in hashes]))
        blocks: list[tuple[int, Sequence[Seen]]] = []
        for height, block_hash in zip(heights, hashes, strict=True):
            message = line.receive("block", "notfound", wait_s=_BLOCK_WAIT_S)
            if message.command == "notfound":
                raise ChainFault(f"{line.where}: it no longer has block {height} (a pruned node?)")
            with believed(line.where):
                blocks.append((height, transactions(message.payload, block_hash)))
        return blocks

    def _is_behind(self, line: PeerConnection, height: int) -> str:
        return (
            f"{line.where} does not have block {height} yet" if self._tips.get(line, height) < height else ""
        )

    # Fees and broadcast.

    def rate(self) -> float:
        """Return the median of the newest blocks' average fee rates (sat/vB), raised to the peers' `feefilter`."""
        tip = min(self._tips.values(), default=self._heads.height)
        heights, rates = range(max(self.first, tip - _FEE_SAMPLE_BLOCKS + 1), tip + 1), []
        for height, (coinbase, *others) in self._fetch_blocks(heights) if heights else ():
            if others:
                fees = sum(sats for _, sats in coinbase.pays) - subsidy_sats(self._network, height)
                rates.append(max(0, fees) / sum(tx.vsize for tx in others))
        paid = median(rates) if rates else 0.0
        trusted = max(_TRUSTED_FILTER_RATE, _TRUSTED_FILTER_FACTOR * paid)
        return max(paid, min(self.least_rate_kvb() / 1000, trusted))

    def least_rate_kvb(self) -> int:
        """Return the lowest `feefilter` of the peers that take transactions: one peer is enough to relay."""
        return min(
            (line.fee_filter_kvb for line in self._peers.lines if not line.takes_no_transactions), default=0
        )

    def send(self, raw: bytes) -> None:
        """Broadcast a transaction; see `chain.broadcast`."""

        def connect(address: Address) -> PeerConnection:
            return PeerConnection(*address, self._network, relay=True, connector=self._connector)

        broadcast(raw, self._peers.addresses(), connect, self._reporter)

    def close(self) -> None:
        """Close the connections and the file."""
        self._peers.close()
        super().close()
