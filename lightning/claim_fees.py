"""Decides which fee a member accepts for a claim, which it bids itself, and which wallet coins pay it.

A member's limit is twice the recent blocks' rate. It bids half its limit, so members whose rates differ agree.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterator, Mapping, Sequence

from msgspec import Struct

from lightning import claims
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claims import DUST_SATS, ClaimTag, Duty
from lightning.fee_ladder import PATIENCE_BLOCKS, Bid, Ladder, broadcast_limit_sats, raised
from lightning.log.forwarding import DELTA_BLOCKS
from lightning.sightings import Sight, WalletCoin
from lightning.values import Refusal, Value
from lightning.views import MAX_FEE_COINS, Claim, ClaimKind

MIN_FEERATE = 253
"""1 sat/vB in sat per 1,000 weight, rounded up as BOLT 3 does."""

URGENT_BLOCKS = 144
"""From this many blocks before a deadline, the limit may grow."""

_MAX_STEPS = 64


class Held(Value, frozen=True):
    """A fully signed transaction that a member has held since its tip was `height`.

    `kind` is None for a spend of the funding coin. `steps` says how often the limit had grown by then. `vout` is as
    in a `Claim`.
    """

    channel: bytes
    kind: ClaimKind | None
    tx: Tx
    height: int
    steps: int = 0
    vout: int | None = None

    @property
    def is_remote_anchor(self) -> bool:
        """True for a child that pays for a commitment of the peer."""
        return self.kind is ClaimKind.ANCHOR and self.vout is not None


def claimed_outputs(tx: Tx) -> list[Outpoint]:
    """Return what a claim spends besides wallet coins."""
    return [spend.outpoint for spend in tx.inputs if spend.txid == tx.inputs[0].txid]


def fee_coins_of(tx: Tx) -> list[Outpoint]:
    """Return the wallet coins that a claim spends."""
    return [spend.outpoint for spend in tx.inputs if spend.txid != tx.inputs[0].txid]


class CoinDoubts(Struct, frozen=True):
    """The confirmed coins with which Bitcoin nodes may refuse a claim.

    `used` are the inputs of signed spends that may be in mempools. `refused` is as in a `Sight`.
    """

    used: frozenset[Outpoint] = frozenset()
    refused: Mapping[Outpoint, int] = {}


class Pricing:
    """The fees for one duty. `held` is the member's signed claim of this kind and HTLC, if it has one.

    For an anchor, `parent_height` is the member's tip when it got the signed commitment. For the anchor on a
    commitment of the peer, `local` prices the child of ours.
    """

    def __init__(
        self,
        duty: Duty,
        sight: Sight,
        held: Held | None,
        parent_height: int,
        doubts: CoinDoubts,
        local: Pricing | None = None,
    ) -> None:
        self.duty, self._sight, self._parent_height = duty, sight, parent_height
        self._used, self._refused = doubts.used, doubts.refused
        outpoints = {source.spend.outpoint for source in duty.sources}
        held = held if held is not None and not outpoints.isdisjoint(claimed_outputs(held.tx)) else None
        self.held = held if held is not None and self._may_confirm(held.tx) else None
        self.steps: int = self._steps(held) if duty.deadline else 0
        self._local = local
        if local is not None:
            # The peer's commitment may be in no mempool, so blocks without its child show nothing about fees.
            self.steps, self._parent_height = local.steps, local._parent_height

    @property
    def is_wanted(self) -> bool:
        """False for a commitment of the peer while the backend takes ours. The member still signs for others."""
        parent = self.duty.parent
        return self._local is None or (parent is not None and parent.inputs[0].outpoint in self._refused)

    @property
    def kept_coins(self) -> list[Outpoint]:
        """The coins of the held claim that no less urgent one may take.

        The child of our commitment keeps them for its channel, or a leader could block more with each of the peer's.
        """
        has_rival = self._local is not None and self._local.held is not None
        return [] if self.held is None or has_rival else fee_coins_of(self.held.tx)

    def limit_sats(self, coins: int) -> int:
        """Return the highest fee that the member signs for a claim with this number of wallet coins."""
        limit_sats, urgent_sats = self._fee_sats(2 * self._bid_rate(self.steps), coins), self.duty.urgent_sats
        if urgent_sats is None:
            return limit_sats
        # A small HTLC must not cost half of the whole balance, which has no deadline.
        return min(limit_sats, max(self._fee_sats(2 * self._bid_rate(0), coins), urgent_sats // 2))

    def check(self, fee_sats: int, coins: int) -> None:
        """Raise Refusal unless nodes relay a claim with this fee, and it is within the limit."""
        least_sats, limit_sats = claims.relay_fee_sats(self.duty, coins), self.limit_sats(coins)
        if not least_sats <= fee_sats <= limit_sats:
            reason = f"the fee of {fee_sats:,} sat is not between {least_sats:,} and {limit_sats:,} sat"
            raise Refusal(ClaimTag.FEE_RANGE, reason)

    def replaces(self, fee_sats: int, coins: Sequence[Outpoint], proposed: Claim | None) -> bool:
        """Return True if the member should hold this version, given the one that it `proposed` itself.

        Any other must outbid the held one (BIP 125) with coins beyond doubt, or a leader could displace a good claim.
        """
        if fee_sats > broadcast_limit_sats(claims.weight(self.duty, len(coins))):
            return False
        if proposed is not None and set(coins) == set(proposed.fee_coins) and fee_sats >= proposed.fee_sats:
            return True
        is_doubtful = self.held is not None and any(it in self._used or it in self._refused for it in coins)
        return not is_doubtful and fee_sats >= self._least_sats(len(coins))

    def propose(self, busy: Collection[Outpoint]) -> Claim | None:
        """Return the claim that the member wants signed now, or None.

        It never spends the `busy` coins of other claims. It spends the coins of signed payments only if the rest
        cannot pay.
        """
        if not self.is_wanted:
            return None
        return self._from_other_coins(busy) or self._at_bid(busy) or self._with_all_coins(busy)

    def _from_other_coins(self, busy: Collection[Outpoint]) -> Claim | None:
        """Return a version in place of a held claim that may be in no mempool, and so need not be outbid."""
        if self.held is None or not (own := fee_coins_of(self.held.tx)):
            return None
        is_used, waited = not self._used.isdisjoint(own), self._sight.tip - self.held.height
        # A backend also refuses for a low fee, so other coins are tried only when a new version is due.
        is_due = waited >= (1 if is_used else PATIENCE_BLOCKS) or self._bid_sats(len(own)) is not None
        is_refused = is_due and all(coin in self._refused for coin in own)
        if not is_used and not is_refused:
            return None
        # If a signed spend explains the refusal, the claim's other coins are not in doubt.
        doubtful = {*busy, *self._used, *(coin for coin in self._refused if not is_used or coin not in own)}
        claim = self._at_bid(doubtful, is_anew=True)
        if claim is not None or not is_refused:
            return claim
        # A peer could send us small coins to hold back the fee. So they get one try while it can grow, and then take
        # turns with the large ones.
        paid_sats, full = self.held.tx.fee_sats(), self._at_bid({*busy, *own}, is_anew=True)
        small = (it.outpoint for it in self._sight.coins if it.sats < paid_sats and it.outpoint not in own)
        if not is_used and self._bid_sats(len(own)) is not None and any(it in self._refused for it in small):
            return full
        cheap = self._for_less(doubtful, is_used)
        was_cheap = not is_used and paid_sats <= self._fee_sats(self._bid_rate(0), len(own))
        return (full or cheap) if was_cheap else (cheap or full)

    def _for_less(self, busy: Container[Outpoint], is_used: bool) -> Claim | None:
        """Return a version from coins that cannot pay the fee which the refused one has reached."""
        coins, spare_sats = self._largest_coins(busy), self._spare_sats(busy)
        fee_sats = min(self._fee_sats(self._bid_rate(0), len(coins)), self._ladder(len(coins)).cap_sats)
        if is_used and self._needs_coins_in_time:
            fee_sats = min(fee_sats, spare_sats)
        is_possible = claims.relay_fee_sats(self.duty, len(coins)) <= fee_sats <= spare_sats
        return self._claim(coins, fee_sats) if is_possible else None

    def _at_bid(self, busy: Container[Outpoint], *, is_anew: bool = False) -> Claim | None:
        duty = self.duty
        for coins in self._coin_choices(busy) if duty.kind.needs_coins else [()]:
            fee_sats = self._bid_sats(len(coins)) or (self._bid_anew_sats(len(coins)) if is_anew else None)
            if fee_sats is None or (self._needs_coins_in_time and fee_sats > self._spare_sats(busy)):
                return None
            if duty.free_sats + sum(coin.sats for coin in coins) - fee_sats >= DUST_SATS:
                return self._claim(coins, fee_sats)
        return None

    def _with_all_coins(self, busy: Container[Outpoint]) -> Claim | None:
        """Return a claim with a deadline for what the coins can pay. A fee below the bid may still confirm in time."""
        if not self._needs_coins_in_time:
            return None
        coins = self._largest_coins(busy)
        fee_sats, bid_sats = self._spare_sats(busy), self._bid_sats(len(coins))
        is_possible = bid_sats is not None and self._least_sats(len(coins)) <= fee_sats <= bid_sats
        return self._claim(coins, fee_sats) if is_possible else None

    @property
    def _needs_coins_in_time(self) -> bool:
        """True for an HTLC-success, a forward's HTLC-timeout, and the anchor child that one of them must follow."""
        return self.duty.kind.needs_coins and self.duty.deadline > 0

    def _largest_coins(self, busy: Container[Outpoint]) -> list[WalletCoin]:
        usable = (coin for coin in self._sight.coins if coin.outpoint not in busy)
        return sorted(usable, key=lambda coin: (coin.sats, coin.outpoint))[-MAX_FEE_COINS:]

    def _spare_sats(self, busy: Container[Outpoint]) -> int:
        """Return the most that the coins can pay. An anchor child leaves up to half of them for the second level."""
        total_sats = sum(coin.sats for coin in self._largest_coins(busy))
        return total_sats - max(DUST_SATS, min(total_sats, self.duty.urgent_sats or 0) // 2)

    def _claim(self, coins: Sequence[WalletCoin], fee_sats: int) -> Claim:
        duty, outpoints = self.duty, tuple(coin.outpoint for coin in coins)
        txid = duty.source.spend.txid
        return Claim(duty.channel, duty.kind, txid, fee_sats, outpoints, duty.point, duty.vout, duty.clues)

    def lacks_coins(self) -> bool:
        """Return True if the claim needs wallet coins now, and the confirmed, unused ones cannot pay for it."""
        is_used = self.held is not None and not self._used.isdisjoint(fee_coins_of(self.held.tx))
        is_needed = is_used or (self.duty.kind.needs_coins and self._bid_sats(1) is not None)
        return is_needed and self.is_wanted and self._at_bid(self._used, is_anew=is_used) is None

    def _may_confirm(self, tx: Tx) -> bool:
        if tx.fee_sats() > broadcast_limit_sats(tx.weight()):
            return False
        claimed, coins = claimed_outputs(tx), {coin.outpoint for coin in self._sight.coins}
        trace = self._sight.traces[self.duty.channel]
        if self.duty.kind.is_second_level and not all(map(trace.is_unspent, claimed)):
            return False
        return all(spend.outpoint in coins for spend in tx.inputs[len(claimed) :])

    def _steps(self, held: Held | None) -> int:
        if held is not None:
            # A claim that is rebuilt without an input keeps the limit that it had reached.
            return self._grown(held.steps, held.tx.fee_sats(), held.height) if self.held else held.steps
        # A commitment whose own fee pays the bid counts as a claim, or a high rate would stop all growth.
        return self._grown(0, 0, self._parent_height) if self.duty.parent and self._parent_height else 0

    def _grown(self, steps: int, paid_sats: int, since_height: int) -> int:
        """Count the blocks near the deadline that passed over a signed claim which paid the bid of their time.

        Other blocks do not count, or a leader could raise the limit by withholding the signature.
        """
        # The claims of all forwards may have to confirm one after another, so none can wait for the last blocks.
        starts = (it.incoming.expiry - DELTA_BLOCKS for it in self.duty.forwards)
        blocks = self._sight.tip - max(since_height, min((self.duty.deadline - URGENT_BLOCKS, *starts)))
        last = min(steps + blocks, _MAX_STEPS)
        while steps < last and paid_sats >= self._fee_sats(self._bid_rate(steps), 0):
            steps += 1
        return steps

    def _bid_rate(self, steps: int) -> int:
        return raised(max(self._sight.feerate, MIN_FEERATE), steps)

    def _ladder(self, coins: int) -> Ladder:
        return Ladder(claims.weight(self.duty, coins), self.limit_sats(coins))

    def _fee_sats(self, feerate: int, coins: int) -> int:
        """Return the fee that brings the claim, together with its parent, to `feerate`."""
        weight, parent = claims.weight(self.duty, coins), self.duty.parent
        weight, paid_sats = (weight + parent.weight(), parent.fee_sats()) if parent else (weight, 0)
        return min(-(-feerate * weight // 1000) - paid_sats, claims.most_fee_sats(self.duty))

    def _least_sats(self, coins: int) -> int:
        return claims.relay_fee_sats(self.duty, coins) + (self.held.tx.fee_sats() if self.held else 0)

    def _bid_sats(self, coins: int) -> int | None:
        """Return the fee of a new version, or None if what is signed should wait, or the limit allows no more."""
        held, parent, rate = self.held, self.duty.parent, self._bid_rate(self.steps)
        last = None if held is None else Bid(held.tx.fee_sats(), self._sight.tip - held.height)
        if last is None and parent is not None and parent.fee_sats() >= rate * parent.weight() // 1000:
            if self._sight.tip - self._parent_height < PATIENCE_BLOCKS:
                return None
            rate = raised(1000 * parent.fee_sats()) // parent.weight()
        return self._ladder(coins).next_sats(self._fee_sats(rate, coins), last)

    def _bid_anew_sats(self, coins: int) -> int | None:
        """Return the fee of a version from other coins. It outbids the held one as far as the limit allows."""
        bid_sats = max(self._fee_sats(self._bid_rate(self.steps), coins), self._least_sats(coins))
        fee_sats = min(bid_sats, self._ladder(coins).cap_sats)
        return fee_sats if fee_sats >= claims.relay_fee_sats(self.duty, coins) else None

    def _coin_choices(self, busy: Container[Outpoint]) -> Iterator[Sequence[WalletCoin]]:
        """Yield sets of coins, the preferred first. Small coins come first, so that large ones stay spendable."""
        usable = [coin for coin in self._sight.coins if coin.outpoint not in busy]
        usable.sort(key=lambda coin: (coin.sats, coin.outpoint))
        # Only one commitment can confirm, so their children share coins, and leave the rest to other channels.
        for held in filter(None, (self._local.held if self._local else None, self.held)):
            if again := [coin for coin in usable if coin.outpoint in fee_coins_of(held.tx)]:
                yield again
        for coins in ([coin for coin in usable if coin.outpoint not in self._used], usable):
            yield from ([coin] for coin in sorted(coins, key=lambda it: self._refused.get(it.outpoint, 0)))
            yield from (coins[-count:] for count in range(2, min(MAX_FEE_COINS, len(coins)) + 1))
