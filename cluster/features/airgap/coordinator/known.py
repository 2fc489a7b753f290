"""Tracks which nodes are air-gapped signers, and the public nonces that each has published in advance (its pool)."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from cluster.features.airgap.protocol.bundles import share_epoch
from cluster.protocol.board.notes import note_in
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, decode, header_of, stored_message
from cluster.protocol.messages.device_notes import Device, DeviceNote
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.messages.offline import Pool
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import NoteKept
from cluster.protocol.records.offline import (
    OfflineAnswerReceived,
    PoolDrawn,
    PoolRecord,
    StatementsWanted,
    StopsLacked,
)
from cluster.protocol.wallets.wallet import Wallet

MAX_A_DAY = 8
"""The maximum number of nonce pools accepted per node and wallet in 24 hours, since each stays in the record log."""

_DAY_MS = 24 * 3_600_000


@dataclass(slots=True)
class KnownPool:
    """An air-gapped signer's pregenerated public nonces, of which the first `drawn` were assigned to bundles.

    `drawn` only avoids exporting nonces that the signer would reject. The signer itself prevents nonce reuse.
    """

    signed: SignedMessage
    pool: Pool
    taken_at_ms: tuple[int, ...]
    """The arrival times of this pool and the few before it."""
    drawn: int = 0

    @property
    def left(self) -> int:
        """The number of this air-gapped signer's pregenerated nonces that are not yet assigned to a session."""
        return len(self.pool.pubnonces) - self.drawn


class OfflineSigners:
    """The air-gapped signers, and their nonce pools by (wallet id, node)."""

    def __init__(self, nodes: set[bytes]) -> None:
        self.nodes = nodes
        self.stocks: dict[tuple[bytes, bytes], KnownPool] = {}
        self.wants_statements: dict[bytes, bool] = {}
        """Whether each signer's policy names oracles, if an answer has shown that."""
        self.lacked_stops: dict[bytes, bytes] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the signers and pools from one record, either newly written or replayed at start."""
        match entry:
            case OfflineAnswerReceived(node=node):
                self.nodes.add(node)
            case NoteKept() | StatementKept() if (note := note_in(entry)) is not None:
                with suppress(ValueError):  # the board does not read a note
                    if decode(note.body, DeviceNote).device is Device.AIR_GAPPED:
                        self.nodes.add(note.node)
            case StopsLacked(node=node, prefixes=prefixes):
                self.lacked_stops[node] = prefixes
            case StatementsWanted(node=node, is_wanted=is_wanted):
                self.wants_statements[node] = is_wanted
            case PoolRecord(pool=signed):
                message = stored_message(signed)
                assert isinstance(message.body, Pool)
                old = self.stocks.get((wallet_id, message.header.sender))
                before = () if old is None else old.taken_at_ms[1 - MAX_A_DAY :]
                self.stocks[wallet_id, message.header.sender] = KnownPool(
                    signed, message.body, (*before, entry.at_ms)
                )
            case PoolDrawn(node=node, drawn=drawn):
                self.stocks[wallet_id, node].drawn = drawn
            case _:
                pass

    def stock(self, wallet: Wallet, node: bytes) -> KnownPool | None:
        """Return a signer's pool for a wallet, or None if it has none that it made with its present share."""
        stock = self.stocks.get((wallet.wallet_id, node))
        is_current = stock is not None and header_of(stock.signed.letter).session_id == share_epoch(wallet)
        return stock if is_current else None

    def heard(self, node: bytes, turn: Turn) -> None:
        """Record that a node is air-gapped, after one of its answers was imported."""
        if node not in self.nodes:
            turn.store(OfflineAnswerReceived(turn.now.wall_ms, node))

    def note_wish(self, node: bytes, is_wanted: bool, turn: Turn) -> None:
        """Record whether a signer's bundles need coin statements, if that is news."""
        if self.wants_statements.get(node) != is_wanted:
            turn.store(StatementsWanted(turn.now.wall_ms, node, is_wanted))

    def note_lacked(self, node: bytes, prefixes: bytes, turn: Turn) -> None:
        """Record which stops a signer's next bundle must carry in spite of its receipts, if that is news."""
        if self.lacked_stops.get(node, b"") != prefixes:
            turn.store(StopsLacked(turn.now.wall_ms, node, prefixes))

    def take(self, message: Message, pool: Pool, turn: Turn) -> None:
        """Store an air-gapped signer's newer batch of nonces. Raise BadMessage if it sends over MAX_A_DAY a day."""
        old = self.stocks.get((message.header.wallet_id, message.header.sender))
        if old is not None and old.pool.place >= pool.place:
            return
        if old is not None and sum(at > turn.now.wall_ms - _DAY_MS for at in old.taken_at_ms) >= MAX_A_DAY:
            raise BadMessage("pool-crowded", "this node has created too many nonce pools in 24 hours")
        turn.store(PoolRecord(turn.now.wall_ms, message.signed), message.header.wallet_id)

    def draw(self, wallet_id: bytes, node: bytes, count: int, turn: Turn) -> int:
        """Reserve `count` of an air-gapped signer's pregenerated nonces for a session. Return the first's index."""
        first = self.stocks[wallet_id, node].drawn
        turn.store(PoolDrawn(turn.now.wall_ms, node, first + count), wallet_id)
        return first
