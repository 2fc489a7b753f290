"""One machine's statements. It checks signatures, roles and quotas, and knows no policy."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from itertools import takewhile
from typing import Protocol

from msgspec import Struct

from cluster.protocol.board.statements import Kept, check_signed, may_write, parse, statement_id
from cluster.protocol.board.table import CLIENTS, REPORTED, RULES, Sort
from cluster.protocol.machine.pacing import RateLimit, rate_limits
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import NEVER, NoBody, SignedStatement, Statement, StatementKind
from cluster.protocol.messages.codec import BadMessage, encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.board import STATEMENT, StatementKept
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster
from policy.budget.elapsed import Corrections, Moment

Watcher = Callable[[Sequence[Kept], Turn], None]

_REPLACED_AT_ONCE = 64
_REPLACED_EVERY_MS = 20_000
"""Beyond a burst, one fact of a node and kind is replaced in this time, so that no node can fill the disks."""

_PRUNE_EVERY_MS = 60_000

_NAMED_BYTES = 400
"""The memory that the index needs for each id in `after`."""


class SafeClock(Protocol):
    """A node's clock, which knows how much time has safely passed (`policy.budget.elapsed`)."""

    @property
    def corrections(self) -> Corrections:
        """The confirmations of the clock."""

    def moment(self, now: Now) -> Moment:
        """Return the present moment on the policy clock."""


class Board:
    """The statements that one machine keeps. The views list them in the order of storing, also expired ones."""

    def __init__(
        self, me: bytes, roster: Callable[[], Roster], clock: SafeClock | None = None, *, role: str = ""
    ) -> None:
        """Only a node has a `clock`. Other machines end a statement by the wall clock.

        `role` is this machine's, if that is not the one in the roster, as when it coordinates a rescue.
        """
        self.me = me
        self.role = role or roster().role_of(me)
        self.roster = roster
        self.count = 0
        """How many statements were stored since the start, and so the `number` of the last."""
        self._clock = clock
        self._by_id: dict[bytes, Kept] = {}
        self._index: dict[Hashable, dict[bytes, Kept]] = {}
        self._used = Counter[tuple[StatementKind, bytes]]()
        """How much of its `Rule.space` each kind and author takes."""
        self._watchers: list[tuple[frozenset[StatementKind], Watcher]] = []
        self._replacing = rate_limits(_REPLACED_AT_ONCE, _REPLACED_EVERY_MS)
        self._pruning = RateLimit(1, _PRUNE_EVERY_MS)

    @classmethod
    def of(cls, records: Iterable[Record], me: bytes, roster: Callable[[], Roster]) -> Board:
        """Return the board in a device's records. Raise ValueError if one is invalid."""
        board = cls(me, roster)
        for record in records:
            if record.kind == STATEMENT:
                board.apply(read(record))
        return board

    # Views.

    def get(self, key: bytes) -> Kept | None:
        """Return the statement with this id, or None."""
        return self._by_id.get(key)

    def of_kind(self, kind: StatementKind, author: bytes | None = None) -> list[Kept]:
        """Return the statements of a kind, by everybody or by one author."""
        return self._listed(kind if author is None else ("by", kind, author))

    def on(self, kind: StatementKind, subject: bytes) -> list[Kept]:
        """Return the statements of a kind on a subject."""
        return self._listed(("on", kind, subject))

    def since(self, number: int) -> list[Kept]:
        """Return the statements that were stored after the one with this `number`."""
        newer = takewhile(lambda kept: kept.number > number, reversed(self._by_id.values()))
        return list(newer)[::-1]

    def naming(self, key: bytes) -> list[Kept]:
        """Return the statements that come `after` the one with this id."""
        return self._listed(("after", key))

    def receipts(self, key: bytes) -> set[bytes]:
        """Return the roster's nodes whose receipt for a statement is here. Only coordinators and its author get any."""
        roster = self.roster()
        return {kept.author for kept in self.on(StatementKind.RECEIPT, key) if roster.node(kept.author)}

    @property
    def has_stops(self) -> bool:
        """True if any stop is kept."""
        return any(kind in self._index for kind, rule in RULES.items() if rule.sort is Sort.STOP)

    def is_running(self, kept: Kept, now: Now) -> bool:
        """Return True until a statement expires. At a node, a stop also lasts until its time has safely passed.

        It lasts no longer there than the life of its kind, although its author can date it ahead.
        """
        until_ms, life_ms = kept.statement.until_ms, kept.rule.life_ms
        if self._clock is None or kept.rule.sort is not Sort.STOP or life_ms is None:
            return now.wall_ms < until_ms
        passed_ms = self._clock.corrections.elapsed_ms(kept.since, self._clock.moment(now).policy_ms)
        return passed_ms < life_ms and (now.wall_ms < until_ms or passed_ms < until_ms - kept.stored_ms)

    def may_read(self, member: bytes, role: str, statement: Statement) -> bool:
        """Return True if a member of this role keeps the statement."""
        if self._is_void(statement):
            return False
        if role == "coordinator" or statement.author == member:
            return True
        rule = RULES[statement.kind]
        if rule.follows_subject and (subject := self.get(statement.subject)) and subject.author == member:
            return True
        if role not in rule.readers:
            return False
        return statement.wallet_id == NO_ID or self.roster().standing(member, statement.wallet_id).may_act

    def _is_void(self, statement: Statement) -> bool:
        """Return True for a removed client's statement, or a fact about one. Nodes refuse all its requests."""
        if RULES[statement.kind].follows_subject and (subject := self.get(statement.subject)):
            statement = subject.statement
        is_clients = RULES[statement.kind].authors == CLIENTS
        return is_clients and statement.author != self.me and self.roster().standing(statement.author).is_gone

    def shared_with(self, member: bytes, wall_ms: int) -> list[Kept]:
        """Return the unexpired statements that both a member and a coordinator keep."""
        role = self.roster().role_of(member)
        shared: dict[bytes, Kept] = {}
        for kind, rule in RULES.items():
            for kept in self.of_kind(kind, None if role in rule.readers else member):
                shared[kept.id] = kept
                if kept.author == member:
                    shared.update((fact.id, fact) for fact in self._facts_on(kept))
        unexpired = (kept for kept in shared.values() if wall_ms < kept.statement.until_ms)
        readable = (kept for kept in unexpired if self.may_read(member, role, kept.statement))
        return sorted(readable, key=lambda kept: kept.number)

    # New statements.

    def watch(self, kinds: Iterable[StatementKind], watcher: Watcher) -> None:
        """Call `watcher` with the statements of these kinds that were just stored, also own ones, but in no replay."""
        self._watchers.append((frozenset(kinds), watcher))

    def sign(
        self,
        turn: Turn,
        kind: StatementKind,
        subject: bytes,
        body: Struct = NoBody(),  # noqa: B008
        *,
        wallet_id: bytes = NO_ID,
        after: Iterable[bytes] = (),
        until_ms: int | None = None,
        signed_ms: int | None = None,
    ) -> Kept:
        """Sign and store a statement of this machine, by default for the longest life of its kind.

        Raises ValueError, with nothing stored, if it is too large or this author's quota is full.
        """
        signed_ms = turn.now.wall_ms if signed_ms is None else signed_ms
        signed_ms, until_ms = self._dates(kind, subject, until_ms, signed_ms)
        statement = Statement(
            cluster_id=self.roster().cluster_id,
            wallet_id=wallet_id,
            author=self.me,
            kind=kind,
            subject=subject,
            body=encode(body),
            signed_ms=signed_ms,
            until_ms=until_ms,
            after=tuple(sorted(set(after))),
            salt=turn.random()[:16],
        )
        if not self._has_room(statement, turn.now):
            count = len(self.of_kind(kind, self.me))
            raise ValueError(
                f"this device has signed {count:,} statements of the kind `{kind}`, and the others keep "
                "no more; use another device, or give this one a new key"
            )
        signed = turn.sign_statement(statement)
        try:
            parse(signed)
        except BadMessage as bad:
            raise ValueError(str(bad)) from None
        kept = self._store(signed, turn)
        self._announce([kept], turn)
        return kept

    def take(self, statements: Iterable[SignedStatement], turn: Turn) -> list[bytes]:
        """Store what is new and allowed of a peer's statements. Return the ids of those that need not come again.

        Raises BadMessage at the first one that no honest machine would have kept.
        """
        settled: list[bytes] = []
        stored: list[Kept] = []
        try:
            for signed in statements:
                key = statement_id(signed)
                if key not in self._by_id and self._is_wanted(statement := parse(signed)[0], key, turn.now):
                    check_signed(signed, statement)
                    if self._must_wait(statement, turn.now):
                        continue
                    stored.append(self._store(signed, turn))
                settled.append(key)
        finally:
            self._announce(stored, turn)
        return settled

    def _dates(
        self, kind: StatementKind, subject: bytes, until_ms: int | None, wall_ms: int
    ) -> tuple[int, int]:
        rule = RULES[kind]
        if rule.sort is Sort.FACT and (earlier := self._fact(kind, subject, self.me)):
            wall_ms = min(max(wall_ms, earlier.statement.signed_ms + 1), NEVER)
        if rule.follows_subject:
            return wall_ms, self._by_id[subject].statement.until_ms
        if rule.life_ms is None:
            return wall_ms, NEVER
        until_ms = wall_ms + rule.life_ms if until_ms is None else until_ms
        # A reply expires with its proposal, even if its author's clock is slow.
        return max(wall_ms, until_ms - rule.life_ms), until_ms

    def _is_wanted(self, statement: Statement, key: bytes, now: Now) -> bool:
        roster, rule = self.roster(), RULES[statement.kind]
        if statement.cluster_id != roster.cluster_id or statement.until_ms <= now.wall_ms:
            return False
        if not may_write(roster, statement.author, statement.kind):
            return False
        if not self.may_read(self.me, self.role, statement):
            return False
        if rule.follows_subject:
            subject = self.get(statement.subject)
            if subject is None or subject.rule.sort is Sort.FACT:
                return False
            if statement.kind is StatementKind.REPORT and subject.kind not in REPORTED:
                return False
        if rule.sort is Sort.FACT and (
            kept := self._fact(statement.kind, statement.subject, statement.author)
        ):
            return (statement.signed_ms, key) > (kept.statement.signed_ms, kept.id)
        return self._has_room(statement, now)

    def _has_room(self, statement: Statement, now: Now) -> bool:
        rule = RULES[statement.kind]
        if rule.follows_subject or self._replaced_by(statement):
            return True
        if self._is_full(statement.kind, statement.author) and self._pruning.take(now.monotonic_ms):
            self.prune(now)
        return not self._is_full(statement.kind, statement.author)

    def _is_full(self, kind: StatementKind, author: bytes) -> bool:
        count = len(self._index.get(("by", kind, author), ()))
        return count >= RULES[kind].quota or self._used[kind, author] >= RULES[kind].space

    def _must_wait(self, statement: Statement, now: Now) -> bool:
        is_replacement = self._replaced_by(statement) is not None
        return is_replacement and not self._replacing[statement.author, statement.kind].take(now.monotonic_ms)

    def _store(self, signed: SignedStatement, turn: Turn) -> Kept:
        since = Moment(0, False) if self._clock is None else self._clock.moment(turn.now)
        # No wallet id, since the wallet may be unknown here.
        turn.store(StatementKept(turn.now.wall_ms, signed, since.policy_ms, since.sure))
        return self._by_id[statement_id(signed)]

    def _announce(self, stored: Sequence[Kept], turn: Turn) -> None:
        for kinds, watcher in self._watchers:
            if watched := [kept for kept in stored if kept.kind in kinds and kept.id in self._by_id]:
                watcher(watched, turn)

    # Records.

    def apply(self, entry: Body) -> None:
        """Take a new or replayed record."""
        if isinstance(entry, StatementKept):
            self._add(entry)

    def prune(self, now: Now) -> None:
        """Forget the statements that have ended, and the facts about them. Call this before a snapshot."""
        for kept in [kept for kept in self._by_id.values() if not kept.rule.follows_subject]:
            # Before its date a peer would hand it back, and it would run again.
            has_ended = kept.statement.until_ms <= now.wall_ms and not self.is_running(kept, now)
            if has_ended or self._is_void(kept.statement):
                for gone in (*self._facts_on(kept), kept):
                    self._remove(gone)

    def needs(self, entry: Body) -> bool:
        """Return False for a statement that was pruned, or that a newer fact has replaced."""
        return not isinstance(entry, StatementKept) or statement_id(entry.signed) in self._by_id

    def _add(self, entry: StatementKept) -> None:
        key = statement_id(entry.signed)
        if key in self._by_id:  # two processes of a client have stored it
            return
        try:
            statement, body = parse(entry.signed)
        except BadMessage as bad:
            raise ValueError(str(bad)) from None
        if (replaced := self._replaced_by(statement)) is not None:
            self._remove(replaced)
        self.count += 1
        since = Moment(entry.policy_ms, entry.is_sure)
        kept = self._by_id[key] = Kept(key, entry.signed, statement, body, self.count, entry.at_ms, since)
        self._used[kept.kind, kept.author] += _space_of(kept)
        for place in _places(statement):
            self._index.setdefault(place, {})[key] = kept

    def _remove(self, kept: Kept) -> None:
        del self._by_id[kept.id]
        self._used[kept.kind, kept.author] -= _space_of(kept)
        for place in _places(kept.statement):
            del self._index[place][kept.id]
            if not self._index[place]:
                del self._index[place]

    def _listed(self, place: Hashable) -> list[Kept]:
        return list(self._index[place].values()) if place in self._index else []

    def _fact(self, kind: StatementKind, subject: bytes, author: bytes) -> Kept | None:
        return next((kept for kept in self.on(kind, subject) if kept.author == author), None)

    def _replaced_by(self, statement: Statement) -> Kept | None:
        is_fact = RULES[statement.kind].sort is Sort.FACT
        return self._fact(statement.kind, statement.subject, statement.author) if is_fact else None

    def _facts_on(self, kept: Kept) -> list[Kept]:
        return self._listed(("about", kept.id))


def _space_of(kept: Kept) -> int:
    return len(kept.signed.data) + _NAMED_BYTES * len(kept.statement.after)


def _places(statement: Statement) -> Iterator[Hashable]:
    """Yield the keys under which the views find a statement."""
    yield statement.kind
    yield "by", statement.kind, statement.author
    yield "on", statement.kind, statement.subject
    if RULES[statement.kind].follows_subject:
        yield "about", statement.subject
    for key in set(statement.after):
        yield "after", key
