"""Column-oriented storage for the entries of signed spends ("bookings"), compact enough for a million of them.

A ledger is append-only. Immutable views (`policy.budget.book.Book`) share one ledger, and each view ignores the
entries beyond its own length.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterable, MutableSequence, Sequence
from typing import cast

from policy.budget.bookings import EVER_MS, WALLET, Booked, Booking, Party, Scope
from policy.budget.series import Series, push
from taproot import OutPoint

_NO_HEIGHT = -1

FEW = 8
"""A recipient or grant with up to this many spends is indexed by a plain list; its prefix sums are built on demand."""

type _Few = int | array[int]


def _coin(outpoint: OutPoint) -> bytes:
    return outpoint.txid + outpoint.vout.to_bytes(4, "big")


def _outpoint(coin: bytes) -> OutPoint:
    return OutPoint(coin[:-4], int.from_bytes(coin[-4:], "big"))


def _each(few: _Few) -> Sequence[int]:
    return (few,) if isinstance(few, int) else few


class Ledger:
    """Append-only storage for signed spends, with indexes by spend id and coin, and prefix sums for budget
    totals.

    To save memory, an index entry for a single spend is just that spend's position. Most coins and many
    recipients occur only once.
    """

    __slots__ = (
        "_asked", "_askers", "_by_others", "_coin_users", "_coins", "_coins_end", "_fees", "_founders", "_granted",
        "_grants", "_heights", "_initiators", "_intents", "_leaving", "_paid_sats", "_paying", "_payments_end",
        "_positions", "_scripts", "_seen", "_standing", "_unders", "_wallet", "intents", "spend_ids", "times",
        "_approved", "_unasked", "_whole",
    )  # fmt: skip

    def __init__(self) -> None:
        self.spend_ids: list[bytes] = []
        self.times = array("q")
        self._leaving: MutableSequence[int] = array("q")
        self._fees: MutableSequence[int] = array("q")
        self._heights: MutableSequence[int] = array("q")
        self._initiators: list[str] = []
        self._grants: list[bytes] = []
        self._intents: list[bytes] = []
        self._coins: list[bytes] = []
        self._coins_end = array("I", [0])
        self._scripts: list[bytes] = []
        self._paid_sats: MutableSequence[int] = array("q")
        self._payments_end = array("I", [0])
        # For each booking: the index in `_coins` of the coin that it is filed under, and the first booking
        # filed under that coin.
        self._unders = array("I")
        self._founders = array("I")

        self.intents: dict[bytes, int] = {}
        self._by_others: set[int] = set()
        self._approved: set[int] = set()
        # The copy that `unasked` returns, with the number of entries that it has seen. The copy refers back.
        self._unasked: tuple[Ledger, int] | None = None
        self._whole: Ledger | None = None
        self._positions: dict[bytes, int] = {}
        self._coin_users: dict[bytes, int | list[int]] = {}
        self._standing: dict[bytes, int] = {}
        self._wallet = self.empty(WALLET)
        self._asked: dict[bytes | str, Series] = {}
        self._paying: dict[bytes | str, _Few | Series] = {}
        self._granted: dict[bytes | str, _Few | Series] = {}
        # For each recipient with a series: the last booking in which each initiator paid it.
        self._askers: dict[bytes, dict[str, int]] = {}
        self._seen: dict[bytes | str, bytes | str] = {}

    @classmethod
    def of(cls, entries: Iterable[Booked]) -> Ledger:
        """Rebuild a ledger from existing entries, preserving which spends count as RBF replacements of each other."""
        ledger = cls()
        for entry in entries:
            ledger.add(entry.booking, entry.under)
        return ledger

    @property
    def length(self) -> int:
        """The number of spends in the ledger."""
        return len(self.spend_ids)

    def unasked(self) -> Ledger:
        """Return a ledger of only the spends that nobody was asked about. Do not append to it.

        Each stays filed under the same coin, so no total of that ledger exceeds this one's.
        """
        if not self._approved:
            return self
        part, seen = self._unasked or (Ledger(), 0)
        for position in range(seen, self.length):
            if position not in self._approved:
                entry = self.booked(position)
                part.add(entry.booking, entry.under)
        part._whole, self._unasked = self, (part, self.length)
        return part

    # Adding.

    def add(self, booking: Booking, under: OutPoint | None = None) -> None:
        """Append a signed spend. `under` is the coin that links it to its RBF replacements; by default it is
        inferred.
        """
        coins = tuple(dict.fromkeys(_coin(outpoint) for outpoint in booking.outpoints))
        coin, newest = (
            self._filing_coin(coins) if under is None else (_coin(under), self._newest_under(_coin(under)))
        )
        position = self.length
        self.times.append(max(booking.at_ms, self.time_before(position)))  # first, because it may raise
        founder = position if newest is None else self._founders[newest]
        self._unders.append(len(self._coins) + coins.index(coin))
        self._founders.append(founder)
        self._write(booking, coins)
        for used in coins:
            self._use(used, position, stands=used == coin)
        self._count(booking, position)

    def founder_of(self, booking: Booking) -> int | None:
        """Return the ledger index of the original spend that `booking` would replace, or None if it replaces none."""
        coins = [_coin(outpoint) for outpoint in booking.outpoints]
        newest = self._newest_under((self._whole or self)._filing_coin(coins)[0])
        return None if newest is None else self._founders[newest]

    def _filing_coin(self, coins: Sequence[bytes]) -> tuple[bytes, int | None]:
        """Choose which of a new spend's coins to file it under. Also return the index of the spend it replaces,
        if any.
        """
        standing = [(at, coin) for coin in coins if (at := self._newest_under(coin)) is not None]
        if not standing:
            return min(coins), None
        newest, coin = max(standing)
        return coin, newest

    def _newest_under(self, coin: bytes) -> int | None:
        users = self._coin_users.get(coin)
        if isinstance(users, int):
            return users if self._coins[self._unders[users]] == coin else None
        return self._standing.get(coin)

    def _use(self, coin: bytes, position: int, *, stands: bool) -> None:
        users = self._coin_users.get(coin)
        if users is None:
            self._coin_users[coin] = position
            return
        if isinstance(users, int):
            newest = self._newest_under(coin)
            if newest is not None:
                self._standing[coin] = newest
            users = self._coin_users[coin] = [users]
        users.append(position)
        if stands:
            self._standing[coin] = position

    def _write(self, booking: Booking, coins: Sequence[bytes]) -> None:
        self._positions[booking.spend_id] = self.length
        if booking.intent:
            self.intents.setdefault(booking.intent, self.length)
        if booking.by_others:
            self._by_others.add(self.length)
        if booking.asked:
            self._approved.add(self.length)
        self.spend_ids.append(booking.spend_id)
        self._leaving = push(self._leaving, booking.leaving_sats)
        self._fees = push(self._fees, booking.fee_sats)
        self._heights = push(self._heights, _NO_HEIGHT if booking.height is None else booking.height)
        self._initiators.append(cast("str", self._intern(booking.initiator)))
        self._grants.append(cast("bytes", self._intern(booking.grant)))
        self._intents.append(booking.intent)
        self._coins.extend(coins)
        self._coins_end.append(len(self._coins))
        for script, amount in booking.payments:
            again = script in self._paying
            self._scripts.append(cast("bytes", self._intern(script)) if again else script)
            self._paid_sats = push(self._paid_sats, amount)
        self._payments_end.append(len(self._scripts))

    def _intern(self, key: bytes | str) -> bytes | str:
        """Intern `key`, so that equal keys share one object."""
        return self._seen.setdefault(key, key)

    # Scopes.

    def _count(self, booking: Booking, position: int) -> None:
        """Add a signed spend to every running total: per wallet, requesting client, recipient and pre-approval."""
        leaving, fee, initiator, paid = (
            booking.leaving_sats,
            booking.fee_sats,
            booking.initiator,
            booking.paid_sats,
        )
        self._wallet.add(position, leaving, fee, [self._last_paid(script, None) for script in paid])
        asked = self._asked.get(initiator)
        if asked is None:
            asked = self._asked[initiator] = self.empty(Scope.initiator(initiator))
        asked.add(position, leaving, fee, [self._last_paid(script, initiator) for script in paid])
        for script, cost in paid.items():
            entry = self._paying.get(script)
            self._paying[script] = self._appended(entry, Party.RECIPIENT, script, position, cost, fee)
            if isinstance(entry, Series):
                self._askers[script][initiator] = position
            elif isinstance(self._paying[script], Series):
                assert entry is not None  # a series is only built from earlier positions
                self._askers[script] = {self._initiators[at]: at for at in (*_each(entry), position)}
        if booking.grant:
            key = booking.grant
            entry = self._granted.get(key)
            self._granted[key] = self._appended(entry, Party.GRANT, key, position, leaving, fee)

    def _appended(
        self, entry: _Few | Series | None, party: Party, key: bytes, position: int, cost: int, fee: int
    ) -> _Few | Series:
        """Add a spend to the index of one recipient or pre-approval, switching to a larger container when needed."""
        if entry is None:
            return position
        if isinstance(entry, int):
            return array("I", [entry, position])
        if not isinstance(entry, Series):
            if len(entry) < FEW:
                entry.append(position)
                return entry
            entry = self._series_of(Scope(party, key), entry)
        entry.add(position, cost, fee)
        return entry

    def _series_of(self, scope: Scope, few: _Few) -> Series:
        series = self.empty(scope)
        for position in _each(few):
            booking = self.booking(position)
            series.add(position, scope.cost_sats(booking), booking.fee_sats)
        return series

    def _last_paid(self, script: bytes, initiator: str | None) -> int | None:
        """Return the ledger index of the last payment to `script`, or None. `initiator` restricts it to one client."""
        entry = self._paying.get(script)
        if entry is None:
            return None
        if isinstance(entry, Series):
            return entry.positions[-1] if initiator is None else self._askers[script].get(initiator)
        return next(
            (at for at in reversed(_each(entry)) if initiator is None or self._initiators[at] == initiator),
            None,
        )

    # Looking up.

    def position_of(self, spend_id: bytes, end: int) -> int | None:
        """Return the position of a spend in the ledger, or None if it is not among the first `end` entries."""
        position = self._positions.get(spend_id)
        return None if position is None or position >= end else position

    def time_before(self, end: int) -> int:
        """Return the timestamp of ledger entry `end - 1`. If `end` is 0, return a time earlier than any spend."""
        return self.times[end - 1] if end else EVER_MS

    def first_from(self, start_ms: int, end: int) -> int:
        """Return the index of the first spend signed at or after `start_ms`. Search below `end`; return `end`
        if none.
        """
        return bisect_left(self.times, start_ms, 0, end)

    def is_by_others(self, position: int) -> bool:
        """Return True if the spend at `position` was signed without this node."""
        return position in self._by_others

    def users(self, outpoint: OutPoint) -> Sequence[int]:
        """Return the ledger indexes of all signed spends that have `outpoint` as an input, oldest first."""
        users = self._coin_users.get(_coin(outpoint), ())
        return (users,) if isinstance(users, int) else users

    def series(self, scope: Scope) -> Series | None:
        """Return the spends in `scope` with their running totals, or None if there are none."""
        match scope.party:
            case Party.WALLET:
                return self._wallet
            case Party.INITIATOR:
                return self._asked.get(scope.key)
            case Party.RECIPIENT:
                entry = self._paying.get(scope.key)
            case Party.GRANT:
                entry = self._granted.get(scope.key)
        return entry if entry is None or isinstance(entry, Series) else self._series_of(scope, entry)

    def empty(self, scope: Scope) -> Series:
        """Return a new, empty list of running spending totals for the subset of spends that `scope` selects."""
        return Series(self._founders, payees=scope.party in {Party.WALLET, Party.INITIATOR})

    def paid_before(self, scope: Scope, booking: Booking) -> list[int | None]:
        """Find the previous payment to each recipient of `booking`, so that distinct recipients can be counted.

        Return one ledger index per recipient, or None for a recipient that is new in `scope`. Totals per
        recipient or per pre-approval need no such count, so for speed those scopes get an empty list.
        """
        if scope.party not in {Party.WALLET, Party.INITIATOR}:
            return []
        initiator = booking.initiator if scope.party is Party.INITIATOR else None
        return [self._last_paid(script, initiator) for script in booking.paid_sats]

    def booking(self, position: int) -> Booking:
        """Return the entry for the spend at `position`."""
        coins = self._coins[self._coins_end[position] : self._coins_end[position + 1]]
        paid = slice(self._payments_end[position], self._payments_end[position + 1])
        height = self._heights[position]
        return Booking(
            self.spend_ids[position],
            self.times[position],
            self._leaving[position],
            tuple(_outpoint(coin) for coin in coins),
            self._fees[position],
            tuple(zip(self._scripts[paid], self._paid_sats[paid], strict=True)),
            self._initiators[position],
            None if height == _NO_HEIGHT else height,
            self._grants[position],
            self._intents[position],
            position in self._by_others,
            position in self._approved,
        )

    def booked(self, position: int) -> Booked:
        """Return the spend at index `position`, paired with the coin that it shares with its RBF replacements."""
        return Booked(self.booking(position), _outpoint(self._coins[self._unders[position]]))
