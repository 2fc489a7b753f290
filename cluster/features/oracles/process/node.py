"""Makes a running node an oracle (`oracle: true`): it signs coin statements, and attests blocks if it can get them."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from cluster.features.oracles.process.attest_thread import (
    NO_BLOCKS,
    AttestThread,
    backend_tags,
    serves_blocks,
)
from cluster.features.oracles.process.attester import CONFIRMED_MS, QUERY_COST, Attester, is_recent
from cluster.features.oracles.signer.coin_oracle import CoinOracle
from cluster.io.transport.bucket import Bucket
from cluster.io.walletdb.backends import connect_backends
from cluster.process.chain_watch import ChainWatch, watched_wallets
from cluster.process.driver import system_clock
from cluster.process.party import Party
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery

if TYPE_CHECKING:
    from cluster.signer.node.node import Node

_ASKER_PER_SECOND, _ASKER_AT_ONCE = 1_000, 2_000
"""One node's share of the attester's signatures."""

_SLACK_S = 2 * 86_400
"""How long before a wallet's creation the first block is, as for the first scan of that wallet."""


class NodeOracle:
    """Answers both kinds of query for a node until `stack` is closed. `report` gets lines for the log."""

    def __init__(
        self,
        party: Party,
        keys: Keys,
        node: Node,
        watch: ChainWatch,
        stack: ExitStack,
        report: Callable[[str], None],
    ) -> None:
        config, datadir, secret = party.config, party.datadir, keys.oracle_key()
        tags = backend_tags(config.chain, config.network)
        self._node, self._watch = node, watch
        self._coins = CoinOracle(node, secret, self._trouble, tags)
        self._attester = Attester(datadir.oracle_file, config.network, secret, config.oracle_from, tags)
        self._askers: dict[bytes, Bucket] = {}
        if not serves_blocks(config.chain):
            self._attester.fail(NO_BLOCKS)
            report(f"signing coin statements, but attesting nothing: {NO_BLOCKS}")
            return
        connect = partial(connect_backends, datadir.headers_file, config.network, config.chain, config.socks)
        stack.callback(AttestThread(self._attester, connect, report, self._since_s).close)
        node.parts.route([Kind.ATTESTATIONS_QUERY], self._answer)
        node.attester = self._attester.key, self._attest

    def status(self) -> dict[str, object]:
        """Return the field `oracle` of the node's status."""
        now, heights = system_clock(), self._attester.heights
        silent = self._coins.silence(now)
        facts = {
            "key": self._coins.key.hex(),
            "silent": silent,
            "attests": self._attester.silence(now) or silent,
            "height": heights[-1] if heights else None,
            "first": heights[0] if heights else None,
        }
        return {"oracle": facts}

    def _trouble(self) -> str:
        confirmed = self._watch.confirmed
        if self._watch.trouble:
            return self._watch.trouble
        if confirmed is None:
            return "the wallets are not synced with the chain backend yet"
        if not is_recent(confirmed, system_clock()):
            return (
                f"the chain backend has not confirmed the wallets' coins for {CONFIRMED_MS // 60_000} minutes"
            )
        return ""

    def _since_s(self) -> int | None:
        made = [made_s for _, made_s in watched_wallets(self._node).values()]
        return min(made) - _SLACK_S if made else None

    def _answer(self, message: Message, turn: Turn) -> None:
        assert isinstance(message.body, AttestationsQuery)
        if (answer := self._attest(message.body, turn.now)) is not None:
            turn.reply(message, Kind.ATTESTATIONS_ANSWER, answer)

    def _attest(self, query: AttestationsQuery, now: Now) -> AttestationsAnswer | None:
        now_s = now.monotonic_ms / 1000
        if not self._node.roster.standing(query.asker).may_act or self._coins.silence(now):
            return None
        bucket = self._askers.setdefault(query.asker, Bucket(_ASKER_PER_SECOND, _ASKER_AT_ONCE, now_s))
        if not bucket.take(QUERY_COST + query.count, now_s):
            return None
        return self._attester.answer(query, now)
