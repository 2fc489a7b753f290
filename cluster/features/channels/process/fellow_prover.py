"""Answers fellow members' queries for headers, proofs, blocks and branches from the node's own chain backend."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from queue import SimpleQueue
from threading import Condition, Thread

from chain.blocks import without_witness
from chain.branches import branches
from chain.source import MerkleProof, Source
from cluster.features.channels.protocol.members.chain import BranchesAnswer
from cluster.features.channels.signer.chain.shared_chain import Branches
from cluster.features.oracles.process.prover import ANSWER_S, Prover
from cluster.protocol.messages.blocks import (
    MAX_PROOFS_BYTES,
    ChainAnswer,
    ChainQuery,
    ChainUnavailable,
    ProvenTx,
)
from cluster.protocol.wallets.wallet import Wallet

_QUEUED_EACH = 4
"""The most waiting queries of one fellow. A further one replaces the oldest."""

_KEPT_BYTES = 8 * 1024 * 1024

_BRANCH_BYTES = 520


@dataclass(frozen=True, slots=True)
class Asked:
    """A fellow's query about a wallet."""

    fellow: bytes
    session_id: bytes
    wallet: Wallet
    query: ChainQuery | Branches


class FellowProver(Prover):
    """A prover that also makes the branches of single transactions, and keeps them, since each costs a block."""

    def __init__(self, connect: Callable[[], Source]) -> None:
        super().__init__(connect)
        self._branches: dict[tuple[bytes, bytes], ProvenTx | None] = {}

    def answer_fellow(self, asked: Asked) -> ChainAnswer | BranchesAnswer:
        """Return the answer to a query, or the reason why there is none."""
        if not isinstance(query := asked.query, Branches):
            return self.answer(query, asked.wallet)
        return self._with_source(lambda source: self._prove(source, query))

    def _prove(self, source: Source, wanted: Branches) -> BranchesAnswer:
        if sum(len(it.raw) + _BRANCH_BYTES for it in self._branches.values() if it) > _KEPT_BYTES:
            self._branches = {}
        proven, free_bytes, end_s = [], MAX_PROOFS_BYTES, time.monotonic() + ANSWER_S
        for txid, height in wanted.heights.items():
            if txid in wanted.known or not max(source.first, source.stored_from) <= height <= self._height:
                continue
            item = self._branch(source, height, txid)
            if item is not None and len(item.raw) + _BRANCH_BYTES <= free_bytes:
                free_bytes -= len(item.raw) + _BRANCH_BYTES
                proven.append((height, item))
            if time.monotonic() > end_s:
                break
        return BranchesAnswer(tuple(wanted.heights), tuple(proven), wanted.coins)

    def _branch(self, source: Source, height: int, txid: bytes) -> ProvenTx | None:
        key = source.header_at(height), txid
        if key not in self._branches:
            proof = source.merkle_proof(height, txid) or self._from_block(source, height, txid)
            self._branches[key] = None if proof is None else ProvenTx(*proof)
        return self._branches[key]

    def _from_block(self, source: Source, height: int, txid: bytes) -> MerkleProof | None:
        mined = next(self._blocks(source, height, height)).transactions
        txids = [tx.txid for tx in mined]
        if txid not in txids:
            return None
        index = txids.index(txid)
        return without_witness(mined[index]), index, branches(txids, [index])[0]


class FellowProverThread:
    """Starts at the first query. Fellows take turns, so that a hostile one cannot keep it from the others."""

    def __init__(self, connect: Callable[[], Source], on_answer: Callable[[], None] = lambda: None) -> None:
        self._prover, self._on_answer = FellowProver(connect), on_answer
        self._queued: dict[bytes, deque[Asked]] = {}
        self.answered = SimpleQueue[tuple[Asked, ChainAnswer | BranchesAnswer]]()
        self._changed, self._is_closed = Condition(), False
        self._thread = Thread(target=self._run, name="fellows", daemon=True)

    def ask(self, asked: Asked) -> None:
        """Queue a query."""
        with self._changed:
            self._queued.setdefault(asked.fellow, deque(maxlen=_QUEUED_EACH)).append(asked)
            self._changed.notify()
        if self._thread.ident is None:
            self._thread.start()

    def close(self) -> None:
        """Make the thread end after the query that it is answering."""
        with self._changed:
            self._is_closed = True
            self._changed.notify()

    def _next(self) -> Asked | None:
        with self._changed:
            self._changed.wait_for(lambda: self._queued or self._is_closed)
            if self._is_closed:
                return None
            queue = self._queued.pop(next(iter(self._queued)))
            asked = queue.popleft()
            if queue:
                self._queued[asked.fellow] = queue
            return asked

    def _run(self) -> None:
        while (asked := self._next()) is not None:
            try:
                answer = self._prover.answer_fellow(asked)
            except Exception as error:  # if the thread died, no fellow would learn why
                answer = ChainUnavailable(
                    f"unexpected error while reading the chain ({type(error).__name__})"
                )
                self._prover.close()
            self.answered.put((asked, answer))
            self._on_answer()
        self._prover.close()
