"""Brings a wallet's proven coins up to the block that enough oracles attest.

Each step is a generator that yields a query and is resumed with its answer, or yields None to let other work run.
The header store holds whatever chain the coordinator last showed. Only `ProvenCoins` says which blocks are believed,
so headers alone displace nothing, whatever their work.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Sequence
from itertools import islice, takewhile

from chain.blocks import transactions
from chain.headers import Headers, work_of
from chain.source import ChainFault, ChainTx
from cluster.features.oracles.signer.claims import Claims
from cluster.features.oracles.signer.proven_coins import MAX_UNDONE, ProvenCoins
from cluster.protocol.messages.blocks import (
    MAX_ADDRESSES,
    MAX_HEADERS,
    MAX_PIECES,
    MAX_PROOFS,
    MAX_TAGGED_COINS,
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
from cluster.protocol.oracles.addresses import Addresses
from cluster.protocol.oracles.attestations import hash256
from cluster.protocol.oracles.proofs import AttestedBlock, check_proof, coin_tag
from taproot import PublicWallet

type Steps[T] = Generator[ChainQuery | range | None, ChainAnswer | None, T]
"""Work that yields queries for a coordinator. A range asks the oracles to attest these heights, and gets None."""

_BIRTH_SLACK_S = 2 * 86_400
"""As with a backend of its own, the node starts this long before the wallet's creation, in case a clock was wrong."""

_ADDRESS_STEP = 100
"""The searched addresses grow by this many, so that not every new coin makes the node ask for its block again."""


class Unattested(ChainFault):
    """Too few oracles attest a block."""

    def __init__(self, height: int) -> None:
        super().__init__(f"too few oracles attest block {height} of the coordinator's chain")


class TooDeep(ChainFault):
    """The oracles attest a chain that forks further back than can be undone."""


class BlockSync:
    """The steps for one wallet. Each raises ChainFault if an answer is missing or refused, which changes nothing."""

    def __init__(self, headers: Headers, claims: Claims, wallet: PublicWallet) -> None:
        self._headers, self._claims, self._gap = headers, claims, wallet.gap_limit
        self._addresses = Addresses(wallet)

    def addresses_for(self, used: Sequence[int]) -> tuple[int, int]:
        """Return how many addresses to search on each branch, if those below the indexes `used` are in use."""
        receive, change = (
            min(MAX_ADDRESSES, -(-(count + self._gap) // _ADDRESS_STEP) * _ADDRESS_STEP) for count in used
        )
        return receive, change

    def birth(self, made_s: int) -> int:
        """Return the height from which a wallet that was made at this time may have coins."""
        return max(1, self._headers.height_at(made_s - _BIRTH_SLACK_S))

    def hash_at(self, height: int) -> bytes:
        """Return the hash, in internal byte order, of a block of the chain that was last shown."""
        return self._headers.hash_at(height)[::-1]

    def is_attested(self, height: int) -> bool:
        """Return True if enough oracles have attested the block at this height of the chain that was last shown."""
        return self._attested(height) is not None

    def fetch_headers(self, goal: int, now_s: int) -> Steps[None]:
        """Store the coordinator's headers up to height `goal`, once their work and difficulty are checked."""
        if self.is_attested(goal) and not self._claims.have_left(self.hash_at, goal):
            return
        headers, locator = self._headers, self._headers.locator(0)
        while True:
            located = tuple((headers.height_of(known) or 0, known[::-1]) for known in locator)
            batch = (yield from _ask(HeadersQuery(located), HeadersAnswer)).headers
            if not batch:
                return
            # Headers that do not follow the locator could repeat for ever.
            parent = next((height for height, known in located if known == batch[0][4:36]), None)
            if parent is None:
                raise ChainFault("received other headers than were requested")
            if parent >= goal:
                return
            headers.adopt(batch[: goal - parent], now_s)
            if len(batch) < MAX_HEADERS or parent + len(batch) >= goal:
                return
            locator = [headers.hash_at(parent + len(batch))]

    def first_attested(self, heights: Iterable[int]) -> Steps[int | None]:
        """Return the first of these heights whose block enough oracles attest, or None."""
        for height in heights:
            if (yield from self._fetch_attestations(range(height, height + 1))):
                return height
        return None

    def reorganise(self, proven: ProvenCoins, goal: int) -> Steps[None]:
        """Undo the blocks that are not in the shown chain, if enough oracles attest it and it has more work."""
        kept = [height for height in proven.blocks if height <= self._headers.height]
        shared = [at for at in kept if self.hash_at(at) == proven.blocks[at].attested.block_hash]
        if len(shared) == len(kept):
            return
        fork, top = max(shared, default=min(kept) - 1), min(goal, self._headers.height)
        heights = range(max(fork + 1, top - MAX_PROOFS + 1), top + 1)
        if heights and not self.is_attested(top):
            yield heights
        last = next(filter(self.is_attested, reversed(heights)), None)
        if last is None:
            raise Unattested(fork + 1)
        undone = [block.header for height, block in proven.blocks.items() if height > fork]
        if not _has_more_work(map(self._headers.header_at, range(fork + 1, last + 1)), work_of(undone)):
            raise ChainFault(f"the oracles attest a fork at block {fork + 1} that does not have more work")
        if len(undone) > MAX_UNDONE or not (shared or fork < proven.start):
            raise TooDeep(f"the chain was reorganised by more than {MAX_UNDONE} blocks")
        proven.undo_above(fork)
        self._claims.forget_times_of(self.hash_at(fork))

    def advance(self, proven: ProvenCoins, goal: int) -> Steps[None]:
        """Check and apply the next blocks up to `goal`, as many as one answer proves."""
        heights = range(proven.height + 1, min(goal, proven.height + MAX_PROOFS) + 1)
        if heights[0] > self._headers.height:
            raise ChainFault(f"it does not have block {heights[0]} yet")
        blocks = yield from self._attested_blocks(heights)
        yield from self._derive(proven.addresses)
        tags = b"".join(map(coin_tag, islice(proven.coins, MAX_TAGGED_COINS)))
        query = ProofsQuery(heights[0], len(blocks), proven.addresses, tags)
        proofs: Sequence[BlockProof | None] = (yield from _ask(query, ProofsAnswer)).proofs or [None]
        for block, proof in zip(blocks, proofs, strict=False):
            found: Sequence[ChainTx] | None = None if proof is None else self._check(proven, block, proof)
            if found is None:
                found = yield from _whole_block(proven.height + 1, block.block_hash)
            # The block may also pay addresses that its own coins bring within the gap limit, so ask for it again.
            if self._search_further(proven, found):
                return
            self._apply(proven, block, found)
            yield None

    def filters(self, heights: range) -> Steps[list[bytes]]:
        """Return the attested filters of the first of these blocks. If there is none, the first must come whole."""
        blocks = yield from self._attested_blocks(heights)
        proofs = (yield from _ask(ProofsQuery(heights[0], len(blocks), (0, 0), b""), ProofsAnswer)).proofs
        for height, block, proof in zip(heights, blocks, proofs, strict=False):
            if hash256(proof.spend_filter) != block.filter_hash:
                raise ChainFault(f"the filter of block {height} is not the one that the oracles attest")
        return [proof.spend_filter for proof in proofs[: len(blocks)]]

    def whole_block(self, height: int) -> Steps[Sequence[ChainTx]]:
        """Return the transactions, with their witnesses, of a block of the chain that was last shown."""
        return _whole_block(height, self.hash_at(height))

    def _attested_blocks(self, heights: range) -> Steps[list[AttestedBlock]]:
        if not (yield from self._fetch_attestations(heights)):
            raise Unattested(heights[0])
        return [block for block in takewhile(bool, map(self._attested, heights)) if block is not None]

    def _attested(self, height: int) -> AttestedBlock | None:
        return self._claims.attested(height, self.hash_at(height))

    def _fetch_attestations(self, heights: range) -> Steps[bool]:
        """Return True once the first of these blocks is attested. A busy oracle drops queries, so ask twice."""
        for _ in range(2):
            if not self.is_attested(heights[0]):
                yield heights
        return self.is_attested(heights[0])

    def _derive(self, counts: Sequence[int]) -> Steps[None]:
        for _ in self._addresses.derive(counts):
            yield None

    def _check(self, proven: ProvenCoins, block: AttestedBlock, proof: BlockProof) -> list[ChainTx] | None:
        try:
            return check_proof(proof, block, proven.coins, self._addresses.paths)
        except ValueError as error:
            raise ChainFault(f"the proof of block {proven.height + 1} was refused: {error}") from None

    def _search_further(self, proven: ProvenCoins, found: Iterable[ChainTx]) -> bool:
        used, before = [0, 0], proven.addresses
        for path in (self._addresses.paths.get(script) for tx in found for script, _ in tx.pays):
            if path is not None:
                used[path.branch] = max(used[path.branch], path.index + 1)
        receive, change = map(max, before, self.addresses_for(used))
        proven.addresses = receive, change
        return proven.addresses != before

    def _apply(self, proven: ProvenCoins, block: AttestedBlock, found: Iterable[ChainTx]) -> None:
        height, headers = proven.height + 1, self._headers
        sixth_s = headers.time_at(max(headers.first, height - 5))
        proven.add(headers.header_at(height), block, sixth_s, found, self._addresses.paths)


def _ask[T](query: ChainQuery, expected: type[T]) -> Steps[T]:
    answer = yield query
    if isinstance(answer, expected):
        return answer
    if isinstance(answer, ChainUnavailable):
        raise ChainFault(f"it says: {answer.reason}")
    raise ChainFault("it did not answer a query for blocks")


def _whole_block(height: int, block_hash: bytes) -> Steps[Sequence[ChainTx]]:
    pieces = []
    for number in range(MAX_PIECES):
        pieces.append((yield from _ask(BlockQuery(height, number), BlockPiece)).data)
        if len(pieces[-1]) < PIECE_BYTES:
            break
    try:
        return transactions(b"".join(pieces), block_hash[::-1])
    except ValueError as error:
        raise ChainFault(f"block {height} was refused: {error}") from None


def _has_more_work(headers: Iterable[bytes], work: int) -> bool:
    for header in headers:
        work -= work_of([header])
        if work < 0:
            return True
    return False
