"""Runs a `Follower` for each wallet of a node whose profile says `use: filters`."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from cluster.features.oracles.process.follower import Follower
from cluster.features.oracles.signer.handler import OracleHandler
from cluster.io.storage.datadir import DataDir
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import AttestationsAnswer
from cluster.signer.node.node import Node
from policy.profile.oracles import OracleRule

NewFollower = Callable[[OracleRule], Follower]

_ANSWERS = (
    Kind.ATTESTATIONS_ANSWER,
    Kind.HEADERS_ANSWER,
    Kind.PROOFS_ANSWER,
    Kind.BLOCK_PIECE,
    Kind.CHAIN_UNAVAILABLE,
)

_BACKEND_WAIT_MS = 60_000
"""How long a node waits for the first report of its own backend before it turns to proofs."""


class Followers(Part):
    """Follows the wallets for which the node has no trusted backend of its own.

    `special` returns what makes a wallet's follower, or None if an ordinary one will do.
    """

    kinds = frozenset(_ANSWERS)

    def __init__(
        self,
        node: Node,
        oracles: OracleHandler,
        datadir: DataDir,
        special: Callable[[bytes], NewFollower | None],
        *,
        has_backend: bool,
    ) -> None:
        self._node, self._oracles, self._datadir, self._special = node, oracles, datadir, special
        self._wait_ms = _BACKEND_WAIT_MS if has_backend else 0
        self._from_ms: int | None = None
        self._followers: dict[bytes, Follower] = {}

    def tick(self, turn: Turn) -> None:
        """Start and stop followers as the profiles and the node's backend require, and let each do one step."""
        now_ms, chain = turn.now.monotonic_ms, self._node.chain
        if self._from_ms is None:
            self._from_ms = now_ms + self._wait_ms
        own = () if chain.news is None or chain.fault else chain.news.wallets
        followed = self._oracles.followed() if now_ms >= self._from_ms else {}
        rules = {wallet_id: rule for wallet_id, rule in followed.items() if wallet_id not in own}
        for wallet_id, follower in list(self._followers.items()):
            has_joined = type(follower) is Follower and self._special(wallet_id) is not None
            if rules.get(wallet_id) != follower.rule or has_joined:
                self._followers.pop(wallet_id).leave()
        self._oracles.is_busy = False
        for wallet_id, rule in rules.items():
            if wallet_id not in self._followers:
                self._followers[wallet_id] = self._new_follower(wallet_id, rule)
            self._oracles.is_busy |= self._followers[wallet_id].tick(turn)

    def close(self) -> None:
        """Close the followers' files."""
        for follower in self._followers.values():
            follower.close()

    def _new_follower(self, wallet_id: bytes, rule: OracleRule) -> Follower:
        new = self._special(wallet_id) or partial(
            Follower, self._node, self._oracles, self._datadir, wallet_id
        )
        return new(rule)

    def receive(self, message: Message, turn: Turn) -> None:
        """Pass an answer to every follower."""
        if isinstance(message.body, AttestationsAnswer):
            self._oracles.note_backends(message.body)
        for follower in self._followers.values():
            follower.receive(message, turn)
