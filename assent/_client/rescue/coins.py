"""Sorts a wallet's coins for a rescue, by who or what could hold up a transaction that spends them.

A payee can pin an unconfirmed payment, a sender can replace a deposit, and a policy can freeze a coin. Each group
gets its own transaction, so that none of them delays the other coins. A repeat keeps an open transaction while its
coins belong together, so that a new deposit cannot void its approvals or restart its delay.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence, Set
from enum import IntEnum, auto

from msgspec import Struct

from assent._client.payment_state.database.listed_spends import ListedSpend
from assent._client.payment_state.overdue import is_overdue, overdue_when
from assent._client.payment_state.refused_coins import refusal_codes
from assent._client.payment_state.rules.model import Attempt, Payment
from assent._client.payments.drafting.coins import classify, has_room
from assent._client.payments.drafting.drafting import read_payment
from assent._client.payments.drafting.selection import ancestors_of, fee_shortfall
from assent._client.payments.driving.broadcasting import FirstBroadcasts
from assent._client.payments.repeats.other_clients import spends_elsewhere, taken_coins
from assent._client.payments.wording import shown_txid, summarise
from assent._client.syncing.state import SyncedWallet
from chain.source import ChainTx
from cluster.io.walletdb.database import Utxo
from cluster.protocol.records.client.payment_terms import OnChain
from cluster.protocol.records.client.payments import PaymentKind
from taproot import DUST_SATS, Coin, OutPoint

__all__ = ["Group", "RescueCoins", "SentPayment", "was_too_dear"]

_FEE_TOO_HIGH = frozenset({"policy-fee-max", "policy-fee-rate-max", "policy-fee-share", "policy-fee-above"})


class Group(IntEnum):
    """The coins that share a transaction, in the order in which those are requested."""

    FREE = auto()
    """Confirmed, and spent by no payment that was sent."""
    CONTESTED = auto()
    """Confirmed, and spent by a payment that its payee can pin or have mined."""
    CONTESTED_CHANGE = auto()
    CHANGE = auto()
    DEPOSIT = auto()
    """Unconfirmed, and its sender can replace it."""
    SUSPECTED = auto()
    """Like FREE, but a node may refuse it."""
    REFUSED = auto()
    """The nodes have refused it before, or channels need it. It is tried, because that may have changed."""


class SentPayment(Struct, frozen=True):
    """An unconfirmed payment that can still be mined. `replaced` is True if the rescue conflicts with it."""

    id: str
    txid: str
    replaced: bool
    advice: str


class RescueCoins:
    """The coins that a rescue may take, frozen by a label or reserved or not.

    Attributes:
        utxos: the coins as they would be without open rescues, and without the payments that give way.
        groups: the group of each of `utxos`.
        waiting: why each other coin cannot be spent before the next block.
        earlier: the newest transactions of the open rescues whose coins still belong together.
        rivals: the transactions that were signed elsewhere.
    """

    def __init__(self, wallet: SyncedWallet, *, replaces_payments: bool) -> None:
        state = wallet.ledger.state()
        self._wallet, self._state, self._replaces_payments = wallet, state, replaces_payments
        self._sent = {payment: sent for payment in state.driven if (sent := self._sent_attempts(payment))}
        self.rivals = Rivals(wallet)
        self._rescues = [p for p in state.holders() if _is_rescue(p) and p.stop is None and state.wanted(p)]
        self._outbid = self._evicted_by(_inputs(state.wanted(rescue)[-1] for rescue in self._rescues))
        # Outbidding a stopped payment or its cancellation also evicts the payments that spend their change.
        stopped = (a for p, sent in self._sent.items() if p.stop and not self._is_reserved(p) for a in sent)
        falling = (*stopped, *self._replaced_elsewhere(), *self._unsendable())
        self._falling = self._outbid | state.graph.with_descendants(attempt.txid for attempt in falling)
        standing = set(filter(self._stands, state.holders()))
        self._coins = classify(wallet, state, set(state.holders()) - standing)
        self._contested = {*taken_coins(wallet)} | _inputs(
            attempt for payment, sent in self._sent.items() if not _is_rescue(payment) for attempt in sent
        )
        spent = _inputs(attempt for payment in standing for attempt in state.exposed(payment))
        unspent = (held for utxos in self._coins.by_use.values() for held in utxos if self._exists(held))
        coins = {held.coin.outpoint: held for held in unspent if held.coin.outpoint not in spent}
        self.waiting = {point: why for point, held in coins.items() if (why := self._obstacle(held))}
        self.utxos = {point: held for point, held in coins.items() if point not in self.waiting}
        self.groups = {point: self._group(held) for point, held in self.utxos.items()}
        newest = ((rescue, state.wanted(rescue)[-1]) for rescue in self._rescues)
        self.earlier = [a for rescue, a in newest if not state.is_outranked(rescue) and self._is_whole(a)]

    def largest(self, coins: Iterable[Coin], most: int) -> list[Coin]:
        """Return up to `most` coins, largest first, whose unconfirmed ancestors together are within the limit."""
        chosen, ancestors = list[Coin](), frozenset[bytes]()
        for coin in sorted(coins, key=lambda coin: (-coin.amount_sats, coin.outpoint)):
            if len(chosen) >= most:
                break
            family = ancestors | self._state.graph.pending(coin.outpoint.txid)
            if has_room(self._state, family):
                chosen.append(coin)
                ancestors = family
        return chosen

    def least_fee_sats(self, coins: Sequence[Coin], rate_kvb: int, vsize: int) -> int:
        """Return the fee that lifts the ancestors of `coins` to `rate_kvb`, and outbids their spenders (BIP 125)."""
        state, inputs = self._state, {coin.outpoint for coin in coins}
        fees = [-(-vsize * rate_kvb // 1000) + fee_shortfall(state, ancestors_of(state, inputs), rate_kvb)]
        evicted = self._evicted_by(inputs)
        rivals = [[attempt for attempt in sent if attempt.txid in evicted] for sent in self._sent.values()]
        if evicted:  # a mempool has one attempt of each payment, and relaying costs 1 sat/vB
            fees.append(sum(max(a.record.fee_sats for a in sent) for sent in rivals if sent) + vsize)
        direct = (attempt for sent in rivals for attempt in sent if attempt.inputs & inputs)
        fees += (a.record.fee_sats * vsize // ChainTx.read(a.raw).vsize + 1 for a in direct)
        return max(fees)

    def outbidding_rate_kvb(self, coins: Sequence[Coin], vsize: int) -> int:
        """Return the fee rate that replaces the `rivals` with these coins, together with this client's payments.

        Return 0 if the coins cannot pay it or the nodes have refused it, since the rivals may be in no mempool.
        """
        inputs = {coin.outpoint for coin in coins}
        rate_kvb = self._rivals_rate_kvb(inputs, vsize)
        left_sats = sum(coin.amount_sats for coin in coins) - self.least_fee_sats(coins, rate_kvb, vsize)
        tried = (a for p in self._state.driven if _is_rescue(p) for a in p.attempts if a.inputs == inputs)
        is_refused = any(was_too_dear(attempt) and attempt.record.rate_kvb <= rate_kvb for attempt in tried)
        return 0 if is_refused or left_sats < DUST_SATS else rate_kvb

    def _rivals_rate_kvb(self, inputs: Set[OutPoint], vsize: int) -> int:
        rivals, evicted = self.rivals.evicted_by(inputs), self._evicted_by(inputs)
        fee_sats = vsize + sum(rival.fee_sats for rival in rivals)
        for payment, sent in self._sent.items():
            if not _is_rescue(payment):
                fee_sats += max((a.record.fee_sats for a in sent if a.txid in evicted), default=0)
        rates = (it.fee_sats * 1000 // ChainTx.read(it.raw).vsize + 1 for it in rivals if it.inputs & inputs)
        return max([-(-fee_sats * 1000 // vsize), *rates])

    def broadcast_rate_kvb(self, coins: Sequence[Coin]) -> int:
        """Return the highest fee rate at which an open rescue with one of these coins was broadcast, or 0."""
        inputs = {coin.outpoint for coin in coins}
        sent = (attempt for rescue in self._rescues for attempt in self._sent.get(rescue, ()))
        return max((attempt.record.rate_kvb for attempt in sent if attempt.inputs & inputs), default=0)

    def inputs_of(self, attempt: Attempt) -> list[Coin]:
        """Return the coins of an earlier rescue. The user may have listed some that the database does not have."""
        inputs = read_payment(self._wallet, attempt.record.psbt, "").spend.inputs
        return [Coin(coin.outpoint, coin.amount_sats, coin.path) for coin in inputs if coin.path is not None]

    def sent_payments(self, swept: Set[OutPoint]) -> tuple[SentPayment, ...]:
        """Return the payments that can still be mined, each with what a rescue of the coins `swept` means for it."""
        evicted, named = self._outbid | self._evicted_by(swept), []
        for payment in self._state.driven:
            sent = [attempt for attempt in self._sent.get(payment, ()) if attempt.pays]
            if payment.is_funding and (signed := self._state.best(payment)) is not None and signed.pays:
                sent = [signed]
            if sent and not _is_rescue(payment):
                is_replaced = sent[-1].txid in evicted
                advice = (
                    f"{summarise(payment, self._wallet.book.wallet.network)} {_advice(payment, is_replaced)}"
                )
                named.append(SentPayment(payment.id.hex(), shown_txid(sent[-1].txid), is_replaced, advice))
        return tuple(named)

    def replaced_by(self, inputs: Set[OutPoint]) -> frozenset[str]:
        """Return the shown txids of the sent transactions that a transaction with these inputs evicts."""
        return frozenset(map(shown_txid, self._evicted_by(inputs)))

    def _sent_attempts(self, payment: Payment) -> list[Attempt]:
        """Return the attempts that may be in a mempool, stopped or not."""
        graph = self._state.graph
        sent = (a for a in payment.attempts if (a.was_broadcast if _is_rescue(payment) else a.was_offered))
        return [a for a in sent if a.raw and graph.pending(a.txid) and not graph.rivals(a.txid)]

    def _replaced_elsewhere(self) -> list[Attempt]:
        """Return the attempts that the backend lacks, and whose coins another client or a later copy has spent.

        Their change may never exist, so the rescue takes their inputs.
        """
        taken = self.rivals.inputs
        sent = (a for p, attempts in self._sent.items() if not self._is_reserved(p) for a in attempts)
        return [attempt for attempt in sent if not attempt.has_evidence and attempt.inputs & taken]

    def _unsendable(self) -> list[Attempt]:
        """Return the attempts that this copy has never sent, and may send only once the state store answers.

        Their change may not exist until then, so the rescue takes their inputs.
        """
        firsts = FirstBroadcasts(self._wallet.ledger)
        payments = (payment for payment in self._sent if not self._is_reserved(payment))
        return [a for p in payments for a in self._sent[p] if not a.checked and firsts.needs_store(p, a)]

    def _evicted_by(self, inputs: Set[OutPoint]) -> set[bytes]:
        rivals = (a.txid for sent in self._sent.values() for a in sent if not inputs.isdisjoint(a.inputs))
        return self._state.graph.with_descendants(rivals)

    def _stands(self, payment: Payment) -> bool:
        """Return True if a payment keeps its inputs, so that the rescue takes only its change."""
        if self._is_reserved(payment):
            return self._state.best(payment) is not None
        exposed = self._state.exposed(payment)
        return bool(exposed) and not self._gives_way(payment) and exposed[-1].txid not in self._falling

    def _is_reserved(self, payment: Payment) -> bool:
        """Return True for a funding whose coins the members let nothing else spend, once it is signed."""
        return payment.is_funding and not is_overdue(self._state, payment)

    def _gives_way(self, payment: Payment) -> bool:
        return (
            payment.stop is not None or _is_rescue(payment) or payment.is_funding or self._replaces_payments
        )

    def _exists(self, held: Utxo) -> bool:
        return bool(held.height) or self._wallet.book.state(held.coin.outpoint.txid) is OnChain.WAITING

    def _obstacle(self, held: Utxo) -> str:
        ancestors = () if held.height else self._state.graph.pending(held.coin.outpoint.txid)
        if not has_room(self._state, ancestors):
            return f"follows {len(ancestors)} unconfirmed transactions; repeat the rescue once one is mined"
        if not all(attempt.was_offered for attempt in filter(None, map(self._state.attempt, ancestors))):
            return "is the change of a transaction that was not sent yet; repeat the rescue once it is"
        return ""

    def _group(self, held: Utxo) -> Group:
        outpoint = held.coin.outpoint
        if self._coins.is_refused(outpoint) or held in self._coins.exit_reserve:
            return Group.REFUSED
        if outpoint in self._contested:
            return Group.CONTESTED if held.height else Group.CONTESTED_CHANGE
        if not held.height:
            return Group.CHANGE if held.own else Group.DEPOSIT
        return Group.SUSPECTED if self._coins.objection(outpoint) else Group.FREE

    def _is_whole(self, attempt: Attempt) -> bool:
        """Return False if a coin of an open rescue is gone, or could hold up its other coins."""
        book = self._wallet.book
        inputs = {
            point for point in attempt.inputs if not attempt.has_evidence or book.coin(point) is not None
        }
        if not inputs <= self.utxos.keys():
            return False
        if attempt.has_evidence:
            return len({bool(self.utxos[point].height) for point in inputs}) <= 1
        return len({self.groups[point] for point in inputs}) == 1


def was_too_dear(attempt: Attempt) -> bool:
    """Return True if an attempt was refused, and a node found its fee too high."""
    return not _FEE_TOO_HIGH.isdisjoint(refusal_codes(attempt))


def _is_rescue(payment: Payment) -> bool:
    return payment.record.kind is PaymentKind.RESCUE


def _inputs(attempts: Iterable[Attempt]) -> set[OutPoint]:
    return {outpoint for attempt in attempts for outpoint in attempt.inputs}


def _advice(payment: Payment, is_replaced: bool) -> str:
    if is_replaced or payment.stop is not None:
        return (
            "can still be mined, so do not pay it again yet; if it is mined, repeat the rescue for its change"
        )
    if payment.is_funding:
        return f"is unconfirmed, and cannot be replaced; if it is not mined {overdue_when(payment)}, repeat the rescue"
    if payment.has_given_inputs:
        return "is unconfirmed, and cannot be replaced"
    return "is unconfirmed and goes on; --replace-payments takes its coins too"


# Finds the transactions that another client or a later copy has had signed, and that a rescue must replace.


class Rivals:
    """The signed transactions from elsewhere that a mempool may have. `inputs` has the coins that they spend."""

    def __init__(self, wallet: SyncedWallet) -> None:
        self._book = wallet.book
        self._outputs: dict[bytes, dict[OutPoint, int]] = {}
        self._dearest: dict[OutPoint, ListedSpend] = {}
        signed = [(spend, ChainTx.read(spend.raw)) for spend in spends_elsewhere(wallet) if spend.raw]
        # A child is valid only once its parent is.
        while valid := [
            (it, tx) for it, tx in signed if it.txid not in self._outputs and self._is_valid(it, tx)
        ]:
            for spend, tx in valid:
                self._add(spend, tx)
        self.inputs = frozenset(self._dearest)

    def evicted_by(self, inputs: Set[OutPoint]) -> list[ListedSpend]:
        """Return the spenders of these coins and their descendants. Of a coin's spenders, only the dearest counts."""
        evicted: dict[bytes, ListedSpend] = {}
        points = list(inputs)
        while points:
            spend = self._dearest.get(points.pop())
            if spend is not None and spend.txid not in evicted:
                evicted[spend.txid] = spend
                points += self._outputs[spend.txid]
        return list(evicted.values())

    def _add(self, spend: ListedSpend, tx: ChainTx) -> None:
        self._outputs[spend.txid] = {
            OutPoint(spend.txid, vout): sats for vout, (_, sats) in enumerate(tx.pays)
        }
        for point in spend.inputs:
            if point not in self._dearest or spend.fee_sats > self._dearest[point].fee_sats:
                self._dearest[point] = spend

    def _is_valid(self, spend: ListedSpend, tx: ChainTx) -> bool:
        """Return False for invented coins or amounts, with which a stolen client could raise a rescue's fee."""
        amounts = [self._amount_sats(point) for point in spend.inputs]
        return all(amounts) and sum(amounts) - sum(sats for _, sats in tx.pays) == spend.fee_sats

    def _amount_sats(self, point: OutPoint) -> int:
        coin = self._book.coin(point)
        return self._outputs.get(point.txid, {}).get(point, 0) if coin is None else coin.amount_sats
