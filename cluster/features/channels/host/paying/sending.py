"""Chooses the HTLCs of approved payments, oldest payment first, and tries other routes when some fail."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import cached_property
from hashlib import sha256

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.paying import planning
from cluster.features.channels.host.paying.attempts import Attempt, Attempts
from cluster.features.channels.host.paying.judging import WAS_WITHDRAWN, why_stopped
from cluster.features.channels.host.paying.ledger import Ledger
from cluster.features.channels.host.paying.lines import MAX_ASIDE, Lines
from cluster.features.channels.host.paying.pending import TRY_FOR_MS, Pending, trouble
from cluster.features.channels.host.paying.planning import Later
from cluster.features.channels.host.paying.telling import Teller
from cluster.features.channels.host.troubles import shown, unexpected
from cluster.features.channels.host.updating.htlcs import Outgoing, Usable
from cluster.features.channels.protocol.clients.payments import PayTrouble, Progress
from lightning.log import queries
from lightning.log.capacity import check_dust, is_small
from lightning.log.paying import unspent_msat
from lightning.log.state import MAX_PARTS, MAX_PAYMENTS, SHARED_PAYMENTS, Paying, Payment, State
from lightning.log.validator import known_channel
from lightning.routing.finding import FirstHop, Wish
from lightning.routing.routes import Route, onion_for
from lightning.routing.search import MAX_WORK
from lightning.terms import Htlc
from lightning.values import MAX_HTLCS, Refusal

MAX_ROUNDS = 24
"""How often routes are sent for one payment. Each time uses up locks of the channel's book."""

MAX_VAIN_SEARCHES = 8
"""The most searches without a result for one entry, which the other payments wait for."""

MAX_ENTRY_WORK = 4 * MAX_WORK
"""The work after which an entry starts no search. The host does nothing else meanwhile, for about half a second."""

RETRY_MS, _WORK_PER_MS = 400, 100
"""A payment pauses after a search without a result, and for longer after a costly one, so that others get a turn."""

_STUCK_MS = 1_000
_CROWDED = trouble(PayTrouble.TIMEOUT, "too many payments wait for stuck channels; see `assent channel list`")


class _Room:
    """What the channels can still take in one entry."""

    def __init__(self, state: State, usable: Usable, has_peer: bool) -> None:
        self._has_peer = has_peer
        self.state, self._usable = state, usable
        self._amounts: dict[bytes, list[int]] = defaultdict(list)
        self.vain_searches = self.work = 0

    @cached_property
    def hops(self) -> dict[bytes, FirstHop]:
        """What is left in each channel."""
        return {channel.id: planning.first_hop(channel) for channel in self._usable()}

    @property
    def is_full(self) -> bool:
        """True if a peer is there, but no channel has a free slot in this entry."""
        return self._has_peer and not any(hop.slots for hop in self.hops.values())

    def lacks(self, awaited: Mapping[bytes, FirstHop | None]) -> bool:
        """Return True if one of these channels has no free slot, or if all are as they were."""
        hops = {channel_id: self.hops.get(channel_id) for channel_id in awaited}
        return hops == awaited or not all(hop and hop.slots for hop in hops.values())

    def hops_for(self, msat: int) -> list[FirstHop]:
        """Return the channels for a payment. A small one avoids those that are full of dust, unless all are."""
        hops = list(self.hops.values())
        if len(hops) < 2 or not is_small(msat):
            return hops
        return [hop for hop in hops if self._takes_dust(hop.channel_id, msat)] or hops

    def _takes_dust(self, channel_id: bytes, msat: int) -> bool:
        try:
            check_dust(self.state, known_channel(self.state, channel_id), [*self._amounts[channel_id], msat])
        except Refusal:
            return False
        return True

    def take(self, routes: Sequence[Route]) -> None:
        """Reserve capacity for all routes, or raise Later."""
        amounts = {route.channel_id: list(self._amounts[route.channel_id]) for route in routes}
        for route in routes:
            amounts[route.channel_id].append(route.sent_msat)
        try:
            for channel_id, amounts_msat in amounts.items():
                queries.check_room(self.state, known_channel(self.state, channel_id), amounts_msat)
        except Refusal as refusal:
            raise Later(PayTrouble.NO_CAPACITY, refusal.reason, list(amounts)) from None
        self._amounts |= amounts
        for route in routes:
            hop = self.hops[route.channel_id]
            left_msat = hop.spendable_msat - route.sent_msat
            self.hops[route.channel_id] = hop._replace(spendable_msat=left_msat, slots=hop.slots - 1)


class Sending:
    """The attempts of all approved payments."""

    def __init__(self, wallet: WalletParts, ledger: Ledger, teller: Teller, lines: Lines) -> None:
        self._wallet, self._ledger, self._teller = wallet, ledger, teller
        self._attempts: dict[bytes, Attempts] = {}
        self._by_hash: dict[bytes, Pending] = {}
        """The log approves one payment of a hash at a time."""
        self._freed_at_ms = 0
        self._lines = lines
        self._has_jam = False
        self._was_full = False
        """True if a queue found no free slot. The log then looks again after each entry, and once a second."""
        self._aside_since_ms: dict[bytes, int] = {}
        self.stuck: set[bytes] = set()
        """The payments whose clients are told unasked that they leave their places to others."""

    def aside(self) -> set[bytes]:
        """Return the ids of the payments that leave their places to others: a peer has their HTLCs, or is slow."""
        state, now_ms = self._wallet.records.state, self._wallet.context.now_ms
        waiting = self._lines.aside(self._attempts, now_ms)
        return {held.payment.id for held in state.payments if held.parts}.union(waiting)

    def jammed(self, client: bytes) -> tuple[bytes, ...]:
        """Return the channels for which a client should keep further payments back."""
        state, now_ms = self._wallet.records.state, self._wallet.context.now_ms
        if not self._has_choice():
            return ()
        found = self._lines.full(self._attempts, now_ms) | self._lines.failing(client, now_ms)
        return tuple(sorted(filter(state.channel, found)))

    def review(self) -> None:
        """Have the next entry built if a payment should look for routes again."""
        if self._has_choice():
            self._make_space()
            self._tell_stuck()
        if not self._was_full and any(attempts.is_waiting for attempts in self._attempts.values()):
            self._wallet.log.wake()

    def fill(self, state: State, usable: Usable) -> list[Outgoing]:
        """Return the HTLCs to add to `state`, and stop the payments that cannot succeed."""
        has_peer = any(hosted.takes_htlcs for hosted in self._wallet.channels.values())
        room, htlcs = _Room(state, usable, has_peer), []
        for held in sorted(state.payments, key=lambda held: self._rank(held, room)):
            pending = self._ledger.of(held.payment)
            if pending is None or not held.is_approved:
                continue
            self._by_hash[held.payment.payment_hash] = pending
            if held.preimage is not None:
                self.fulfilled(held.payment.payment_hash, held.preimage)
            if self._wallet.context.desk.is_withdrawn(pending.request):
                self._ledger.stop(pending, WAS_WITHDRAWN)
            if pending.stop or pending.preimage or held.sent_msat:
                self._attempts.pop(pending.id, None)
            elif pending.progress is Progress.SENDING:
                htlcs += self._advance(pending, held, room)
        self._was_full = len(self._attempts) > MAX_HTLCS and room.is_full
        return htlcs

    def dropped(self, htlc: Outgoing, refusal: Refusal) -> None:
        """Learn that an HTLC of the last `fill` is not in the entry."""
        if (attempts := self._attempts.get(htlc.payment)) is not None:
            attempts.out.pop(sha256(htlc.onion).digest(), None)
            self._wait(self._ledger.open[htlc.payment], attempts, Later(PayTrouble.BUSY, refusal.reason))

    def fulfilled(self, payment_hash: bytes, preimage: bytes) -> None:
        """Learn a verified preimage, of which the client hears before the payment ends."""
        pending = self._by_hash.get(payment_hash)
        if pending is not None and pending.preimage is None:
            pending.preimage = preimage
            self._teller.note(pending)
            if (attempts := self._attempts.get(pending.id)) is not None:
                context = self._wallet.context
                self._lines.note_paid((it.route.channel_id for it in attempts.out.values()), context.now_ms)
                attempts.note_paid(context.graph, context.turn.now.wall_ms // 1_000)

    def failed(self, htlc: Htlc, reason: bytes, code: int) -> None:
        """Keep the peer's reason until the HTLC leaves the state."""
        pending = self._by_hash.get(htlc.payment_hash)
        attempts = None if pending is None else self._attempts.get(pending.id)
        if attempts is not None and (attempt := attempts.out.get(htlc.onion_hash)) is not None:
            attempt.has_failed, attempt.reason = True, None if code else reason

    def forget(self, payment: Payment, was_sent: bool) -> None:
        """Drop what is known of a payment that has ended."""
        self._attempts.pop(payment.id, None)
        if (pending := self._by_hash.get(payment.payment_hash)) is not None and pending.id == payment.id:
            del self._by_hash[payment.payment_hash]
        if was_sent:
            self._freed_at_ms = self._wallet.context.now_ms

    def _has_choice(self) -> bool:
        return len(self._wallet.records.state.channels) > 1

    def _make_space(self) -> None:
        """Stop the oldest payments that wait for slow channels if they are too many."""
        state, now_ms, known = self._wallet.records.state, self._wallet.context.now_ms, self._ledger.open
        waiting = self._lines.aside(self._attempts, now_ms)
        places = MAX_PAYMENTS - SHARED_PAYMENTS - sum(bool(held.parts) for held in state.payments)
        for payment_id in waiting[: max(0, len(waiting) - min(MAX_ASIDE, places))]:
            if payment_id in known:
                self._ledger.stop(known[payment_id], _CROWDED)

    def _tell_stuck(self) -> None:
        now_ms, known, before = self._wallet.context.now_ms, self._ledger.open, self._aside_since_ms
        self._has_jam = bool(self._lines.full(self._attempts, now_ms))
        self._aside_since_ms = {key: before.get(key, now_ms) for key in self.aside() & known.keys()}
        stuck = {key for key, ms in self._aside_since_ms.items() if self._has_jam or now_ms - ms >= _STUCK_MS}
        told, self.stuck = self.stuck, stuck if len(stuck) >= MAX_HTLCS else set()
        for payment_id in sorted(self.stuck - told):
            self._teller.note(known[payment_id])

    def _rank(self, held: Paying, room: _Room) -> int:
        """Put last, in turns, the payments whose search would likely be in vain. An entry has only a few of those."""
        attempts = self._attempts.get(held.payment.id)
        return attempts.search_at_ms if attempts and attempts.awaited and room.lacks(attempts.awaited) else 0

    def _advance(self, pending: Pending, held: Paying, room: _Room) -> list[Outgoing]:
        context, attempts = self._wallet.context, self._attempts.get(pending.id)
        if attempts is None and held.parts:  # from before a restart
            return []
        is_in_line = attempts is not None and attempts.is_waiting and not attempts.out
        if is_in_line and room.is_full and context.now_ms < pending.until_ms:
            return []
        try:
            if attempts is None:
                payable = planning.payable_of(self._wallet, pending.invoice.text, pending.payment.msat)
                attempts = self._attempts[pending.id] = Attempts(payable)
            attempts.conclude(context.graph, room.state, held, context.turn.now.wall_ms // 1_000)
            if not attempts.left_msat:
                return []
            self._check_time(pending, attempts)
            if (routes := self._routes(held, attempts, room, pending.ordered.channel)) and len(
                room.state.channels
            ) > 1:
                pending.channel = routes[0].channel_id
            return self._send(pending, attempts, routes)
        except Later as later:
            assert attempts is not None
            if later.channel_ids and len(room.state.channels) > 1:
                attempts.awaited = {key: room.hops.get(key) for key in later.channel_ids}
                pending.channel = later.channel_ids[0]
            self._wait(pending, attempts, later)
        except Refusal as refusal:
            reason = refusal.reason if attempts is None else attempts.explained(refusal.reason)
            self._ledger.stop(pending, trouble(refusal.tag, reason))
        except Exception as fault:  # it would come back with every entry, and so halt all channels
            self._ledger.stop(pending, shown(unexpected(fault)))
        return []

    def _check_time(self, pending: Pending, attempts: Attempts) -> None:
        """Raise Refusal if no further attempt may start. Waiting behind payments that succeed does not count."""
        planning.check_unexpired(self._wallet, attempts.payable)
        if stop := why_stopped(self._wallet, pending):
            raise Refusal(stop.tag, stop.reason)
        waits = pending.trouble
        if not attempts.rounds and waits is not None and waits.tag != PayTrouble.PEER_AWAY:
            pending.until_ms = max(pending.until_ms, self._freed_at_ms + TRY_FOR_MS)
        if attempts.rounds >= MAX_ROUNDS:
            raise Refusal(PayTrouble.NO_ROUTE, f"{MAX_ROUNDS} attempts have failed")
        if self._wallet.context.now_ms < pending.until_ms:
            return
        if waits is not None:
            tag = PayTrouble.TIMEOUT if waits.tag == PayTrouble.BUSY else waits.tag
            raise Refusal(tag, f"{waits.reason[:300]} (the payment waited {TRY_FOR_MS // 1_000} s)")
        raise Refusal(PayTrouble.TIMEOUT, f"no attempt succeeded within {TRY_FOR_MS // 1_000} s")

    def _routes(self, held: Paying, attempts: Attempts, room: _Room, only: bytes | None) -> list[Route]:
        """Return routes for all that is left, and reserve their capacity. Return none if it is not this one's turn."""
        wallet, now_ms = self._wallet, self._wallet.context.now_ms
        if room.is_full:
            raise planning.why_later(wallet, ())
        # Only its first search shows whether a payment can pass those for a jammed channel.
        may_pass = self._has_jam and not attempts.search_at_ms
        if (
            (room.vain_searches >= MAX_VAIN_SEARCHES and not may_pass)
            or room.work >= MAX_ENTRY_WORK
            or now_ms < attempts.search_at_ms
        ):
            attempts.is_waiting = True
            return []
        left_msat, tip = attempts.left_msat, planning.known_tip(wallet)
        fee_msat = unspent_msat(held) - left_msat
        wish = Wish(
            attempts.payable, left_msat, fee_msat, tip, held.payment.last_block, wallet.context.node_id
        )
        room.vain_searches, attempts.failed.work = room.vain_searches + 1, 0
        try:
            routes = planning.plan(wallet, room.state, wish, room.hops_for(left_msat), attempts.failed, only)
        finally:
            room.work += attempts.failed.work
            attempts.search_at_ms = now_ms + RETRY_MS + attempts.failed.work // _WORK_PER_MS
        if len(held.parts) + len(routes) > MAX_PARTS:
            raise Refusal(PayTrouble.NO_ROUTE, f"the known routes would need more than {MAX_PARTS} parts")
        # An HTLC that is committed to a silent peer stays pending until that peer returns.
        if [route for route in routes if wallet.channels[route.channel_id].ping_if_quiet()]:
            attempts.search_at_ms = 0
            raise Later(PayTrouble.BUSY, "the peer has yet to answer a ping")
        room.take(routes)
        room.vain_searches, attempts.search_at_ms = room.vain_searches - 1, 0
        return routes

    def _send(self, pending: Pending, attempts: Attempts, routes: Sequence[Route]) -> list[Outgoing]:
        htlcs, payment = [], pending.payment
        for route in routes:
            onion = onion_for(route, attempts.payable, self._wallet.context.turn.random())
            attempts.out[sha256(onion.packet).digest()] = Attempt(route, onion.secrets)
            htlcs.append(
                Outgoing(
                    route.channel_id,
                    payment.id,
                    route.sent_msat,
                    payment.payment_hash,
                    route.expiry,
                    onion.packet,
                )
            )
        if routes:
            attempts.awaited = {}
            attempts.rounds, attempts.is_waiting, pending.trouble = attempts.rounds + 1, False, None
        return htlcs

    def _wait(self, pending: Pending, attempts: Attempts, later: Later) -> None:
        attempts.is_waiting = True
        if pending.trouble is None or pending.trouble.reason != later.reason:
            pending.trouble = shown(later)
            if later.tag != PayTrouble.BUSY:
                self._teller.note(pending)
