"""Runs a coordinator's `Prover` in a thread, which starts at the first query of a node."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from queue import SimpleQueue
from threading import Condition, Thread
from typing import TYPE_CHECKING

from cluster.coordinator.coordinator import Coordinator
from cluster.features.oracles.coordinator import answer_chain_query, router_of
from cluster.io.storage.datadir import DataDir
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.messages.blocks import ChainAnswer, ChainQuery, ChainUnavailable
from cluster.protocol.messages.codec import Message
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from cluster.features.oracles.process.prover import Prover


class ProverThread:
    """Queues one query for each node and wallet: a newer one replaces it. `wake` is called after each answer."""

    def __init__(self, coordinator: Coordinator, datadir: DataDir, wake: Callable[[], None]) -> None:
        self._coordinator, self._datadir, self._wake = coordinator, datadir, wake
        self._queued: dict[tuple[bytes, bytes], tuple[Message, Wallet]] = {}
        self._answered = SimpleQueue[tuple[Message, ChainAnswer]]()
        self._changed, self._is_closed = Condition(), False
        self._thread = Thread(target=self._run, name="prover", daemon=True)
        router_of(coordinator).prove = self._queue

    def deliver(self, do: Callable[[Callable[[Now, bytes], Step]], object]) -> None:
        """Have the coordinator send the answers that are ready. `do` is `Driver.do`."""
        while not self._answered.empty():
            do(partial(self._coordinator.visited, partial(answer_chain_query, *self._answered.get())))

    def close(self) -> None:
        """Make the thread end after the query that it is answering."""
        with self._changed:
            self._is_closed = True
            self._changed.notify()

    def _queue(self, query: Message) -> ChainAnswer | None:
        wallet = self._coordinator.keygen.wallets.get(query.header.wallet_id)
        if wallet is None:
            return ChainUnavailable("it does not know this wallet")
        with self._changed:
            self._queued[query.header.sender, wallet.wallet_id] = query, wallet
            self._changed.notify()
        if self._thread.ident is None:
            self._thread.start()
        return None

    def _next(self) -> tuple[Message, Wallet] | None:
        with self._changed:
            self._changed.wait_for(lambda: self._queued or self._is_closed)
            return None if self._is_closed else self._queued.pop(next(iter(self._queued)))

    def _run(self) -> None:
        prover: Prover | None = None
        while (queued := self._next()) is not None:
            query, wallet = queued
            assert isinstance(query.body, ChainQuery)
            try:
                prover = prover or self._new_prover()
                answer = prover.answer(query.body, wallet)
            except Exception as error:  # if the thread died, no node would learn why
                answer = ChainUnavailable(
                    f"unexpected error while reading the chain ({type(error).__name__})"
                )
                if prover is not None:
                    prover.close()
            self._answered.put((query, answer))
            self._wake()
        if prover is not None:
            prover.close()

    def _new_prover(self) -> Prover:
        from cluster.features.oracles.process.prover import Prover, connect_for_proofs

        return Prover(partial(connect_for_proofs, self._datadir))
