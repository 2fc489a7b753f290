"""Holds clients' payments until the host can take them on, and gets the proof for those that have come too late.

No member has heard of a payment that waits here. So nothing is stored: its client repeats it.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable, Iterator
from itertools import islice

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.paying.ledger import Ledger
from cluster.features.channels.host.paying.pending import Pending, trouble
from cluster.features.channels.host.paying.telling import Teller
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.protocol.clients.payments import MAX_BATCH, PaymentNews, PayTrouble, Progress
from cluster.features.channels.protocol.members.orders import Judged, Refused
from cluster.features.channels.protocol.members.payment_orders import AskLapsed
from lightning.log.certificates import check_verdict
from lightning.log.paying import free_places, has_entered
from lightning.log.state import MAX_AHEAD, MAX_PAYMENTS, SHARED_PAYMENTS
from lightning.log.steps import Lapsed
from lightning.values import Refusal

MAX_UNDECIDED = MAX_ACTIVE = SHARED_PAYMENTS // 2
"""The most stored payments that wait for people, and the most others that no peer holds up. All fit the log."""

MAX_QUEUED, QUEUED_MS = 2_048, 120_000
"""How many payments of one client wait here, and for how long after its last repeat."""

MAX_FAILURES, FAILURES_MS = 2_048, 3_600_000
"""A client's payments wait while so many have failed in an hour, since each fills the members' disks for free."""

SPARE_ENTRIES = 8
"""How many entries before its `last_height` a payment takes its place in the log, in case some are full."""

_QUEUED = trouble(PayTrouble.BUSY, "the payment waits until earlier ones have ended")
_FAILING = trouble(
    PayTrouble.BUSY, f"{MAX_FAILURES:,} payments of this client failed in an hour; this one waits"
)
_FORGOTTEN = trouble(
    PayTrouble.FORGOTTEN,
    "the payment has ended, but the host has lost the proof; ask the payee if it was paid",
)


class Arrivals:
    """One queue for each client. They take turns."""

    def __init__(self, wallet: WalletParts, ledger: Ledger, teller: Teller) -> None:
        self._wallet, self._ledger, self._teller = wallet, ledger, teller
        self._queues: dict[bytes, OrderedDict[bytes, Pending]] = {}
        self._aside: dict[bytes, dict[bytes, Pending]] = {}
        """By client, the payments that are too late, or so nearly that only an idle log surely takes them."""
        self._failures: dict[bytes, deque[int]] = {}
        self.worker = Worker(self._choose)
        self._late: list[Pending] = []

    @property
    def is_empty(self) -> bool:
        """True if no payment waits."""
        return not any(self._queues.values()) and not any(self._aside.values())

    def find(self, client: bytes, payment_id: bytes) -> Pending | None:
        """Return a waiting payment that its client repeats, and keep it for longer."""
        if client not in self._queues:
            return None
        pending = self._queues[client].get(payment_id) or self._aside[client].get(payment_id)
        if pending is not None:
            pending.until_ms = self._wallet.context.now_ms + QUEUED_MS
        return pending

    def hurry(self, pending: Pending) -> None:
        """Put a payment first, since it only has to end."""
        if pending.id in self._queues[pending.client]:
            self._queues[pending.client].move_to_end(pending.id, last=False)

    def add(self, pending: Pending) -> None:
        """Queue a new payment. Raise Refusal if its client has too many."""
        queue = self._queues.setdefault(pending.client, OrderedDict())
        if len(queue) + len(self._aside.setdefault(pending.client, {})) >= MAX_QUEUED:
            raise Refusal(
                PayTrouble.BUSY, f"{MAX_QUEUED:,} payments of this client wait", "this one must follow"
            )
        pending.until_ms, pending.trouble = self._wallet.context.now_ms + QUEUED_MS, _QUEUED
        queue[pending.id] = pending

    def remove(self, payment_id: bytes) -> None:
        """Forget a payment, if it waits here."""
        for waiting in (*self._queues.values(), *self._aside.values()):
            waiting.pop(payment_id, None)

    def count_failure(self, client: bytes) -> None:
        """Note that a payment has failed."""
        self._failures.setdefault(client, deque(maxlen=MAX_FAILURES)).append(self._wallet.context.now_ms)

    def admit(self, uncounted: Callable[[], set[bytes]]) -> list[Pending]:
        """Store as many payments as the log has places for, and return them."""
        wallet = self._wallet
        if not any(self._queues.values()) or not self._wallet.log.is_working:
            return []
        held = uncounted()
        active = sum(
            p.progress is not Progress.UNDECIDED and p.id not in held for p in self._ledger.open.values()
        )
        logged = {paying.payment.id for paying in wallet.records.state.payments}
        room = min(
            MAX_ACTIVE - active, free_places(wallet.records.state) - len(self._ledger.open.keys() - logged)
        )
        admitted = []
        for pending in self._in_turns() if room > 0 else ():
            if pending.id not in logged and not self._can_enter(pending):
                self._aside[pending.client][pending.id] = pending
                continue
            self._ledger.start(pending)
            admitted.append(pending)
            if len(admitted) == room:
                break
        return admitted

    def review(self) -> None:
        """Forget the payments that nobody repeats, and queue again those that were set aside and can enter now."""
        now_ms = self._wallet.context.now_ms
        for waiting in (*self._queues.values(), *self._aside.values()):
            for payment_id in [i for i, pending in waiting.items() if pending.until_ms < now_ms]:
                del waiting[payment_id]
        for client, aside in self._aside.items():
            for pending in [pending for pending in aside.values() if self._can_enter(pending)]:
                self._queues[client][pending.id] = aside.pop(pending.id)
        self.find_late()

    def set_aside(self) -> list[Pending]:
        """Return the payments that are too late for the log, or nearly."""
        return [pending for aside in self._aside.values() for pending in aside.values()]

    def find_late(self) -> None:
        """Choose the payments about which members are asked next, since their `last_height` has passed."""
        height, now_ms = self._wallet.records.state.height, self._wallet.context.now_ms
        late = (
            pending
            for pending in self.set_aside()
            if pending.payment.last_height <= height and (pending.ask_at_ms or 0) <= now_ms
        )
        if not self.worker.is_busy:
            self._late = list(islice(late, MAX_BATCH))

    def _in_turns(self) -> Iterator[Pending]:
        """Take the oldest payment of each client in turn."""
        while clients := [c for c, queue in self._queues.items() if queue and not self._fails_too_often(c)]:
            for client in clients:
                queue = self._queues[client] = self._queues.pop(client)  # the next call starts with another
                yield queue.popitem(last=False)[1]

    def _fails_too_often(self, client: bytes) -> bool:
        failures = self._failures.get(client, deque())
        if len(failures) < MAX_FAILURES or self._wallet.context.now_ms - failures[0] >= FAILURES_MS:
            return False
        next(iter(self._queues[client].values())).trouble = _FAILING
        return True

    def _can_enter(self, pending: Pending) -> bool:
        """Return True if the log surely takes a payment in time. Otherwise note why it waits."""
        records, payment = self._wallet.records, pending.payment
        left = payment.last_height - (records.state.height + 1)
        if obstacle := self._obstacle(pending, left):
            pending.trouble = obstacle
            return False
        return left >= SPARE_ENTRIES or (
            left >= 0 and records.pending is None and self._wallet.log.is_at_rest
        )

    def _obstacle(self, pending: Pending, left: int) -> Refused | None:
        if left >= MAX_AHEAD:
            reason = f"the request names a height {left:,} entries ahead of the log, and the limit is {MAX_AHEAD:,}"
            return trouble(PayTrouble.BAD_REQUEST, reason)
        return _FORGOTTEN if has_entered(self._wallet.records.state, pending.payment) else None

    def _choose(self) -> Action | None:
        wallet = self._wallet
        if self._late:
            return self._prove_lapsed if self._wallet.log.is_working else None
        # The state forgets payments only as the log grows, which nothing else may make it do.
        state = wallet.records.state
        is_stuck = (
            any(self._queues.values()) and len(state.payments) < MAX_PAYMENTS and free_places(state) <= 0
        )
        return wallet.log.commit if is_stuck and self._wallet.log.is_working else None

    def _prove_lapsed(self) -> Job[None]:
        wallet, late, self._late = self._wallet, self._late, []

        def is_valid(index: int, member: int, judged: Judged) -> bool:
            try:
                check_verdict(wallet.group, Lapsed(late[index].payment), judged.verdict)
            except Refusal:
                return False
            return judged.verdict.member == member

        if any(pending.payment.last_height == wallet.records.state.height for pending in late):
            yield from wallet.log.commit()  # members state `Lapsed` only above that height
        orders = [AskLapsed(pending.request.signed) for pending in late]
        outcomes = yield from wallet.rounds.ask_each(orders, Judged, need=wallet.group.w, is_valid=is_valid)
        news: dict[bytes, list[PaymentNews]] = {}
        for pending, answers in zip(late, outcomes, strict=True):
            if len(answers.good) >= wallet.group.w:
                self.remove(pending.id)
                verdicts = tuple(judged.verdict for _, judged in sorted(answers.good.items()))
                lapsed = PaymentNews(pending.id, Progress.LAPSED, lapsed=verdicts)
                news.setdefault(pending.client, []).append(lapsed)
            else:
                pending.pause(wallet.context.now_ms)
                pending.trouble = shown(wallet.rounds.failure(answers, wallet.group.w))
        for client, told in news.items():
            self._teller.send(client, told)
