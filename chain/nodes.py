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
from chain.broadcast import PeerSender
from chain.connection import Address, PeerConnection, parsing_reply
from chain.connector import DIRECT, Connector
from chain.discovery import PublicPeers
from chain.filter_cache import FilterCache
from chain.filters import matches
from chain.headed import HEADERS_PER_BATCH, HeaderBackend, double_sha256
from chain.peers import Peers
from chain.source import SILENT, ChainFault, ChainTx, Disagreement, Reporter, Step, Tip
from taproot import Network

_FILTERS_AT_ONCE = 250
_BLOCKS_AT_ONCE = 4

_BLOCK_WAIT_S = 120.0
_FILTERS_WAIT_S = 300.0
"""The timeout for one batch of filters, so that a deliberately slow peer is replaced."""

_PRUNED_DEPTH = 288
"""A pruned node serves this many of its newest blocks (BIP 159); Bitcoin Core disconnects when asked for others."""

_NORMAL_LAG, _MAX_LAG = 1, 6
"""How many blocks a peer may be behind. Beyond `_NORMAL_LAG` it is replaced if possible, beyond `_MAX_LAG` always."""

_FEE_SAMPLE_BLOCKS = 3
"""The fee rate is taken from this many of the newest blocks."""

_TRUSTED_FILTER_RATE, _TRUSTED_FILTER_FACTOR = 10.0, 3
"""Caps on how far a peer's unverifiable `feefilter` may raise our fee rate: to 10 sat/vB, or to three times the
rate paid in recent blocks if that is more.
"""


class _PeerDropped(Exception):
    """A peer failed and was disconnected, so the sync must be retried with other peers."""


def subsidy_sats(network: Network, height: int) -> int:
    """Return the block subsidy at a height."""
    return (50 * 100_000_000) >> (height // (150 if network is Network.REGTEST else 210_000))


class Nodes(HeaderBackend):
    """A `chain.source.Source` backed by Bitcoin nodes over P2P."""

    checks_witnesses = True
    offers_at_once = 100
    scanner = "p2p"
    """The same for all peers, because `hash_at` changes if other peers have other filters."""

    def __init__(
        self,
        file: Path,
        network: Network,
        addresses: Sequence[Address] | PublicPeers,
        connector: Connector = DIRECT,
        reporter: Reporter = SILENT,
    ) -> None:
        """Connect to two nodes, or to one if only one is configured. Raise ChainFault if too few respond."""
        super().__init__(file, network, reporter)
        self._network = network
        self._peers, self._filters = Peers(network, addresses, connector, reporter), FilterCache()
        self._tips: dict[PeerConnection, int] = {}
        try:
            self._peers.required()
        except BaseException:
            self.close()
            raise

    @property
    def where(self) -> str:
        """The addresses of the connected peers, for display."""
        return " and ".join(peer.where for peer in self._peers.connections)

    def warnings(self) -> Sequence[str]:
        """Return a warning for each peer that is pruned or does not accept transactions."""
        connections = self._peers.connections
        pruned = [
            f"{peer.where} is pruned: it serves only its newest {_PRUNED_DEPTH} blocks"
            for peer in connections
            if peer.is_pruned
        ]
        return [*pruned, *(peer.takes_no_transactions for peer in connections if peer.takes_no_transactions)]

    def hash_at(self, height: int) -> bytes:
        """Return the digest that a wallet stores to mark block `height` as scanned, or b"" if the block is
        unknown.

        The digest covers the block hash and the filter header, so a corrected filter forces a rescan.
        """
        block_hash = self._header_store.hash_at(height)
        return block_hash and double_sha256(block_hash + (self._header_store.filter_header(height) or b""))

    # Headers.

    def follow(self) -> Tip:
        """Sync headers and filter headers; return the newest block whose filter header the peers agreed on."""
        self._peers.new_round()
        while True:
            with suppress(_PeerDropped):
                connections = self._peers.required()
                for peer in connections:
                    peer.has_announced = False
                self._sync_filter_headers(connections, self._common_height(connections))
                self._peers.agreed()
                # Not the common height: a peer that lags must not take back blocks that were agreed on before.
                tip = self._header_store.filtered_tip
                self._filters.expire(tip.hash)
                return tip

    def is_quiet(self) -> bool:
        """Return True if the peers of the last `follow` had the same tip, and have announced nothing since."""
        return len(set(self._tips.values())) == 1 and all(peer.is_quiet() for peer in self._tips)

    @contextmanager
    def _dropping_on_fault(self, peer: PeerConnection) -> Iterator[None]:
        try:
            yield
        except ChainFault as fault:
            self._peers.drop(peer, fault)
            raise _PeerDropped from None

    def _common_height(self, connections: Sequence[PeerConnection]) -> int:
        """Sync headers from each peer, and return the height of the newest block that all of them have.

        Raise _PeerDropped after disconnecting a peer that fails or is too far behind.
        """
        newest = dict[PeerConnection, bytes]()
        for peer in connections:
            with self._dropping_on_fault(peer):
                newest[peer] = self._sync_headers(peer)
        for peer in connections:
            with self._dropping_on_fault(peer):
                if (
                    self._header_store.height_of(newest[peer]) != self._header_store.height
                ):  # a block may have come meanwhile
                    newest[peer] = self._sync_headers(peer)
                self._check_lag(peer, self._header_store.height_of(newest[peer]))
        self._tips = {peer: self._header_store.height_of(newest[peer]) or 0 for peer in connections}
        return min(self._tips.values())

    def _check_lag(self, peer: PeerConnection, height: int | None) -> None:
        if height is None or self._header_store.height - height > _MAX_LAG:
            raise ChainFault(
                f"{peer.where}: it is more than {_MAX_LAG} blocks behind block {self._header_store.height}, "
                f"or follows another chain{self._new_chain_hint}"
            )
        lag = self._header_store.height - height
        if lag > _NORMAL_LAG and self._peers.add() is not None:
            raise ChainFault(f"{peer.where}: it is {lag} blocks behind")

    def _sync_headers(self, peer: PeerConnection) -> bytes:
        """Download a peer's new headers, and return the hash of the newest best-chain block that the peer has.

        Return b"" if that block cannot be determined. A peer with nothing new would send an empty reply, which
        does not reveal its tip. So we ask from one block below our own tip, and from further down if the reply
        is empty.
        """
        for depth in (1, _MAX_LAG + 1):
            locator = self._header_store.locator(depth)
            if newest := self._fetch_headers(peer, locator):
                return newest
        return locator[0] if len(locator) == 1 else b""  # a chain that is shorter than the probe

    def _fetch_headers(self, peer: PeerConnection, locator: list[bytes]) -> bytes:
        newest, height, start = b"", -1, locator
        while batch := peer.ask(
            GetHeaders(PROTOCOL_VERSION, locator), "headers", HeadersMessage.parse
        ).headers:
            with parsing_reply(peer.where):
                is_best = self._header_store.connect(batch, int(time.time()))
            if not is_best:  # a fork with no more work than ours: the peer shares what comes before it
                shared = [
                    header.hash for header in batch if self._header_store.height_of(header.hash) is not None
                ]
                return bytes(shared[-1] if shared else batch[0].previous_block_hash)
            newest, before = batch[-1].hash, height
            height = self._header_store.height_of(newest) or 0
            if len(batch) < HEADERS_PER_BATCH:
                break
            if height <= before:
                raise ChainFault(f"{peer.where}: it sends the same headers again")
            self._reporter.progress(Step.HEADERS, height, max(height, peer.claimed_height))
            locator = [newest, *start]  # Bitcoin Core disconnects for more than 101 hashes
        return newest

    def _sync_filter_headers(self, connections: Sequence[PeerConnection], tip: int) -> None:
        """Fetch and store the filter headers up to `tip`. Raise Disagreement if the peers send different ones.

        The newest stored filter header is fetched again too, in case the peers that supplied it lied.
        """
        first, restarted = self._header_store.first_without_filter(), False
        first = max(self.first, tip if first is None else min(tip, first - 1))
        while first <= tip:
            last = min(first + HEADERS_PER_BATCH - 1, tip)
            stop_hash = self._header_store.hash_at(last)
            heads, *others = (
                self._fetch_filter_headers(peer, first, last, stop_hash) for peer in connections
            )
            if any(other != heads for other in others):
                self._peers.disagreed()
                raise Disagreement(
                    f"{self.where} do not agree about the blocks from {first} on; configure other nodes"
                )
            if self._header_store.filter_headers_match(first, heads[:2]):
                self._header_store.store_filter_headers(first - 1, heads, stop_hash)
                self._reporter.progress(Step.FILTER_HEADERS, last, tip)
                first = last + 1
            elif restarted:
                raise ChainFault(f"{self.where}: the filter headers do not connect to the earlier ones")
            else:
                self._header_store.clear_filter_headers()
                first, restarted = self.first, True

    def _fetch_filter_headers(
        self, peer: PeerConnection, first: int, last: int, stop_hash: bytes
    ) -> Sequence[bytes]:
        """Fetch the filter headers from height `first - 1` to `last` from one peer."""
        with self._dropping_on_fault(peer):
            reply = peer.ask(
                GetCFHeaders(BlockFilterType.BASIC, first, stop_hash), "cfheaders", CFHeaders.parse
            )
            heads = reply.filter_headers
            if len(heads) != last - first + 1 or reply.stop_hash != stop_hash:
                raise ChainFault(f"{peer.where}: received other filter headers than were requested")
            return reply.previous_filter_header, *heads

    # Blocks.

    def blocks(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        """Yield the blocks of these heights whose filter matches one of the scripts, in order."""
        for start in range(first, last + 1, _FILTERS_AT_ONCE):
            heights = range(start, min(start + _FILTERS_AT_ONCE, last + 1))
            filters = self._filters.get(heights, self.hash_at, self._fetch_filters)
            with parsing_reply(self.where):
                matching = [
                    height
                    for height, data in zip(heights, filters, strict=True)
                    if matches(self._header_store.hash_at(height), data, scripts)
                ]
            for at in range(0, len(matching), _BLOCKS_AT_ONCE):
                batch = matching[at : at + _BLOCKS_AT_ONCE]
                yield from self._fetch_blocks(batch)
                self._reporter.progress(Step.BLOCKS, batch[-1], self._header_store.height)
            self._reporter.progress(Step.BLOCKS, heights[-1], self._header_store.height)

    def whole_blocks(self, first: int, last: int) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        """Yield every block of these heights, in order."""
        for start in range(first, last + 1, _BLOCKS_AT_ONCE):
            yield from self._fetch_blocks(range(start, min(start + _BLOCKS_AT_ONCE, last + 1)))

    def _fetch_filters(self, heights: range) -> list[bytes]:
        return self._peers.first_answer(
            partial(self._filters_from, heights), lambda peer: self._is_behind(peer, heights[-1])
        )

    def _filters_from(self, heights: range, peer: PeerConnection) -> list[bytes]:
        peer.send(GetCFilters(BlockFilterType.BASIC, heights[0], self._header_store.hash_at(heights[-1])))
        end, filters = time.monotonic() + _FILTERS_WAIT_S, []
        for height in heights:
            message = peer.receive("cfilter", wait_s=min(peer.wait_s, end - time.monotonic()))
            with parsing_reply(peer.where):
                reply = CFilter.parse(message.payload)
            before = self._header_store.filter_header(height - 1) if height else bytes(32)
            head = double_sha256(double_sha256(reply.filter_bytes) + (before or b"")[::-1])[::-1]
            if reply.block_hash != self._header_store.hash_at(
                height
            ) or head != self._header_store.filter_header(height):
                raise ChainFault(
                    f"{peer.where}: the filter of block {height} does not match its filter header"
                )
            filters.append(reply.filter_bytes)
        return filters

    def _fetch_blocks(self, heights: Sequence[int]) -> list[tuple[int, Sequence[ChainTx]]]:
        def lacks(peer: PeerConnection) -> str:
            if peer.is_pruned and self._header_store.height - heights[0] >= _PRUNED_DEPTH:
                return (
                    f"{peer.where} is pruned and no longer serves block {heights[0]}; name an unpruned node"
                )
            return self._is_behind(peer, heights[-1])

        return self._peers.first_answer(partial(self._blocks_from, heights), lacks)

    def _blocks_from(
        self, heights: Sequence[int], peer: PeerConnection
    ) -> list[tuple[int, Sequence[ChainTx]]]:
        hashes = [self._header_store.hash_at(height) for height in heights]
        peer.send(GetData([Inventory(InventoryType.MSG_WITNESS_BLOCK, block_hash) for block_hash in hashes]))
        blocks: list[tuple[int, Sequence[ChainTx]]] = []
        for height, block_hash in zip(heights, hashes, strict=True):
            message = peer.receive("block", "notfound", wait_s=_BLOCK_WAIT_S)
            if message.command == "notfound":
                raise ChainFault(f"{peer.where}: it no longer has block {height} (a pruned node?)")
            with parsing_reply(peer.where):
                blocks.append((height, transactions(message.payload, block_hash)))
        return blocks

    def _is_behind(self, peer: PeerConnection, height: int) -> str:
        return (
            f"{peer.where} does not have block {height} yet" if self._tips.get(peer, height) < height else ""
        )

    # Fees and broadcast.

    def rate(self) -> float:
        """Estimate the fee rate (sat/vB) as the median of the average rates paid in recent blocks.

        The estimate is raised to the peers' minimum relay rate, but only up to a cap, because peers could lie.
        """
        tip = min(self._tips.values(), default=self._header_store.height)
        heights, rates = range(max(self.first, tip - _FEE_SAMPLE_BLOCKS + 1), tip + 1), []
        for height, (coinbase, *others) in self._fetch_blocks(heights) if heights else ():
            if others:
                fees = sum(sats for _, sats in coinbase.pays) - subsidy_sats(self._network, height)
                rates.append(max(0, fees) / sum(tx.vsize for tx in others))
        paid = median(rates) if rates else 0.0
        trusted = max(_TRUSTED_FILTER_RATE, _TRUSTED_FILTER_FACTOR * paid)
        return max(paid, min(self.least_rate_kvb() / 1000, trusted))

    def least_rate_kvb(self) -> int:
        """Return the lowest fee rate (sat/kvB) that at least one connected peer relays, from BIP 133 `feefilter`."""
        return min(
            (peer.fee_filter_kvb for peer in self._peers.connections if not peer.takes_no_transactions),
            default=0,
        )

    def sender(self, *, is_urgent: bool) -> PeerSender:
        """Return what broadcasts to two peers. Unless `is_urgent`, public ones must encrypt."""
        return PeerSender(partial(self._peers.relays, is_urgent=is_urgent), self._reporter)

    def close(self) -> None:
        """Close the peer connections and the block header file."""
        self._peers.close()
        super().close()
