"""Peers' clocks: what lets a node's budgets go by its wall clock again after a restart or a jump.

Setting one machine's clock gains nothing, because the policy's time believes a jump only when enough other
nodes say the same time. Their letters come through the coordinator, which may drop or delay them: each
names the boot id and the attempt that it answers, and counts only until the next question: one that was kept back
for days would agree with a clock that was set back by as many. Before there is a wallet nobody knows how many nodes may
be evil: then all others of the roster must agree.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.judge.judgement import Judge
from cluster.machine.turn import Turn
from cluster.messages.codec import Message
from cluster.messages.kinds import ClockAsk, ClockSaid, Kind
from cluster.peers.answer_rate import Answering
from cluster.requests.approvals import CLOCK_SKEW_MS, check_peer, open_carried
from cluster.roster.roster import Roster
from cluster.wallets.wallet import Wallet
from policy.budget.clock import peers_agree

ASK_EVERY_MS = 20_000
"""How often a node in doubt asks."""

ANSWER_EVERY_MS = 5_000
"""How often one life of an asker is answered at most."""

FRESH_MS = 60_000
"""How long an answer counts."""

_CARRIED = frozenset({Kind.CLOCK_ASK, Kind.CLOCK_SAID})


@dataclass(frozen=True, slots=True)
class _Heard:
    """What a peer's clock said, and when that came on this node's monotonic clock."""

    clock_ms: int
    monotonic_ms: int


@dataclass(frozen=True, slots=True)
class _Circle:
    """Nodes (identity keys, this one among them) of which fewer than t are evil."""

    members: tuple[bytes, ...]
    t: int


class ClockHandler:
    """Asks the other nodes for the time while this one's clock is in doubt, and answers them."""

    def __init__(
        self, roster: Roster, me: bytes, boot_id: bytes, judge: Judge, wallets: Mapping[bytes, Wallet]
    ) -> None:
        self._roster = roster
        self._me = me
        self._boot_id = boot_id
        self._judge = judge
        self._wallets = wallets
        self._heard: dict[bytes, _Heard] = {}
        self._answering = Answering(ANSWER_EVERY_MS)
        self._asked_ms: int | None = None
        self._attempts = 0

    def receive(self, message: Message, turn: Turn) -> None:
        """What the coordinator carries: another node's question, or its answer to this one."""
        inner = open_carried(message.body, _CARRIED, "about a clock")
        check_peer(inner, self._me, self._roster, "clock-stranger")
        if isinstance(inner.body, ClockAsk):
            expired = inner.header.expires_at_ms + CLOCK_SKEW_MS < turn.now.wall_ms
            if not expired and self._answering.due(inner, inner.body.attempt, turn.now.monotonic_ms):
                self._answer(inner, inner.body.attempt, turn)
        elif isinstance(inner.body, ClockSaid):
            self._receive(inner.header.sender, inner.body, turn)

    def _answer(self, asked: Message, attempt: int, turn: Turn) -> None:
        said = ClockSaid(asked.header.sender, asked.header.boot_id, attempt, turn.now.wall_ms)
        for coordinator in turn.coordinators:
            turn.send(Kind.CLOCK_SAID, coordinator, said)

    def _receive(self, peer: bytes, said: ClockSaid, turn: Turn) -> None:
        """An answer to another node, to an earlier life of this one, or to an older question, says nothing here."""
        asked = (self._me, self._boot_id, self._attempts)
        if (said.asker, said.asker_boot_id, said.attempt) == asked:
            self._heard[peer] = _Heard(said.clock_ms, turn.now.monotonic_ms)

    def tick(self, turn: Turn) -> bool:
        """Ask again where the clock is in doubt; whether enough peers agree with the wall clock now."""
        if not self._judge.clock_in_doubt:
            if self._asked_ms is not None:
                # The question is closed: an answer that was kept back for days is to none.
                self._attempts += 1
            self._heard.clear()
            self._asked_ms = None
            return False
        if self._agreed(turn):
            return True
        due = self._asked_ms is None or turn.now.monotonic_ms - self._asked_ms >= ASK_EVERY_MS
        if due and self._circles():
            self._asked_ms = turn.now.monotonic_ms
            self._attempts += 1
            for coordinator in turn.coordinators:
                turn.send(Kind.CLOCK_ASK, coordinator, ClockAsk(self._attempts))
        return False

    def due(self) -> int | None:
        """When to come again, on the monotonic clock."""
        return None if self._asked_ms is None else self._asked_ms + ASK_EVERY_MS

    def confirm(self, turn: Turn, *, by_peers: bool) -> int:
        """The wall clock is right; how far, in ms, the policy's time went forwards by that."""
        self.keep(turn)
        before_ms = self._judge.budget_time(turn.now)
        self._judge.confirm_clock(turn.now, by_peers=by_peers)
        self.keep(turn)
        return self._judge.budget_time(turn.now) - before_ms

    def keep(self, turn: Turn) -> None:
        """Remember of the clock what a restart must know."""
        while (entry := self._judge.clock_entry(turn.now)) is not None:
            turn.store(entry)
        recovered = self._judge.recovery_entry(turn.now)
        if recovered is not None:
            turn.store(recovered)

    def _circles(self) -> list[_Circle]:
        """The members of each wallet, or all nodes before there is one; none where this node is alone."""
        charters = [wallet.charter for wallet in self._wallets.values() if wallet.may_sign]
        if charters:
            return [_Circle(tuple(m.identity for m in charter.members), charter.t) for charter in charters]
        everyone = tuple(node.identity for node in self._roster.nodes)
        return [_Circle(everyone, len(everyone))] if len(everyone) > 1 else []

    def _agreed(self, turn: Turn) -> bool:
        """Whether in each circle min(t, n-1) others say this node's time."""
        circles = self._circles()
        now = turn.now
        clocks = {
            peer: heard.clock_ms + now.monotonic_ms - heard.monotonic_ms
            for peer, heard in self._heard.items()
            if now.monotonic_ms - heard.monotonic_ms <= FRESH_MS
        }
        return bool(circles) and all(
            peers_agree(
                now.wall_ms,
                [clocks[member] for member in circle.members if member in clocks],
                n=len(circle.members),
                t=circle.t,
            )
            for circle in circles
        )
