"""Signs a hold for each decision of a node's owner, and applies the holds again that a restored node gets back.

The holds are derived from the node's state. So they also cover what it decided before an upgrade, under an earlier
key, or while it was stopped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from cluster.protocol.board.board import Board
from cluster.protocol.board.holds import is_standing, standing
from cluster.protocol.board.statements import Kept, may_write
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.device_notes import MAX_AMENDED
from cluster.protocol.messages.changes.holds import HoldBody, HoldKind
from cluster.protocol.records.changes import ChangeProposed
from cluster.protocol.records.journal import FrozenRecord, GrantRevoked, PolicyRecord, ThawedRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import Resumed, Suspended
from cluster.protocol.records.signer.holds import HoldRestored, HoldSettled, PolicyAmended
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.restored import HOLD_RESTORED, POLICY_OUTDATED
from cluster.signer.node.members.members import MemberHandler

_DECISIONS = (FrozenRecord, ThawedRecord, Suspended, Resumed, GrantRevoked, PolicyRecord, HoldSettled)
_RELEASED = (HoldKind.FREEZE, HoldKind.SUSPENSION)

_NOTICES = {
    HoldKind.FREEZE: "this restored node has applied a freeze again",
    HoldKind.SUSPENSION: "this restored node has applied a suspension again",
    HoldKind.REVOKED_GRANT: "this restored node has revoked a grant again",
    HoldKind.POLICY: "this restored node lacks a policy that you set, so it asks you about every payment",
}

_MAX_REPLACED = 128


class HoldKeeper(Part):
    """Keeps this node's holds on the board in step with its freezes, suspensions, grants and policies."""

    def __init__(
        self,
        board: Board,
        judge: Judge,
        members: MemberHandler,
        judge_again: Callable[[Turn], object],
        noted: Callable[[], Sequence[bytes]],
    ) -> None:
        self._board = board
        self._judge = judge
        self._members = members
        self._judge_again = judge_again
        self._is_due = True
        self._is_signing = False
        self.policies = PolicyHolds(board, judge, noted)
        self.trouble = ""
        """Why a hold could not be signed, or ""."""
        board.watch([StatementKind.HOLD, StatementKind.RELEASE], self._receive)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        self.policies.apply(entry, wallet_id)
        self._is_due |= isinstance(entry, _DECISIONS)

    def confirm_all(self, turn: Turn) -> None:
        """Take the present policies as the owner's choice, in place of all that this node lacks."""
        for wallet_id in sorted({restored.subject for restored in self._judge.restored.by_id.values()}):
            self.policies.confirm(wallet_id, turn)
        self._judge_again(turn)

    # Signing.

    def tick(self, turn: Turn) -> None:
        """Sign the holds and releases that the node's state calls for."""
        if not self._is_due or not may_write(self._board.roster(), self._board.me, StatementKind.HOLD):
            return
        if self.policies.settle(turn):
            self._judge_again(turn)
        self.trouble = ""
        decisions = dict(self._decisions(turn))
        held = self._own_standing()
        for (kind, subject), holds in held.items():
            for hold in holds if kind in _RELEASED and (kind, subject) not in decisions else ():
                self._sign(Wanted(subject, None, hold.statement.wallet_id, [hold.id]), turn)
        for (kind, subject), wallet_id in decisions.items():
            if (kind, subject) not in held:
                self._sign(Wanted(subject, HoldBody(kind), wallet_id, []), turn)
        for wanted in self.policies.wanted():
            self._sign(wanted, turn)
        self.policies.note_amended()
        self._is_due = False

    def _decisions(self, turn: Turn) -> Iterator[tuple[tuple[HoldKind, bytes], bytes]]:
        """Yield the kind and subject of each decision in force other than a policy, with its wallet id."""
        for wallet_id in self._judge.holds.own_wallets:
            yield (HoldKind.FREEZE, wallet_id), wallet_id
        for member in sorted(self._judge.suspensions.keys):
            yield (HoldKind.SUSPENSION, member), NO_WALLET
        for revoked in self._judge.grants.revoked:
            # The wall clock alone must not decide that a grant has expired.
            if revoked.grant.until_ms > min(turn.now.wall_ms, self._judge.budget_time(turn.now)):
                yield (HoldKind.REVOKED_GRANT, revoked.grant.id), revoked.wallet_id

    def _own_standing(self) -> dict[tuple[HoldKind, bytes], list[Kept]]:
        held: dict[tuple[HoldKind, bytes], list[Kept]] = {}
        for hold in self._board.of_kind(StatementKind.HOLD, self._board.me):
            if is_standing(self._board, hold):
                held.setdefault((hold.read(HoldBody).kind, hold.subject), []).append(hold)
        return held

    def _sign(self, wanted: Wanted, turn: Turn) -> None:
        """Sign a hold, or without a body a release. A full quota must not undo the owner's decision."""
        subject, body, wallet_id, after = wanted
        self._is_signing = True
        try:
            if body is None:
                self._board.sign(turn, StatementKind.RELEASE, subject, wallet_id=wallet_id, after=after)
            else:
                self._board.sign(turn, StatementKind.HOLD, subject, body, wallet_id=wallet_id, after=after)
        except ValueError as error:
            self.trouble = str(error)
        finally:
            self._is_signing = False

    # Getting statements back.

    def _receive(self, statements: Sequence[Kept], turn: Turn) -> None:
        lost = [kept for kept in statements if kept.author == self._board.me]
        if self._is_signing or not lost:
            return
        self._is_due = True
        before = dict(self._judge.restored.by_id)
        for hold in lost:
            if hold.kind is StatementKind.HOLD and is_standing(self._board, hold):
                self._restore(hold, turn)
        self._end_released(list(self._judge.restored.by_id.values()), turn)
        if self._judge.restored.by_id != before:
            self._judge_again(turn)

    def _restore(self, hold: Kept, turn: Turn) -> None:
        body = hold.read(HoldBody)
        if not self._apply_again(body, hold.subject, turn):
            return
        turn.store(HoldRestored(turn.now.wall_ms, hold.id, hold.subject, body, hold.statement.signed_ms))
        code = POLICY_OUTDATED if body.kind is HoldKind.POLICY else HOLD_RESTORED
        turn.notify(Notice(self._board.me, "", f"{_NOTICES[body.kind]}; see `assent status`", code))

    def _apply_again(self, hold: HoldBody, subject: bytes, turn: Turn) -> bool:
        """Store a hold's effect. Return True if this node lacked it."""
        judge, now_ms = self._judge, turn.now.wall_ms
        match hold.kind:
            case HoldKind.FREEZE if not judge.holds.own(subject):
                turn.store(FrozenRecord(now_ms, "it was frozen here before this node was restored"), subject)
                return True
            case HoldKind.SUSPENSION:
                return self._members.suspend_again(subject, turn)
            case HoldKind.REVOKED_GRANT if active := judge.grants.get(subject):
                turn.store(GrantRevoked(now_ms, subject), active.wallet_id)
                return True
            case HoldKind.POLICY:
                return hold.digest != self.policies.present(subject).digest
        return False

    def _end_released(self, restored: Iterable[HoldRestored], turn: Turn) -> None:
        """Undo what only holds have caused whose releases came later. No release ends what the owner has done here."""
        now_ms = turn.now.wall_ms
        for each in restored:
            kind, subject = each.hold.kind, each.subject
            own = [
                hold for hold in self._board.on(StatementKind.HOLD, subject) if hold.author == self._board.me
            ]
            if kind is HoldKind.POLICY:
                if any(hold.id == each.hold_id and not is_standing(self._board, hold) for hold in own):
                    turn.store(HoldSettled(now_ms, each.hold_id))
            elif kind is HoldKind.FREEZE and not standing(self._board, own, kind):
                turn.store(ThawedRecord(now_ms), subject)
            elif kind is HoldKind.SUSPENSION and not standing(self._board, own, kind):
                turn.store(Resumed(now_ms, subject))


# Decides which holds a node signs for its policies, and when it no longer lacks a policy that a hold proves.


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

    def __init__(self, board: Board, judge: Judge, noted: Callable[[], Sequence[bytes]]) -> None:
        self._board = board
        self._judge = judge
        self._set_at: dict[bytes, int] = {}
        """The board's count when the owner last set each wallet id's policy. It needs a hold with a higher number."""
        self._set_before: dict[bytes, int] = {}
        self._proposed: dict[bytes, bytes] = {}
        """The digest of a looser policy that the owner has proposed since this node learned that it lacks one."""
        self.amended: tuple[bytes, ...] = ()
        """The holds whose policies this node has, in an amended form. Its note lists them for a recovery."""
        self._noted = noted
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
                after = [hold.id for hold in holds][-_MAX_REPLACED:] if holds else self._noted()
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
