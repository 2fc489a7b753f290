"""What a coordinator remembers of offline nodes: which they are, their pools, and how much of those it gave out."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, stored_message
from cluster.messages.kinds import SignedMessage
from cluster.messages.offline import Pool
from cluster.records.log import Body
from cluster.records.offline import OfflineHeard, PoolDrawn, PoolRecord

MAX_A_DAY = 8
"""So many pools of one node and wallet are taken in 24 hours: each stays in the records."""

_DAY_MS = 24 * 3_600_000


@dataclass(slots=True)
class Stock:
    """One pool. The count only spares trips: its maker alone sees to it that no nonce serves twice."""

    signed: SignedMessage
    pool: Pool
    taken_at_ms: tuple[int, ...]
    """When it came, and the last few before it."""
    drawn: int = 0

    @property
    def left(self) -> int:
        """How many nonces stand in no bundle yet."""
        return len(self.pool.pubnonces) - self.drawn


class Known:
    """The offline nodes, and their pools by wallet and node."""

    def __init__(self) -> None:
        self.nodes: set[bytes] = set()
        self.stocks: dict[tuple[bytes, bytes], Stock] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change by one record: as it is written, and again when a restart reads it."""
        match entry:
            case OfflineHeard(node=node):
                self.nodes.add(node)
            case PoolRecord(pool=signed):
                message = stored_message(signed)
                assert isinstance(message.body, Pool)
                old = self.stocks.get((wallet_id, message.header.sender))
                before = () if old is None else old.taken_at_ms[1 - MAX_A_DAY :]
                self.stocks[wallet_id, message.header.sender] = Stock(
                    signed, message.body, (*before, entry.at_ms)
                )
            case PoolDrawn(node=node, drawn=drawn):
                self.stocks[wallet_id, node].drawn = drawn
            case _:
                pass

    def heard(self, node: bytes, turn: Turn) -> None:
        """An answer of this node was handed in."""
        if node not in self.nodes:
            turn.store(OfflineHeard(turn.now.wall_ms, node))

    def take(self, message: Message, pool: Pool, turn: Turn) -> None:
        """Keep a pool unless it, or a newer one, is here; BadMessage for one too many."""
        old = self.stocks.get((message.header.wallet_id, message.header.sender))
        if old is not None and old.pool.place >= pool.place:
            return
        if old is not None and sum(at > turn.now.wall_ms - _DAY_MS for at in old.taken_at_ms) >= MAX_A_DAY:
            raise BadMessage("pool-crowded", "this node makes too many pools")
        turn.store(PoolRecord(turn.now.wall_ms, message.signed), message.header.wallet_id)

    def draw(self, wallet_id: bytes, node: bytes, count: int, turn: Turn) -> int:
        """The number of the first of so many nonces, which no other session gets."""
        first = self.stocks[wallet_id, node].drawn
        turn.store(PoolDrawn(turn.now.wall_ms, node, first + count), wallet_id)
        return first
