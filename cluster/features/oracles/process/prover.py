"""Answers nodes' queries for headers, block proofs and blocks from a chain backend."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from chain.blocks import raw_block
from chain.source import ChainFault, ChainTx, Source
from chain.spend_filters import spend_filter
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.process.settings.config import read_config
from cluster.protocol.messages.blocks import (
    COIN_TAG_BYTES,
    MAX_HEADERS,
    MAX_PROOFS_BYTES,
    MAX_PROVEN_TXS,
    PIECE_BYTES,
    BlockPiece,
    BlockProof,
    BlockQuery,
    ChainAnswer,
    ChainQuery,
    ChainUnavailable,
    HeadersAnswer,
    HeadersQuery,
    ProofsAnswer,
    ProofsQuery,
)
from cluster.protocol.messages.codec import encode
from cluster.protocol.oracles.addresses import Addresses
from cluster.protocol.oracles.attestations import hash256
from cluster.protocol.oracles.proofs import make_proof
from cluster.protocol.wallets.wallet import Wallet

_CACHED_BLOCKS = 4

ANSWER_S = 3.0
"""After this long, a query is answered with the proofs made so far."""


@dataclass(frozen=True, slots=True)
class _Block:
    header: bytes
    transactions: Sequence[ChainTx]
    spend_filter: bytes


def connect_for_proofs(datadir: DataDir) -> Source:
    """Connect to a coordinator's own chain backends, or else to those that the client on its device would use.

    The node on that device is not consulted, because the coordinator's sandbox hides its directory.
    """
    own = config = read_config(datadir)
    device = DataDir(datadir.root.parent, datadir.network)
    if not own.chain and device.beside("coordinator").path == datadir.path:
        for neighbour in (device.beside("client"), device):
            if exists(neighbour.config_file):
                with suppress(ClusterError):
                    config = read_config(neighbour)
                    break
    return connect_backends(datadir.headers_file, own.network, config.chain, own.socks or config.socks)


class Prover:
    """Connects at the first query, and again after a failure. Every call may block, and one thread must make all."""

    def __init__(self, connect: Callable[[], Source]) -> None:
        self._connect = connect
        self._source: Source | None = None
        self._height = -1
        self._cache: dict[bytes, _Block] = {}
        self._addresses: dict[bytes, Addresses] = {}

    def answer(self, query: ChainQuery, wallet: Wallet) -> ChainAnswer:
        """Return the answer to a node's query about `wallet`, or the reason why there is none."""
        return self._with_source(lambda source: self._answer(source, query, wallet))

    def _answer(self, source: Source, query: ChainQuery, wallet: Wallet) -> ChainAnswer:
        if isinstance(query, HeadersQuery):
            return self._headers(source, query)
        first = query.height if isinstance(query, BlockQuery) else query.first
        if not max(source.first, source.stored_from) <= first <= self._height:
            return ChainUnavailable(f"its chain backend does not have block {first}")
        if isinstance(query, ProofsQuery):
            return self._proofs(source, query, wallet)
        block, start = next(self._blocks(source, first, first)), query.piece * PIECE_BYTES
        return BlockPiece(raw_block(block.header, block.transactions)[start : start + PIECE_BYTES])

    def _with_source[T](self, read: Callable[[Source], T]) -> T | ChainUnavailable:
        try:
            source = self._source = self._source or self._connect()
            self._height = source.follow().height
            return read(source)
        except (ChainFault, ClusterError) as fault:
            self.close()
            return ChainUnavailable(str(ChainFault(str(fault)))[:200])  # escapes what cannot be encoded

    def close(self) -> None:
        """Disconnect from the backend."""
        if self._source is not None:
            self._source.close()
        self._source, self._height = None, -1

    def _headers(self, source: Source, query: HeadersQuery) -> ChainAnswer:
        for height, block_hash in query.locator:
            if source.block_at(height) == block_hash[::-1]:
                heights = range(height + 1, min(self._height, height + MAX_HEADERS) + 1)
                return HeadersAnswer(tuple(map(source.header_at, heights)))
        return ChainUnavailable("its chain backend follows another chain")

    def _proofs(self, source: Source, query: ProofsQuery, wallet: Wallet) -> ProofsAnswer:
        if (
            wallet.wallet_id not in self._addresses
        ):  # a copy, so that no address cache is shared between threads
            self._addresses[wallet.wallet_id] = Addresses(replace(wallet.public))
        addresses = self._addresses[wallet.wallet_id]
        for _ in addresses.derive(query.addresses):
            pass
        tags = {query.coins[at : at + COIN_TAG_BYTES] for at in range(0, len(query.coins), COIN_TAG_BYTES)}
        proofs, size, end_s = list[BlockProof](), 0, time.monotonic() + ANSWER_S
        for block in self._blocks(source, query.first, min(self._height, query.first + query.count - 1)):
            proof = make_proof(block.header, block.spend_filter, block.transactions, tags, addresses.paths)
            if proof is None or len(proof.transactions) > MAX_PROVEN_TXS:
                break
            if (size := size + len(encode(proof))) > MAX_PROOFS_BYTES:
                break
            proofs.append(proof)
            if time.monotonic() > end_s:
                break
        return ProofsAnswer(tuple(proofs))

    def _blocks(self, source: Source, first: int, last: int) -> Iterator[_Block]:
        while first <= last and (cached := self._cache.get(source.header_at(first))) is not None:
            yield cached
            first += 1
        blocks = source.whole_blocks(first, last) if first <= last else ()
        if blocks is None:
            raise ChainFault(
                "its chain backend serves no whole blocks; name a Bitcoin node under `chain:` in its config.yaml"
            )
        for height, transactions in blocks:
            header = source.header_at(height)
            spent = (point for tx in transactions for point in tx.spends)
            block = self._cache[header] = _Block(header, transactions, spend_filter(hash256(header), spent))
            if len(self._cache) > _CACHED_BLOCKS:
                del self._cache[next(iter(self._cache))]
            yield block
