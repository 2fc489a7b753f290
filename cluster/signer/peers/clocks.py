"""Confirmation of a node's wall clock by its peers, so that budgets can rely on it after a restart or a jump.

Setting one machine's clock gains an attacker nothing, because budgets accept a jump only when enough other
nodes report the same time. The coordinator can drop or delay their replies. So each reply names the query that
it answers, and is accepted only until the next query. Otherwise a reply delayed for days would confirm a clock
set back by as many days.

Before any wallet exists there is no threshold, so all other nodes in the roster must agree.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import NO_ID, ClockAsk, ClockReply, Kind
from cluster.protocol.records.signer.clocks import ClockCorrected
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS, check_peer, open_relayed
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.peers.ages import AgeHandler
from cluster.signer.peers.answer_rate import ReplyLimiter
from policy.budget.clock import SLACK_MS, peers_agree

ASK_EVERY_MS = 20_000
"""How often a node with an untrusted clock asks its peers."""

REPEAT_AFTER_MS = 500
"""The pause before a query is repeated, so that peers that start together cause one repeat."""

ANSWER_EVERY_MS = 5_000
"""The shortest interval between replies to one run (boot id) of a peer."""

FRESH_MS = 60_000
"""How long a peer's reported time counts towards confirming the local clock."""

_FIRST_QUERIES = 2
"""For so many queries, a node that has had no reply assumes that its peers will agree. Only screens rely on it."""

_RELAYED_KINDS = frozenset({Kind.CLOCK_ASK, Kind.CLOCK_SAID})


@dataclass(frozen=True, slots=True)
class _Report:
    """A peer's reported time, and when it arrived on the local monotonic clock."""

    clock_ms: int
    monotonic_ms: int


@dataclass(frozen=True, slots=True)
class _Group:
    """Nodes that can confirm this node's clock, such as a wallet's members. Fewer than `t` may be malicious."""

    members: tuple[bytes, ...]
    t: int


class ClockHandler:
    """Asks the other nodes for the time while the local clock is untrusted, and answers their queries."""

    def __init__(
        self, roster: Roster, me: bytes, boot_id: bytes, judge: Judge, wallets: Mapping[bytes, Wallet]
    ) -> None:
        self._roster = roster
        self._me = me
        self._boot_id = boot_id
        self._judge = judge
        self._wallets = wallets
        self._reports: dict[bytes, _Report] = {}
        self._answering = ReplyLimiter(ANSWER_EVERY_MS)
        self._asked_ms: int | None = None
        self._attempts = 0
        self._queries = 0
        self._repeat_at_ms: int | None = None
        self.ages = AgeHandler(me, boot_id, wallets)

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a relayed clock query or reply from another node."""
        inner = open_relayed(message.body, _RELAYED_KINDS, "about a clock")
        check_peer(inner, self._me, self._roster, "clock-stranger")
        if inner.header.request_id != NO_ID:
            self.ages.receive(inner, turn)
        elif isinstance(inner.body, ClockAsk):
            expired = inner.header.expires_at_ms + CLOCK_SKEW_MS < turn.now.wall_ms
            if not expired and self._answering.due(inner, inner.body.attempt, turn.now.monotonic_ms):
                self._answer(inner, inner.body.attempt, turn)
                self._repeat_for(inner.header.sender, turn)
        elif isinstance(inner.body, ClockReply):
            self._receive(inner.header.sender, inner.body, turn)

    def _answer(self, query: Message, attempt: int, turn: Turn) -> None:
        reply = ClockReply(query.header.sender, query.header.boot_id, attempt, turn.now.wall_ms)
        for coordinator in turn.coordinators:
            turn.send(Kind.CLOCK_SAID, coordinator, reply)

    def _repeat_for(self, peer: bytes, turn: Turn) -> None:
        """Send the open query again soon if a peer that has not answered it turns up, as after a later start.

        It keeps its number, so that no peer can void the replies that are on their way.
        """
        is_missing = self._asked_ms is not None and peer not in self._clocks(turn.now)
        if is_missing and self._repeat_at_ms is None:
            self._repeat_at_ms = turn.now.monotonic_ms + REPEAT_AFTER_MS

    def _ask(self, turn: Turn) -> None:
        self._repeat_at_ms = None
        for coordinator in turn.coordinators:
            turn.send(Kind.CLOCK_ASK, coordinator, ClockAsk(self._attempts))

    def _receive(self, peer: bytes, reply: ClockReply, turn: Turn) -> None:
        """Save the time that a peer reports, unless it answers an outdated query."""
        asked = (self._me, self._boot_id, self._attempts)
        if reply.attempt and (reply.asker, reply.asker_boot_id, reply.attempt) == asked:
            self._reports[peer] = _Report(reply.clock_ms, turn.now.monotonic_ms)

    def tick(self, turn: Turn) -> bool:
        """Query the peers while the clock is untrusted. Return True once enough of them confirm the wall clock."""
        if not self._judge.clock_in_doubt:
            if self._asked_ms is not None:
                # Close the query, so that a reply delayed for days matches nothing.
                self._attempts += 1
            self._reports.clear()
            self._queries = 0
            self._asked_ms = self._repeat_at_ms = None
            return False
        if self._agreed(turn):
            return True
        due = self._asked_ms is None or turn.now.monotonic_ms - self._asked_ms >= ASK_EVERY_MS
        if due and self._groups():
            self._asked_ms = turn.now.monotonic_ms
            self._attempts += 1
            self._queries += 1
            self._ask(turn)
        elif self._repeat_at_ms is not None and self._repeat_at_ms <= turn.now.monotonic_ms:
            self._ask(turn)
        return False

    def due(self) -> int | None:
        """Return the time of the next query on the monotonic clock, or None."""
        return None if self._asked_ms is None else self._repeat_at_ms or self._asked_ms + ASK_EVERY_MS

    def confirm(self, turn: Turn, *, by_peers: bool) -> int:
        """Accept the wall clock as correct, and return how many ms this advanced the clock that budgets use."""
        self.keep(turn)
        before_ms = self._judge.budget_time(turn.now)
        self._judge.confirm_clock(turn.now, by_peers=by_peers)
        after_ms = self._judge.budget_time(turn.now)
        turn.store(ClockCorrected(turn.now.wall_ms, before_ms, after_ms, by_peers))
        self.keep(turn)
        return after_ms - before_ms

    def missing(self, now: Now) -> tuple[bytes, ...]:
        """Return the peers that could confirm an untrusted clock, but have not reported the same time."""
        if not self._judge.clock_in_doubt:
            return ()
        members = {member for group in self._groups() for member in group.members}
        missing = members - self._agreeing(now) - {self._me}
        return tuple(node.identity for node in self._roster.nodes if node.identity in missing)

    def lacks_one_voucher(self, now: Now) -> bool:
        """Return True if the clock is untrusted, peers agree with it, none disagrees, and one more would do."""
        groups, agreeing = self._groups(), self._agreeing(now)
        if not self._judge.clock_in_doubt or not groups or len(agreeing) < len(self._clocks(now)):
            return False
        return all(
            len(agreeing.intersection(group.members)) >= max(1, min(group.t, len(group.members) - 1) - 1)
            for group in groups
        )

    def expects_date(self, now: Now) -> bool:
        """Return True if the owner's next approval will confirm the date, or the peers' first replies are due."""
        if not self._judge.clock_in_doubt:
            return False
        return self.lacks_one_voucher(now) or (self._queries <= _FIRST_QUERIES and not self._reports)

    def keep(self, turn: Turn) -> None:
        """Write the budget clock's state to the log when due, so that the clock survives a restart."""
        while (entry := self._judge.clock_entry(turn.now)) is not None:
            turn.store(entry)
        recovered = self._judge.recovery_entry(turn.now)
        if recovered is not None:
            turn.store(recovered)

    def _groups(self) -> list[_Group]:
        """Return the groups of nodes that must each confirm this node's clock, one group per wallet.

        Without a wallet, all nodes form one group. A lone node without a wallet has no group.
        """
        charters = [wallet.charter for wallet in self._wallets.values() if wallet.may_sign]
        if charters:
            return [_Group(tuple(m.identity for m in charter.members), charter.t) for charter in charters]
        everyone = tuple(node.identity for node in self._roster.nodes)
        return [_Group(everyone, len(everyone))] if len(everyone) > 1 else []

    def _clocks(self, now: Now) -> dict[bytes, int]:
        """Return the present time on the clock of each peer that has answered recently."""
        return {
            peer: report.clock_ms + now.monotonic_ms - report.monotonic_ms
            for peer, report in self._reports.items()
            if now.monotonic_ms - report.monotonic_ms <= FRESH_MS
        }

    def _agreeing(self, now: Now) -> set[bytes]:
        return {peer for peer, clock in self._clocks(now).items() if abs(clock - now.wall_ms) <= SLACK_MS}

    def _agreed(self, turn: Turn) -> bool:
        """Return True if, for every t-of-n wallet, min(t, n-1) other members report the same time as this node."""
        groups = self._groups()
        now = turn.now
        clocks = self._clocks(now)
        return bool(groups) and all(
            peers_agree(
                now.wall_ms,
                [clocks[member] for member in group.members if member in clocks],
                n=len(group.members),
                t=group.t,
            )
            for group in groups
        )
