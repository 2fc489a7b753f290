"""The payment that funds a channel.

It is stored without an instruction before the host sees its transaction. So its coins are reserved, but no process
requests its signature until this client has verified the channel's exit and added the instruction. Its id is the start
of the channel's id, and its `reference` is the peer and the amount, by which a repeated command finds it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from heapq import nlargest

from msgspec import structs

from assent._client.channels.opening.reserve import Choice, Reserve
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment, life_ms
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.drafting.coins import CoinSet, Use, classify
from assent._client.payments.drafting.drafting import AttemptTerms, record_of, selector_for
from assent._client.payments.drafting.selection import Selector
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.repeats.repeats import was_broadcast
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ChainError
from cluster.protocol.records.client.payments import PaymentKind, Role, StopReason, StopRecord
from curve import tagged_hash
from lightning.duties import FUNDING_WAIT_BLOCKS
from lightning.log.state import Proposal
from lightning.values import MAX_HTLCS
from policy.judging.lightning.exit_coins import FEE_COINS, receiving_cost_sats
from policy.profile.wording import sats
from taproot import CHANGE, Coin, WalletPath
from taproot import Payment as Output
from taproot.choose import Draft

__all__ = ["Funding", "channel_of", "exit_coins_sats", "funding_of", "load", "release", "withdraw"]

_LEAST_EXIT_SATS = 2_000
"""What an exit costs at the lowest fee rate. The members' policies demand more, and say how much."""


def exit_coins_sats(coins: CoinSet, without: Collection[Coin] = ()) -> list[int]:
    """Return the amounts of the coins that can pay for a forced close, as far as this client knows."""
    spent = {coin.outpoint for coin in without}
    # Members pay with a frozen coin too, but never with unconfirmed change.
    unused = (*coins.by_use[Use.AVAILABLE], *coins.by_use[Use.FROZEN], *coins.unproven, *coins.exit_reserve)
    return [it.coin.amount_sats for it in unused if it.height and it.ripe and it.coin.outpoint not in spent]


def channel_of(wallet: SyncedWallet, payment_id: bytes, reference: bytes) -> bytes:
    """Return the id of the channel that a payment funds. Only this client makes such ids, for this peer and amount."""
    assert wallet.ledger.party is not None  # only a client has payments
    client = wallet.ledger.party.part.identity
    return payment_id + tagged_hash("assent/channel/id", client, payment_id, reference)[:16]


def load(wallet: SyncedWallet, payment_id: bytes) -> tuple[PaymentState, Payment]:
    """Return the newest state, and a stored payment in it."""
    state = refresh(wallet.ledger, payment_id)
    return state, state.payments[payment_id]


def funding_of(wallet: SyncedWallet, channel_id: bytes) -> tuple[PaymentState, Payment] | None:
    """Return this client's payment that funds a channel, with its state, or None."""
    state = refresh(wallet.ledger, channel_id[:16])
    payment = state.payments.get(channel_id[:16])
    if payment is None or channel_of(wallet, payment.id, payment.record.reference) != channel_id:
        return None
    return state, payment


def release(wallet: SyncedWallet, authority: Authority, payment_id: bytes) -> None:
    """Add the instruction to a held payment, unless it has been stopped. Its signature may then be requested."""
    with wallet.ledger.locked():
        _, payment = load(wallet, payment_id)
        if payment.stop is None and payment.is_held:
            wallet.ledger.append([authority.sign(payment.record, payment.attempts[-1].record)])


def withdraw(wallet: SyncedWallet, payment_id: bytes) -> bool:
    """Stop a funding and free its coins. Return False, and change nothing, if it is signed and may be mined."""
    with wallet.ledger.locked():
        state, payment = load(wallet, payment_id)
        if state.confirmations(payment) or state.standing(payment) is not None or state.exposed(payment):
            return False
        if payment.stop is None:
            wallet.ledger.append([StopRecord(state.now_ms, payment_id, b"", StopReason.WITHDRAW, "")])
            refresh(wallet.ledger)
        return True


@dataclass(frozen=True, slots=True)
class Funding:
    """The payments of one wallet for channels of `amount_sats` with `peer`. `again` asks for a second such channel.

    With `only_id`, it is the one payment with that id. `renews` names the channel that it replaces.
    """

    wallet: SyncedWallet
    peer: bytes
    amount_sats: int
    again: bool = False
    only_id: bytes = b""
    renews: str = ""

    @property
    def order(self) -> Order:
        """The order, without the output that the peer's key decides."""
        reference = self.peer + self.amount_sats.to_bytes(8)
        note = f"funds a channel with {self.peer.hex()}" + (self.renews and f", to renew {self.renews}")
        return Order(PaymentKind.PAY, (), Fee(), reference, again=self.again, note=note)

    def channel_id(self, payment_id: bytes) -> bytes:
        """Return the id of the channel that the payment with this id funds."""
        return channel_of(self.wallet, payment_id, self.order.reference)

    def includes(self, payment_id: bytes) -> bool:
        """Return False if `only_id` names another payment."""
        return self.only_id in {b"", payment_id}

    def earlier(self) -> Iterator[tuple[PaymentState, Payment]]:
        """Yield the payments that this one may repeat, newest first."""
        for payment_id in list(filter(self.includes, self.wallet.ledger.index.equal(self.order.fingerprint))):
            state, payment = load(self.wallet, payment_id)
            if payment.stop is not None and not state.confirmations(payment):
                continue
            # A repeat of the very command that opened the second channel must not open a third.
            is_second = payment.record.again and not state.is_final(payment)
            if not self.again or is_second or not was_broadcast(state, payment):
                yield state, payment

    def preview(self, rate_kvb: int) -> tuple[Draft, int]:
        """Return a draft with the fee and the coins, and what stays in the wallet. Raise ChainError if too little."""
        return self._preview(refresh(self.wallet.ledger), rate_kvb, ())

    def was_sent_since(self, at_ms: int) -> bool:
        """Return True if such a funding was made at this time or later, and was broadcast."""
        earlier = replace(self, again=False, only_id=b"").earlier()
        return any(
            payment.record.at_ms >= at_ms and was_broadcast(state, payment) for state, payment in earlier
        )

    def leaves(self, draft: Draft) -> tuple[list[int], int]:
        """Return the exit coins that a funding does not spend, and its change."""
        return exit_coins_sats(
            classify(self.wallet, self.wallet.ledger.state()), draft.coins
        ), draft.change_sats

    def choose(self, reserve: Reserve, rate_kvb: int, kept_sats: Sequence[int] = ()) -> Choice | None:
        """Return what `Reserve.choose` makes of the wallet's coins, and of further ones that it would keep."""
        selector = self._selector(refresh(self.wallet.ledger), rate_kvb, None)
        terms, usable = selector.terms, (it.coin for it in selector.candidates.values())
        coins = terms.worth([coin for coin in usable if not selector.coins.is_refused(coin.outpoint)])
        scripts, others_sats = 2 * [terms.wallet.script(terms.change)], exit_coins_sats(selector.coins, coins)
        return reserve.choose(
            self.amount_sats, coins, [*others_sats, *kept_sats], lambda inputs: terms.fee(inputs, scripts)
        )

    def keeping(self, reserve: Reserve, shown: Draft, rate_kvb: int) -> tuple[Draft, int] | None:
        """Return a preview that leaves more of the reserve, if `shown` leaves too little."""
        better = self._sparing(reserve, shown, rate_kvb)
        left = self.leaves(shown if better is None else better[0])
        if reserve.allows(*left) and not reserve.lacks_sats(*left):
            return better
        choice = self.choose(reserve, rate_kvb)
        if choice is not None and not (choice.missing_sats and reserve.allows(*left)):
            with suppress(ChainError):
                return self._preview(refresh(self.wallet.ledger), rate_kvb, (), choice.inputs)
        return better

    def _sparing(self, reserve: Reserve, shown: Draft, rate_kvb: int) -> tuple[Draft, int] | None:
        """Return a preview with which the other channels can be paid until it is mined, or that comes closer."""
        state = refresh(self.wallet.ledger)
        selector = self._selector(state, rate_kvb, None)

        def left(draft: Draft) -> list[int]:
            return nlargest(FEE_COINS, exit_coins_sats(selector.coins, draft.coins))

        if sum(left(shown)) >= (reserve.channels - 1) * receiving_cost_sats(MAX_HTLCS, reserve.rate_kvb):
            return None
        coins = sorted((held.coin for held in selector.candidates.values()), key=lambda it: -it.amount_sats)
        spare_sats, spared, best = sum(it.amount_sats for it in coins) - self.amount_sats, list[Coin](), None
        for coin in coins:
            if len(spared) < FEE_COINS and coin.amount_sats < spare_sats:
                with suppress(ChainError):
                    best = self._preview(state, rate_kvb, [*spared, coin])
                    spared.append(coin)
                    spare_sats -= coin.amount_sats
        return best if best is not None and sum(left(best[0])) > sum(left(shown)) else None

    def _preview(
        self, state: PaymentState, rate_kvb: int, spared: Sequence[Coin], inputs: Sequence[Coin] = ()
    ) -> tuple[Draft, int]:
        script = self.wallet.known.wallet.public.script(WalletPath(CHANGE, 0))  # as long as a funding script
        return self._draft(state, script, rate_kvb, None, inputs, spared)

    def hold(self, payment_id: bytes, script: bytes, rate_kvb: int, proposal: Proposal, shown: Draft) -> None:
        """Draft the transaction that pays `script` like the preview `shown`, and store it without an instruction."""
        wallet = self.wallet
        with wallet.ledger.locked():
            replaced = self._replaced()
            state = refresh(wallet.ledger, replaced)
            draft, _ = self._draft(state, script, rate_kvb, proposal.closing_index, shown.coins)
            if draft.fee_sats > shown.fee_sats:
                raise ChainError(
                    f"the wallet's coins have changed, so the fee would be {sats(draft.fee_sats)} instead of "
                    f"{sats(shown.fee_sats)}; run this command again",
                    code="stale-draft",
                )
            # As chosen coins, the inputs are never replaced: the commitments are signed for this txid alone.
            coins = frozenset(coin.outpoint for coin in draft.coins)
            terms = AttemptTerms(Role.PAY, rate_kvb, state.now_ms + life_ms(offline=False), coins=coins)
            order = replace(self.order, outputs=(output_of(script, self.amount_sats, "channel"),))
            payment = order.record(payment_id, state.now_ms, rate_kvb, terms.deadline_ms, replaced)
            payment = structs.replace(payment, overdue_height=proposal.birth_height + FUNDING_WAIT_BLOCKS)
            wallet.ledger.append([payment, record_of(wallet, payment_id, draft.psbt, terms)])

    def _replaced(self) -> bytes:
        """Return the id of the stopped funding that must not be mined as well as a new one, or empty bytes."""
        for payment_id in list(self.wallet.ledger.index.stopped(self.order.fingerprint)):
            state = self.wallet.ledger.state(payment_id)
            if not any(map(state.has_paid, state.line(state.payments[payment_id]))):
                return payment_id
        return b""

    def _draft(
        self,
        state: PaymentState,
        script: bytes,
        rate_kvb: int,
        closing_index: int | None,
        shown: Sequence[Coin],
        spared: Sequence[Coin] = (),
    ) -> tuple[Draft, int]:
        selector = self._selector(state, rate_kvb, closing_index)
        replaced = self._replaced()
        line = self.wallet.ledger.state(replaced)
        # Nobody can have signed a funding that never had its instruction.
        guards = [a for a in line.guards(line.payments[replaced]) if a.record.instruction] if replaced else []
        # Coins may have come or gone, so choosing again could cost more than the user agreed to.
        kept = [coin.outpoint for coin in shown]
        inputs = selector.conflicting(guards, kept if selector.candidates.keys() >= set(kept) else ())
        required = [selector.candidates[outpoint].coin for outpoint in inputs]
        name = self.wallet.known.wallet.charter.name
        usable = {
            point: it for point, it in selector.candidates.items() if point in inputs or it.coin not in spared
        }
        try:
            draft = replace(selector, candidates=usable).pay(
                required, [Output(script, self.amount_sats)], confirmed_only=True
            )
        except ChainError as error:
            if error.code != "insufficient-funds":
                raise
            confirmed_sats = sum(held.coin.amount_sats for held in usable.values())
            text = f"insufficient funds: wallet {name} has {sats(confirmed_sats)} in confirmed, unused coins"
            unavailable = selector.coins.explain_unavailable()
            raise ChainError(
                f"{text} ({unavailable})" if unavailable else text, code="insufficient-funds"
            ) from None
        spendable_sats = sum(held.coin.amount_sats for held in selector.candidates.values())
        left_sats = spendable_sats - self.amount_sats - draft.fee_sats
        if left_sats < _LEAST_EXIT_SATS:
            raise ChainError(
                f"only {sats(left_sats)} would be left to pay for a forced close",
                code="no-exit-coin",
            )
        return draft, left_sats

    def _selector(self, state: PaymentState, rate_kvb: int, closing_index: int | None) -> Selector:
        selector = selector_for(self.wallet, state, AttemptTerms(Role.PAY, rate_kvb, 0), (), is_funding=True)
        change_index = self.wallet.next_change(state, [closing_index])
        self.wallet.book.prepare_payment(change_index)
        confirmed = {outpoint: held for outpoint, held in selector.candidates.items() if held.height}
        return Selector(
            selector.coins, replace(selector.terms, change=WalletPath(CHANGE, change_index)), confirmed
        )
