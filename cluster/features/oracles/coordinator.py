"""Routes nodes' queries to oracles, and the answers back. Nothing is stored, and no oracle's signature is checked."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from msgspec.structs import replace

from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.presence import Presence
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import About, Turn
from cluster.protocol.messages.blocks import (
    BlockPiece,
    ChainAnswer,
    ChainQuery,
    ChainUnavailable,
    HeadersAnswer,
    ProofsAnswer,
)
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Header, Kind
from cluster.protocol.messages.oracles import (
    AttestationsAnswer,
    AttestationsQuery,
    CoinsAnswer,
    CoinsQuery,
    OracleOffer,
)
from cluster.protocol.roster.roster import Roster

_ROUTED = (
    Kind.ORACLE_OFFER,
    Kind.COINS_QUERY,
    Kind.COINS_ANSWER,
    Kind.ATTESTATIONS_QUERY,
    Kind.ATTESTATIONS_ANSWER,
    Kind.HEADERS_QUERY,
    Kind.PROOFS_QUERY,
    Kind.BLOCK_QUERY,
)

MAX_QUERIES_PER_SECOND = 200
"""The most queries of one node that are passed on. An oracle drops whatever exceeds 500 messages a second."""

_COINS_PER_QUERY = 100
"""Each this many coins count as one more query, since an oracle also drops what exceeds 16 MiB a second."""

_MAX_UNANSWERED = 256

_ANSWER_KINDS = {
    HeadersAnswer: Kind.HEADERS_ANSWER,
    ProofsAnswer: Kind.PROOFS_ANSWER,
    BlockPiece: Kind.BLOCK_PIECE,
    ChainUnavailable: Kind.CHAIN_UNAVAILABLE,
}


def answer_chain_query(query: Message, answer: ChainAnswer, turn: Turn) -> None:
    """Send a node the answer to its query for headers, proofs or a block."""
    turn.reply(query, _ANSWER_KINDS[type(answer)], answer)


class OracleRouter(Part):
    """Knows which nodes are oracles, and passes messages between them and the nodes that ask.

    The process may set `ask_outside` to reach oracles that are no members. It must not block, and hands their
    answers to `deliver`.
    """

    kinds = frozenset(_ROUTED)

    def __init__(self, roster: Roster, presence: Presence) -> None:
        self._roster, self._presence = roster, presence
        self.offered: dict[bytes, bytes] = {}
        """The oracle key that each node offers. A node may claim another's key, so all claimants are asked."""
        self._unanswered = Counter[tuple[bytes, bytes, bool]]()
        """The open queries by oracle node, asker and kind (True for coins). Other answers could flood the asker."""
        self._second, self._queries = 0, Counter[bytes]()
        self.on_statement: Callable[[Header, CoinsAnswer], None] = lambda header, answer: None
        """Gets each coin statement before it is passed on, since an air-gapped signer's bundle may wait for it."""
        self.ask_outside: Callable[[AttestationsQuery], None] = lambda query: None
        self.prove: Callable[[Message], ChainAnswer | None] = lambda query: ChainUnavailable(
            "it reads no chain"
        )
        """Answers a query for blocks without blocking, or returns None and calls `answer_chain_query` later."""

    def receive(self, message: Message, turn: Turn) -> None:
        """Note a node's offer, or pass on its query or answer."""
        header, body = message.header, message.body
        if isinstance(body, CoinsAnswer):
            self.on_statement(header, body)
        if isinstance(body, OracleOffer):
            self.offered[header.sender] = body.key
        elif isinstance(body, ChainQuery):
            if (answer := self.prove(message)) is not None:
                answer_chain_query(message, answer, turn)
        elif isinstance(body, CoinsQuery | AttestationsQuery):
            if self._admits_query(header.sender, body, turn.now.monotonic_ms // 1000):
                self.ask(header, replace(body, asker=header.sender), turn)
        elif (
            isinstance(body, CoinsAnswer | AttestationsAnswer) and self.offered.get(header.sender) == body.key
        ):
            asked = header.sender, body.asker, isinstance(body, CoinsAnswer)
            if self._unanswered[asked]:
                self._unanswered[asked] -= 1
                self.deliver(header, body, turn)

    def ask(self, about: About, query: CoinsQuery | AttestationsQuery, turn: Turn) -> None:
        """Send a query to every oracle that it names."""
        kind = Kind.COINS_QUERY if isinstance(query, CoinsQuery) else Kind.ATTESTATIONS_QUERY
        for node, key in self.offered.items():
            if key in query.keys and self._can_receive(node, turn):
                asked = node, query.asker, isinstance(query, CoinsQuery)
                self._unanswered[asked] = min(_MAX_UNANSWERED, self._unanswered[asked] + 1)
                turn.send_about(about, kind, node, query)
        if isinstance(query, AttestationsQuery):
            self.ask_outside(query)

    def deliver(self, about: About, answer: CoinsAnswer | AttestationsAnswer, turn: Turn) -> None:
        """Send an oracle's answer to the node that asked."""
        kind = Kind.COINS_ANSWER if isinstance(answer, CoinsAnswer) else Kind.ATTESTATIONS_ANSWER
        if self._can_receive(answer.asker, turn):
            turn.send_about(about, kind, answer.asker, answer)

    def offering(self) -> list[bytes]:
        """Return the nodes that have offered a key since this start, online or not."""
        return [node for node in self.offered if self._roster.role_of(node) == "node"]

    def online(self, turn: Turn) -> dict[bytes, bytes]:
        """Return the key of each node that has offered one and can be asked now."""
        return {node: key for node, key in self.offered.items() if self._can_receive(node, turn)}

    def _admits_query(self, node: bytes, query: CoinsQuery | AttestationsQuery, second: int) -> bool:
        if second != self._second:
            self._second, self._queries = second, Counter()
        coins = len(query.coins) if isinstance(query, CoinsQuery) else 0
        self._queries[node] += 1 + coins // _COINS_PER_QUERY
        return self._queries[node] <= MAX_QUERIES_PER_SECOND

    def _can_receive(self, node: bytes, turn: Turn) -> bool:
        return (
            self._roster.role_of(node) == "node"
            and self._presence.serves(node, turn.now.monotonic_ms)
            and self._presence.has_greeted(node)
        )


def router_of(coordinator: Coordinator) -> OracleRouter:
    """Return a coordinator's router for oracles. The features that ask must come after it."""
    router = coordinator.parts.find(OracleRouter)
    assert router is not None
    return router


def offered_keys(coordinator: Coordinator, now: Now) -> dict[str, object]:
    """Return the section of a coordinator's status with the oracle keys that nodes offer."""
    offered = router_of(coordinator).offered.items()
    return {"oracles_offered": {coordinator.roster.name_of(node): key.hex() for node, key in offered}}
