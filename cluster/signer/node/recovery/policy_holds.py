"""Decides which holds a node signs for its policies, and when it no longer lacks a policy that a hold proves."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from cluster.protocol.board.board import Board
from cluster.protocol.board.holds import standing
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.board import StatementKind
from cluster.protocol.messages.device_notes import MAX_AMENDED
from cluster.protocol.messages.holds import HoldBody, HoldKind
from cluster.protocol.records.changes import ChangeProposed
from cluster.protocol.records.holds import HoldRestored, HoldSettled, PolicyAmended
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import Body
from cluster.signer.judge.judgement import Judge

_MAX_REPLACED = 128


class Wanted(NamedTuple):
    """A hold to sign, or without a `body` a release."""

    subject: bytes
    body: HoldBody | None
    wallet_id: bytes
    after: Sequence[bytes]


class PolicyHolds:
    """Each policy that the owner sets gets a hold, but none that a proposal to all nodes has amended.

    The default policy's wallet id is `NO_WALLET`.
    """

    def __init__(self, board: Board, judge: Judge) -> None:
        self._board = board
        self._judge = judge
        self._set_at: dict[bytes, int] = {}
        """The board's count when the owner last set each wallet id's policy. It needs a hold with a higher number."""
        self._set_before: dict[bytes, int] = {}
        self._proposed: dict[bytes, bytes] = {}
        """The digest of a looser policy that the owner has proposed since this node learned that it lacks one."""
        self.amended: tuple[bytes, ...] = ()
        """The holds whose policies this node has, in an amended form. Its note lists them for a recovery."""
        self.noted: Callable[[], Sequence[bytes]] = lambda: ()
        """Returns `amended` from this node's last note, if that is about its present policies."""

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        match entry:
            case PolicyRecord():
                self._set_before[wallet_id] = self._set_at.get(wallet_id, 0)
                self._set_at[wallet_id] = self._board.count
            case PolicyAmended():
                self._set_at[wallet_id] = self._set_before.get(wallet_id, 0)
            case ChangeProposed():
                self._proposed[wallet_id] = entry.digest
            case HoldRestored(hold=HoldBody(kind=HoldKind.POLICY)):
                self._proposed.pop(entry.subject, None)

    def present(self, wallet_id: bytes) -> HoldBody:
        """Return the hold for the policy that is stored under a wallet id, which has no digest if there is none."""
        record = self._judge.profiles.kept.get(wallet_id)
        return HoldBody(HoldKind.POLICY, None if record is None else record.digest)

    def confirm(self, wallet_id: bytes, turn: Turn) -> None:
        """Take the present policy as the owner's choice, in place of any that this node lacks."""
        for missed in self._judge.restored.on(HoldKind.POLICY, wallet_id):
            self._set_at[wallet_id] = self._board.count
            turn.store(HoldSettled(turn.now.wall_ms, missed.hold_id))

    def settle(self, turn: Turn) -> bool:
        """End the lack of each policy that is back, or that the owner has replaced. Return True if there was one."""
        head = turn.head
        for missed in list(self._judge.restored.by_id.values()):
            record = self._judge.profiles.kept.get(missed.subject)
            if missed.hold.kind is not HoldKind.POLICY or record is None:
                continue
            if record.digest in (missed.hold.digest, self._proposed.get(missed.subject)):
                turn.store(HoldSettled(turn.now.wall_ms, missed.hold_id))
        return turn.head != head

    def wanted(self) -> Iterator[Wanted]:
        """Yield a hold for each policy that needs one. None may replace the hold of a policy that this node lacks."""
        for wallet_id, set_at in self._set_at.items():
            holds = self._standing(wallet_id)
            if not self._is_missed(wallet_id) and all(hold.number <= set_at for hold in holds):
                after = [hold.id for hold in holds][-_MAX_REPLACED:] if holds else self.noted()
                yield Wanted(wallet_id, self.present(wallet_id), wallet_id, after)

    def note_amended(self) -> None:
        """Update `amended`."""
        self.amended = tuple(
            hold.id
            for wallet_id, record in sorted(self._judge.profiles.kept.items())
            if not self._is_missed(wallet_id)
            for hold in self._standing(wallet_id)
            if hold.read(HoldBody).digest != record.digest
        )[:MAX_AMENDED]

    def _is_missed(self, wallet_id: bytes) -> bool:
        return bool(self._judge.restored.on(HoldKind.POLICY, wallet_id))

    def _standing(self, wallet_id: bytes) -> list[Kept]:
        own = (
            hold for hold in self._board.on(StatementKind.HOLD, wallet_id) if hold.author == self._board.me
        )
        return standing(self._board, own, HoldKind.POLICY)
