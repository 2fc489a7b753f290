"""Lets a phone ask its online peers how long they have known of a change, since it hardly runs itself.

The query is a `ClockAsk`, and the signed answer a `ClockReply`, with the change's id as the header's request id.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import ClockAsk, ClockReply, Kind
from cluster.protocol.wallets.wallet import Wallet

ASK_EVERY_MS = 10_000
"""How often a phone asks for an age. It asks about one change at a time."""

ANSWER_EVERY_MS = 1_000
"""The shortest interval between answers to one peer."""

ALONE_AFTER_MS = 60_000
"""How long a phone asks without any answer before it concludes that no online signer is left."""


@dataclass(frozen=True, slots=True)
class Age:
    """How long a change has been known, according to the peers `witnesses`, or else to this phone's own clock."""

    ms: int
    witnesses: tuple[bytes, ...] = ()


def witnessed_age(reports: Mapping[bytes, int], wallets: Iterable[Wallet]) -> Age | None:
    """Return the age that peers' `reports` support, or None if no member of a wallet reported one.

    In each t-of-n wallet, min(t, n-1) members must report at least that age, or all who reported if they are fewer.
    """
    ages: list[int] = []
    witnesses: set[bytes] = set()
    for charter in (wallet.charter for wallet in wallets):
        members = [member.identity for member in charter.members if member.identity in reports]
        if members:
            oldest_first = sorted((reports[member] for member in members), reverse=True)
            ages.append(oldest_first[: min(charter.t, charter.n - 1)][-1])
            witnesses.update(members)
    return Age(min(ages), tuple(sorted(witnesses))) if ages else None


class AgeHandler:
    """Asks the online peers for the ages of changes, and answers such queries."""

    def __init__(self, me: bytes, boot_id: bytes, wallets: Mapping[bytes, Wallet]) -> None:
        self._me = me
        self._boot_id = boot_id
        self._wallets = wallets
        self.sources: list[Callable[[bytes, Turn], int | None]] = []
        """Functions that return a change's age by its id, or None if they do not know it. A phone has none."""
        self._reports: dict[bytes, dict[bytes, int]] = {}
        self._answered_ms: dict[bytes, int] = {}
        self._asked_ms: int | None = None
        self._queries = 0
        self._is_answered = False

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a peer's query or answer, whose signature and sender the caller has checked."""
        header, body = message.header, message.body
        if isinstance(body, ClockAsk):
            self._answer(message, turn)
        elif isinstance(body, ClockReply) and (body.asker, body.asker_boot_id) == (self._me, self._boot_id):
            charters = (wallet.charter for wallet in self._wallets.values())
            self._is_answered |= any(charter.participant(header.sender) is not None for charter in charters)
            if header.request_id in self._reports:
                self._reports[header.request_id][header.sender] = body.clock_ms

    def _answer(self, query: Message, turn: Turn) -> None:
        header, now_ms = query.header, turn.now.monotonic_ms
        last_ms = self._answered_ms.get(header.sender)
        if not self.sources or (last_ms is not None and now_ms - last_ms < ANSWER_EVERY_MS):
            return
        self._answered_ms[header.sender] = now_ms
        # An unknown change has the age 0. Silence would make the phone use its own clock.
        age_ms = max(source(header.request_id, turn) or 0 for source in self.sources)
        reply = ClockReply(header.sender, header.boot_id, 0, age_ms)
        for coordinator in turn.coordinators:
            turn.send(Kind.CLOCK_SAID, coordinator, reply, request_id=header.request_id)

    def ask(self, change_ids: Sequence[bytes], turn: Turn) -> None:
        """Ask for the age of the next of these changes, if a query is due. Pass every change that waits."""
        now_ms = turn.now.monotonic_ms
        self._reports = {change_id: self._reports.get(change_id, {}) for change_id in change_ids}
        if not change_ids:
            self._queries = 0
        elif self._asked_ms is None or now_ms - self._asked_ms >= ASK_EVERY_MS:
            change_id = change_ids[self._queries % len(change_ids)]
            self._asked_ms = now_ms
            self._queries += 1
            for coordinator in turn.coordinators:
                turn.send(Kind.CLOCK_ASK, coordinator, ClockAsk(0), request_id=change_id)

    def due(self) -> int | None:
        """Return the time of the next query on the monotonic clock, or None."""
        return self._asked_ms + ASK_EVERY_MS if self._reports and self._asked_ms is not None else None

    def age_of(self, change_id: bytes, own_ms: int, checked_ms: int | None) -> Age | None:
        """Return a change's age, or None while it is unknown. It never rests on one party's word.

        Args:
            own_ms: the age by this phone's wall clock. Peers cannot report a greater one.
            checked_ms: that part of it whose start and end a coordinator's clock has confirmed, if any. It counts
                once no peer has answered any query for `ALONE_AFTER_MS`.
        """
        if self._queries > ALONE_AFTER_MS // ASK_EVERY_MS and not self._is_answered:
            return None if checked_ms is None else Age(max(0, checked_ms))
        age = witnessed_age(self._reports.get(change_id, {}), self._wallets.values())
        return None if age is None else Age(min(age.ms, max(0, own_ms)), age.witnesses)
