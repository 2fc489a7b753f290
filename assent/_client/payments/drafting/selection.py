"""Chooses the coins of a transaction, so that it conflicts with every attempt that must not be mined as well.

Two transactions conflict if they or their ancestors spend the same coin differently, so the change of a parent's
replacement serves too. A bump adds only confirmed coins, and neither it nor a cancellation evicts a signed child that
pays somebody.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

from assent._client.payment_state.channel_accounts import in_channels_advice
from assent._client.payment_state.refused_coins import Objection, may_be_about_coins
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import FINAL_DEPTH, HOLDING, Attempt, Payment
from assent._client.payments.drafting.coins import CoinSet, Use, has_room
from assent._client.payments.wording import shown_txid
from cluster.errors import ChainError
from cluster.io.walletdb.database import Utxo
from cluster.protocol.records.client.payments import StopReason
from policy.profile.wording import sats
from taproot import MAX_INPUTS, Coin, OutPoint
from taproot import Payment as Output
from taproot.choose import Draft, NotEnough, Terms, apart_sats, pay, send_all, spend
from taproot.leaves import Leaf

__all__ = ["Selector", "ancestors_of", "fee_shortfall", "unlocked_coins"]


@dataclass(frozen=True, slots=True)
class Selector:
    """Builds transactions from `candidates`, at the fee rate and by the spend path of `terms`."""

    coins: CoinSet
    terms: Terms
    candidates: Mapping[OutPoint, Utxo]

    def conflicting(self, guards: Sequence[Attempt], inputs: Collection[OutPoint] = ()) -> list[OutPoint]:
        """Return `inputs`, plus the coins that make a transaction conflict with every one of `guards`.

        Raises:
            ChainError: no candidate conflicts with one of the guards, so the payees could be paid twice.
        """
        required, graph = list(inputs), self.coins.state.graph
        for guard in reversed(guards):
            if graph.conflicting(guard.txid, required):
                continue
            fitting = graph.conflicting(guard.txid, self.candidates)
            if not fitting:
                raise ChainError(
                    f"this retry needs coin {min(guard.inputs)}, or the earlier attempt {shown_txid(guard.txid)} "
                    "could be mined too; if another payment is using that coin, cancel that payment or wait for it; "
                    f"if the coin is already spent, wait until that spend has {FINAL_DEPTH} confirmations",
                    code="earlier-attempt-pending",
                )
            required.append(max(fitting, key=self._preference))
        return required

    def settling(self, draft: Draft, required: Collection[Coin], outputs: Sequence[Output]) -> Draft:
        """Exchange a coin of `draft` for one of a stopped payment, which makes that payment final.

        Return `draft` itself if that would raise the fee or join another label.
        """
        state = self.coins.state
        chosen = [coin for coin in draft.coins if coin not in required]
        if not chosen or not (abandoned := list(_abandoned(state))):
            return draft
        busy = {*(coin.outpoint for coin in draft.coins), *state.reserved}
        worth = {coin.outpoint for coin in self.terms.worth(self._confirmed())} - self.coins.avoided
        smallest = min(chosen, key=lambda coin: coin.amount_sats)
        kept = [coin for coin in draft.coins if coin != smallest]
        for attempt in abandoned:
            fitting = (attempt.inputs & worth) - self.coins.linking
            if not fitting or state.graph.conflicting(attempt.txid, busy):
                continue
            inputs = [*kept, self.candidates[max(fitting, key=self._preference)].coin]
            with suppress(NotEnough):
                other = spend(self._terms_for(inputs), inputs, outputs)
                if other.fee_sats <= draft.fee_sats and not self._joins_more(inputs, draft):
                    return other
        return draft

    def pay(
        self, required: Sequence[Coin], outputs: Sequence[Output], *, confirmed_only: bool = False
    ) -> Draft:
        """Pay `outputs` from `required`, adding confirmed coins, or own change where that is needed or much cheaper.

        Coins that are to be avoided are added only if all the others, ready or not, are too few.
        """
        for doubted in sorted(set(map(self.coins.reluctance, self.coins.avoided))):
            try:
                return self._below(doubted)._select(required, outputs, confirmed_only=confirmed_only)
            except ChainError:
                if self._suffice_later(doubted, outputs):
                    raise
        return self._select(required, outputs, confirmed_only=confirmed_only)

    def without_refused(self) -> Selector:
        """Return this selector without the coins that the nodes are known to refuse, unless it has no others."""
        rest = self._below(Objection.CERTAIN)
        return rest if rest.candidates else self

    def _below(self, objection: Objection) -> Selector:
        kept = {
            point: held for point, held in self.candidates.items() if self.coins.reluctance(point) < objection
        }
        return replace(self, candidates=kept)

    def _suffice_later(self, objection: Objection, outputs: Sequence[Output]) -> bool:
        """Return True if the coins below `objection` would pay `outputs`, but some of them are not ready."""
        unfrozen = (held.coin for use in Use if use is not Use.FROZEN for held in self.coins.by_use[use])
        coins = self.terms.worth(
            [coin for coin in unfrozen if self.coins.reluctance(coin.outpoint) < objection]
        )
        is_enough = sum(coin.amount_sats for coin in coins) > sum(output.amount_sats for output in outputs)
        return is_enough and any(coin.outpoint not in self.candidates for coin in coins)

    def _select(self, required: Sequence[Coin], outputs: Sequence[Output], *, confirmed_only: bool) -> Draft:
        """Add a linking coin only if the other candidates do not suffice. No payment waits in order to avoid one."""
        if linking := self.coins.linking:
            others = {point: held for point, held in self.candidates.items() if point not in linking}
            with suppress(ChainError):
                return replace(self, candidates=others)._fund(
                    required, outputs, confirmed_only=confirmed_only
                )
        return self._fund(required, outputs, confirmed_only=confirmed_only)

    def _fund(self, required: Sequence[Coin], outputs: Sequence[Output], *, confirmed_only: bool) -> Draft:
        inputs, taken = list(required), {coin.outpoint for coin in required}
        confirmed = [coin for coin in self._confirmed() if coin.outpoint not in taken]
        fee_sats = self.terms.fee(len(inputs) + 1, [output.script for output in outputs])
        wanted_sats = sum(output.amount_sats for output in outputs) + fee_sats
        change = [] if confirmed_only else self._change(taken, wanted_sats)
        scripts = [*(output.script for output in outputs), self.terms.wallet.script(self.terms.change)]
        waiting = [coin for coin in change if not self._fits([*inputs, coin], scripts)]
        change = [coin for coin in change if coin not in waiting]
        with self._explaining_shortfall([*inputs, *confirmed, *change], waiting):
            try:
                draft = self._pay(inputs, confirmed, outputs)
            except NotEnough:
                draft = self._adding(change, inputs, confirmed, outputs)
        if not change or len(draft.coins) <= len(inputs) + 1:
            return draft
        fitting = [coin for coin in change if coin.amount_sats >= wanted_sats] or change[:1]
        alone = [min(fitting, key=lambda coin: self._terms_for([*inputs, coin]).extra_sats)]
        together = self._proposed(change, inputs, confirmed, outputs)
        for added in [alone] if together in ([], alone) else [alone, together]:
            with suppress(NotEnough):
                other = self._pay([*inputs, *added], confirmed, outputs)
                if self._is_better(other, draft, change, outputs) and self._fits(other.coins, scripts):
                    draft = other
        return draft

    def _proposed(
        self,
        change: Sequence[Coin],
        required: Sequence[Coin],
        confirmed: Sequence[Coin],
        outputs: Sequence[Output],
    ) -> list[Coin]:
        """Return those of `change` that a payment would take if their ancestors did not count for its fee."""
        try:
            spent = set(self._pay(required, [*confirmed, *change], outputs).coins)
        except NotEnough:  # a generous ancestor can make up for a cheap one of `required`
            return []
        return [coin for coin in change if coin in spent]

    def _is_better(
        self, other: Draft, draft: Draft, change: Sequence[Coin], outputs: Sequence[Output]
    ) -> bool:
        """Return True if `other`, which spends some of the unconfirmed `change`, is to be preferred to `draft`."""
        saved_sats = draft.fee_sats - other.fee_sats
        if self._joins_more(other.coins, draft) and saved_sats <= apart_sats(outputs):
            return False
        if self._joins_more(draft.coins, other) and not set(draft.coins).isdisjoint(change):
            return saved_sats >= 0
        # A payment from unconfirmed change depends on its parent, which is worth only a real saving.
        return 10 * saved_sats > other.fee_sats

    def _adding(
        self,
        change: Sequence[Coin],
        required: Sequence[Coin],
        confirmed: Sequence[Coin],
        outputs: Sequence[Output],
    ) -> Draft:
        """Add unconfirmed `change`, coin by coin, until the confirmed coins can pay the rest."""
        inputs = list(required)
        scripts = [*(output.script for output in outputs), self.terms.wallet.script(self.terms.change)]
        for coin in change:
            if self._fits([*inputs, coin], scripts):
                inputs.append(coin)
                with suppress(NotEnough):
                    return self._pay(inputs, confirmed, outputs)
        return self._pay(inputs, confirmed, outputs)

    def _joins_more(self, inputs: Sequence[Coin], draft: Draft) -> bool:
        return len(set(self.coins.labels_of(inputs))) > len(set(self.coins.labels_of(draft.coins)))

    def sweep(self, required: Sequence[Coin], spare: Sequence[Coin], script: bytes) -> Draft:
        """Send `required`, and those of `spare` that are worth their fee, to `script`."""
        inputs = list(required)
        for coin in self.terms.worth(spare):
            if self.candidates[coin.outpoint].height or self._fits([*inputs, coin], [script]):
                inputs.append(coin)
        with self._explaining_shortfall(inputs):
            return send_all(self._terms_for(inputs), inputs, script)

    def _pay(self, inputs: Sequence[Coin], spare: Sequence[Coin], outputs: Sequence[Output]) -> Draft:
        return pay(self._terms_for(inputs), spare, outputs, inputs, self.coins.labels_of)

    def _terms_for(self, inputs: Sequence[Coin]) -> Terms:
        """Return the terms with the extra fee that lifts the unconfirmed ancestors of `inputs` to the same rate."""
        ancestors = ancestors_of(self.coins.state, [coin.outpoint for coin in inputs])
        return replace(self.terms, extra_sats=fee_shortfall(self.coins.state, ancestors, self.terms.rate_kvb))

    def _fits(self, inputs: Sequence[Coin], scripts: Sequence[bytes]) -> bool:
        ancestors = ancestors_of(self.coins.state, [coin.outpoint for coin in inputs])
        return has_room(self.coins.state, ancestors, self.terms.vsize(len(inputs), scripts))

    def _confirmed(self) -> list[Coin]:
        return [held.coin for held in self.candidates.values() if held.height]

    def _change(self, taken: Collection[OutPoint], wanted_sats: int) -> list[Coin]:
        """Return the unconfirmed candidates: those that suffice, shortest chain first, and then the largest."""

        def rank(coin: Coin) -> tuple[bool, int]:
            if coin.amount_sats >= wanted_sats:
                return False, len(self.coins.state.graph.pending(coin.outpoint.txid))
            return True, -coin.amount_sats

        change = (
            held.coin for point, held in self.candidates.items() if not held.height and point not in taken
        )
        return sorted(self.terms.worth(list(change)), key=rank)

    def _preference(self, outpoint: OutPoint) -> tuple[int, bool, int, OutPoint]:
        held = self.candidates[outpoint]
        return -self.coins.reluctance(outpoint), bool(held.height), held.coin.amount_sats, outpoint

    @contextmanager
    def _explaining_shortfall(self, coins: Sequence[Coin], waiting: Sequence[Coin] = ()) -> Iterator[None]:
        try:
            yield
        except NotEnough as shortfall:
            spendable = sats(sum(coin.amount_sats for coin in coins))
            parts = [f"insufficient funds: {spendable} spendable, {sats(shortfall.missing_sats)} more needed"]
            if len(coins) > MAX_INPUTS:
                parts.append(
                    f"a payment can spend at most {MAX_INPUTS} coins, so merge small ones with `assent consolidate`"
                )
            if kept := self.coins.promised - {coin.outpoint for coin in coins}:
                parts.append(f"coin {min(kept)} is kept for an unused intent, until that expires")
            if waiting:
                waiting_sats = sats(sum(coin.amount_sats for coin in waiting))
                parts.append(f"{waiting_sats} of change needs a block, since its unconfirmed chain is full")
            parts.append(self.coins.explain_unavailable())
            parts.append(in_channels_advice(self.coins.wallet.ledger))
            raise ChainError("; ".join(filter(None, parts)), code="insufficient-funds") from None


def _abandoned(state: PaymentState) -> Iterator[Attempt]:
    """Yield the stopped payments' attempts that could still be mined, unless they may be in a mempool.

    A payment that may have been refused for a coin is left out, or that coin would spoil each later payment.
    """
    for payment in state.driven:
        if (
            payment.stop is not None
            and not state.confirmations(payment)
            and state.status(payment) not in HOLDING
            and not any(map(may_be_about_coins, payment.attempts))
            and not _expired_unheard(payment)
        ):
            exposed = state.exposed(payment)
            yield from (a for a in payment.paying if a not in exposed and not state.graph.rivals(a.txid))


def _expired_unheard(payment: Payment) -> bool:
    """Return True if a payment expired while the client was away, so that it may have missed a refusal."""
    if payment.stop is None or payment.stop.reason is not StopReason.EXPIRED:
        return False
    decisions = (verdict.decision for attempt in payment.attempts for verdict in attempt.verdicts)
    return not any(attempt.raw for attempt in payment.attempts) and set(decisions) <= {None, "refuse"}


def ancestors_of(state: PaymentState, inputs: Collection[OutPoint]) -> set[bytes]:
    """Return the txids of the unconfirmed ancestors of a transaction with these inputs."""
    return set[bytes]().union(*(state.graph.pending(outpoint.txid) for outpoint in inputs))


def fee_shortfall(state: PaymentState, txids: Collection[bytes], rate_kvb: int) -> int:
    """Return the sats that the attempts among `txids` lack, taken together, to pay `rate_kvb`."""
    records = (attempt.record for attempt in filter(None, map(state.attempt, txids)))
    return max(0, sum(record.vsize * rate_kvb // 1000 - record.fee_sats for record in records))


def unlocked_coins(coins: CoinSet, leaf: Leaf | None) -> tuple[dict[OutPoint, Utxo], str]:
    """Return the available coins that `leaf` can spend now (None: the key path), and a description of the others."""
    available = coins.available
    if leaf is None or not available:
        return available, ""
    # Imported late, since few payments use a leaf.
    from assent._client.payment_state.leaf_openings import LeafOpenings
    from cluster.protocol.wallets.leaf_locks import day

    openings = LeafOpenings.of(coins.wallet.ledger, coins.wallet.source)
    times = {outpoint: openings.opening(leaf, held) for outpoint, held in available.items()}
    locked = {outpoint: opens.opens_time for outpoint, opens in times.items() if not opens.is_open}
    if not locked:
        return available, ""
    first, last = day(min(locked.values())), day(max(locked.values()))
    locked_sats = sum(available[outpoint].coin.amount_sats for outpoint in locked)
    return (
        {outpoint: held for outpoint, held in available.items() if outpoint not in locked},
        f"{sats(locked_sats)} is still under the timelock of recovery leaf {leaf.name}, until about {last}"
        + (f" (part of it until about {first})" if first != last else ""),
    )
