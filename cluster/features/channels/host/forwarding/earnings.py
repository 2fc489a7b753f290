"""Lists the forwards that have moved money, in the order in which they left the certified state."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Container, Sequence

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.protocol.accounts import (
    ForwardAccount,
    ForwardCursor,
    ForwardEnd,
    as_it_stands,
)
from cluster.features.channels.protocol.clients.payments import MAX_BATCH, ForwardPage
from lightning.log.forwarding import with_preimages
from lightning.log.state import Forwarding, ForwardStage, State
from lightning.log.steps import CertifiedEntry, Fact, FactKind, Preimage, Seen, Step
from lightning.preimages import hash_of

FORWARDED, _LAST = "forwarded", b"last"


class Earnings:
    """Stores one record for each forward, in the commit that stores the first state without it."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self._list = wallet.shelves.add(FORWARDED, tuple[ForwardEnd, int, int])
        self._booked = wallet.shelves.add("forwards-booked", int)
        """By the name of each client that has asked, how many it has booked, in whole pages."""
        self._missed = wallet.shelves.add("missed-forwards", bool)
        """Members report nothing about an incoming channel that has left the log."""
        self._end: ForwardCursor | None = None

    def account(self) -> ForwardAccount | None:
        """Return what a status says about forwards."""
        wallet, end = self._wallet, self._last()
        state, is_on = wallet.records.state, any(it.forward_terms for it in wallet.members.reports().values())
        if not (is_on or end.count or state.forwards):
            return None
        return ForwardAccount(wallet.context.identity, end, self.missed(state))

    def missed(self, state: State) -> tuple[bytes, ...]:
        """Return the ids of a state's forwards whose incoming HTLC the peer has taken back."""
        if not state.forwards:
            return ()
        reports, f = self._wallet.members.reports().values(), self._wallet.group.f
        counts = Counter(key for report in reports for key in set(report.missed_forwards))
        ids = (held.forward.id for held in state.forwards)
        return tuple(key for key in ids if counts[key] > f or key in self._missed.open)

    def page(self, after: ForwardCursor, client: bytes) -> ForwardPage:
        """Return the forwards after a cursor. One from before this host was restored gets the first page."""
        start = after.count if self._cursor(_key(after.count)) == after else 0
        name, booked = self._wallet.context.roster.name_of(client).encode(), start - start % MAX_BATCH
        if self._booked.open.get(name) != booked:
            self._booked.put(booked, name, is_open=True)
        if not start:  # the oldest may be deleted
            numbers = range(1, self._last().count)
            start = bisect_left(numbers, True, key=lambda number: bool(self._list.get(_key(number))))
        stop = min(self._last().count, start + MAX_BATCH)
        items = (self._list.get(_key(number)) for number in range(start + 1, stop + 1))
        return ForwardPage(tuple(item[0] for item in items if item), self._cursor(_key(stop)))

    def may_delete(self, key: bytes) -> bool:
        """Return True for a record before the cursor of every present client that reads the list."""
        names, booked = (it.name.encode() for it in self._wallet.context.roster.clients), self._booked.open
        return int.from_bytes(key) < min((booked[name] for name in names if name in booked), default=0)

    def with_late_preimages(self, before: State, proof: CertifiedEntry | None) -> State:
        """Return `before` with the preimages that members may have used in a channel that has just left the log."""
        state, steps = self._wallet.records.state, () if proof is None else proof.entry.steps
        if all(state.channel(held.forward.incoming.channel) for held in before.forwards):
            return before
        known = [step.preimage for step in steps if isinstance(step, Preimage)]
        known += (each for report in self._wallet.members.reports().values() for each in report.preimages)
        return with_preimages(before, {hash_of(preimage): preimage for preimage in known})

    def follow(self, before: State, proof: CertifiedEntry | None, missed: Container[bytes]) -> None:
        """Store what has become of the forwards of `before`."""
        state = self._wallet.records.state
        for held in before.forwards:
            key, end = held.forward.id, as_it_stands(held, missed)
            if state.forwarding(key) is None:
                self._add(end if proof is None else replace(end, is_sent=_is_sent(held, proof.entry.steps)))
                if key in self._missed.open:
                    self._missed.drop(key)
            elif not (
                end.is_received or key in self._missed.open or state.channel(held.forward.incoming.channel)
            ):
                self._missed.put(True, key, is_open=True)

    def _add(self, end: ForwardEnd) -> None:
        if end.is_received or end.is_sent:
            last, dated = self._last(), replace(end, at_ms=self._wallet.context.turn.now.wall_ms)
            self._end = new = ForwardCursor(last.count + 1, last.msat + end.msat, end.forward.id)
            self._list.put((dated, new.count, new.msat), _key(new.count), _LAST, is_open=False)

    def _last(self) -> ForwardCursor:
        self._end = self._end or self._cursor(_LAST)
        return self._end

    def _cursor(self, key: bytes) -> ForwardCursor:
        item = self._list.get(key)
        return ForwardCursor() if item is None else ForwardCursor(item[1], item[2], item[0].forward.id)


def _key(number: int) -> bytes:
    return number.to_bytes(8)


def _is_sent(held: Forwarding, steps: Sequence[Step]) -> bool:
    """Return True if the peer has our HTLC of a forward that these steps have removed."""
    gone = Fact(held.forward.channel, FactKind.HTLC_GONE, held.htlc_id)
    is_gone = any(isinstance(step, Seen) and step.fact == gone for step in steps)
    return held.stage in (ForwardStage.ADDED, ForwardStage.PAID) and not is_gone
