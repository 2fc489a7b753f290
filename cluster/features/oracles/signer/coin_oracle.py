"""A node as an oracle: it offers its key to the coordinators, and signs coin statements from its own backend."""

from __future__ import annotations

from collections.abc import Callable, Collection

from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import (
    CoinsAnswer,
    CoinsQuery,
    CoinStatement,
    OracleOffer,
    StatedCoin,
    Unspent,
)
from cluster.protocol.oracles.freshness import Lag, tip_fault
from cluster.protocol.oracles.statements import sign_statement
from cluster.signer.judge.chain_report import ChainReport, WalletOnChain
from cluster.signer.node.handlers import Handlers
from curve import SecretScalar
from taproot import OutPoint

OFFER_EVERY_MS = 5_000
"""How often the key is offered, so that a restarted coordinator soon knows it."""

COINS_PER_SECOND, _QUERY_COST = 8_000, 100
"""The work done for one asker in a second. A query costs as much as `_QUERY_COST` coins, besides its own."""


class CoinOracle(Part):
    """Answers `CoinsQuery` while the node's own view is fresh, and is silent otherwise.

    `trouble` returns why the backend has not just confirmed its last report, or "". `backends` has the tags of
    the node's chain backends.
    """

    kinds = frozenset({Kind.COINS_QUERY})

    def __init__(
        self,
        node: Handlers,
        secret: SecretScalar,
        trouble: Callable[[], str],
        backends: Collection[bytes] = (),
    ) -> None:
        self._node, self._secret, self._trouble = node, secret, trouble
        self.key, self.backends = secret.point().xonly(), tuple(backends)[:8]
        self._lag = Lag()
        self._offered_ms: dict[bytes, int] = {}
        self._work: dict[bytes, tuple[int, int]] = {}
        node.parts.add(self)

    def silence(self, now: Now) -> str:
        """Return why this oracle signs nothing now, or ""."""
        chain = self._node.chain
        if trouble := self._trouble():
            return trouble
        if chain.news is None or chain.fault:
            return chain.fault or "the chain backend has not reported yet"
        fault = tip_fault(self._node.roster.network, now.wall_ms, chain.news.tip_ms, chain.news.sixth_ms)
        fault = fault or self._lag.fault(now.monotonic_ms)
        return "" if fault is None else fault.text

    def tick(self, turn: Turn) -> None:
        """Compare the tip with the other nodes', and offer the key to the coordinators."""
        node, now_ms = self._node, turn.now.monotonic_ms
        if node.chain.news is not None:
            evil_nodes = 1 if len(node.roster.nodes) >= 3 else 0
            self._lag.see(node.chain.news.height, node.beats.tips(), evil_nodes, now_ms)
        for coordinator in node.routers:
            if now_ms - self._offered_ms.get(coordinator, now_ms - OFFER_EVERY_MS) >= OFFER_EVERY_MS:
                self._offered_ms[coordinator] = now_ms
                turn.send(Kind.ORACLE_OFFER, coordinator, OracleOffer(self.key))

    def receive(self, message: Message, turn: Turn) -> None:
        """Answer a query with a signed statement, if this oracle can vouch for one."""
        query, news, wallet_id = message.body, self._node.chain.news, message.header.wallet_id
        assert isinstance(query, CoinsQuery)
        if self.key not in query.keys or news is None or wallet_id not in news.wallets:
            return
        if self.silence(turn.now) or not self._may_ask(query, turn.now):
            return
        statement = _statement(self._node.roster.network, news, wallet_id, query)
        signature = sign_statement(self._secret, statement, turn.random())
        answer = CoinsAnswer(query.asker, self.key, statement, signature, self.backends)
        turn.reply(message, Kind.COINS_ANSWER, answer)

    def _may_ask(self, query: CoinsQuery, now: Now) -> bool:
        if self._node.roster.role_of(query.asker) != "node":
            return False
        second, work = self._work.get(query.asker, (0, 0))
        work = (work if second == now.monotonic_ms // 1000 else 0) + _QUERY_COST + len(query.coins)
        self._work[query.asker] = now.monotonic_ms // 1000, work
        return work <= COINS_PER_SECOND


def _statement(network: str, news: ChainReport, wallet_id: bytes, query: CoinsQuery) -> CoinStatement:
    wallet = news.wallets[wallet_id]
    points, spent = (OutPoint(*coin) for coin in query.coins), wallet.spent or ()
    coins = tuple(
        StatedCoin(point.txid, point.vout, _unspent(wallet, point), point in spent) for point in points
    )
    return CoinStatement(
        network,
        wallet_id,
        query.challenge,
        news.height,
        news.tip_hash[::-1],
        news.tip_ms // 1000,
        news.sixth_ms // 1000,
        wallet.balance_sats,
        coins,
    )


def _unspent(wallet: WalletOnChain, point: OutPoint) -> Unspent | None:
    block, output = wallet.coins.get(point), wallet.outputs.get(point)
    if block is None or output is None or block.height is None or block.at_ms is None:
        return None
    script, amount_sats = output
    return Unspent(amount_sats, script, block.height, block.at_ms // 1000)
