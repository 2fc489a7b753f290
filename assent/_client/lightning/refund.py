"""Take back the coins of a Lightning swap that the provider never claimed.

A refund is a payment that spends the swap's timeout script path to a change address of the wallet.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from msgspec import Struct

from assent._client.lightning.events import RefundDeferred, RefundRequested
from assent._client.lightning.status import next_step
from assent._client.lightning.swaps import find_swap
from assent._client.payment_state.rules.model import OPEN
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order
from assent._client.payments.planning.given import GivenPlanner
from assent._client.payments.planning.plan import Plan, commit
from assent._client.payments.results.results import Outcome, PaymentInfo
from assent._client.syncing.state import SyncedWallet
from chain.source import ChainTx
from cluster.errors import ChainError, UsageError, Waiting
from cluster.io.walletdb.swaps import StoredSwap, locked_by
from cluster.protocol.records.client.payments import PaymentKind, StopReason
from policy.profile.spend_words import odd_fee
from policy.profile.wording import sats
from taproot import CHANGE, OutPoint, WalletPath
from taproot.build import build_refund
from taproot.lightning.swap_fields import MOST_SWAPS

__all__ = ["Refund", "refund_due", "refund_swap", "request_due_refunds"]

_RETRY_AFTER_MS = 3_600_000
"""How long after a failed refund was started the next one may be requested unattended."""

_DECLINED = (StopReason.REFUSED, StopReason.WITHDRAW, StopReason.CANCEL)


class Refund(Struct, frozen=True):
    """A signed refund of the swap `id`. If `sent` is False, `transaction` (hex) has not been broadcast."""

    id: str
    txid: str
    refund_height: int
    sent: bool
    transaction: str
    payment: PaymentInfo
    outcome: Outcome


def request_due_refunds(wallet: SyncedWallet, authority: Authority) -> list[bytes]:
    """Record a refund for each swap whose timeout has passed, and return the new payments' ids. Sync first.

    The caller's driver then finishes them. No passphrase is needed: a refund can pay only this wallet, which the
    driver and every node check, and its fee is an ordinary estimate. After the owner or the nodes have declined a
    swap's refund, only a command requests another.
    """
    if wallet.source is None or wallet.tip is None or wallet.book.height < wallet.tip.height:
        return []
    height, started = wallet.book.height, []
    for offer in wallet.swaps.timed_out(height):
        if not _may_request(wallet, offer):
            continue
        try:
            plan = _record_refund(wallet, authority, offer)
        except (ChainError, UsageError) as error:
            wallet.swaps.defer_refund(offer, height)
            wallet.progress(RefundDeferred(offer.id, str(error)))
            continue
        if plan is not None:
            wallet.progress(RefundRequested(offer.id, plan.payment.id.hex()[:12]))
            started.append(plan.payment.id)
    return started


def _may_request(wallet: SyncedWallet, offer: StoredSwap) -> bool:
    """Return True unless the swap's latest refund is open, was declined, or was tried within the last hour."""
    newest_id = next(wallet.ledger.index.equal(_order(offer, {}, Fee()).fingerprint), None)
    if newest_id is None:
        return True
    state = wallet.ledger.state(newest_id)
    newest = state.payments[newest_id]
    if state.confirmations(newest):
        return not any(attempt.inputs & wallet.swaps.locked(offer).keys() for attempt in newest.paying)
    if state.status(newest) in OPEN or (newest.stop is not None and newest.stop.reason in _DECLINED):
        return False
    return not 0 <= state.now_ms - newest.record.at_ms < _RETRY_AFTER_MS


def _record_refund(wallet: SyncedWallet, authority: Authority, offer: StoredSwap) -> Plan | None:
    planner = _planner(wallet, offer, wallet.swaps.locked(offer), Fee())
    plan = planner()
    with wallet.ledger.locked():
        if not plan.is_new or plan.attempt is None or not _may_request(wallet, offer):
            return None  # a command was quicker
        fee_sats, returned_sats = plan.attempt.fee_sats, plan.attempt.outputs[0][1]
        if fee_sats >= returned_sats or odd_fee(fee_sats, returned_sats, plan.attempt.vsize) == "high":
            raise UsageError(
                f"its fee would be {sats(fee_sats)} of {sats(fee_sats + returned_sats)}",
                code="refund-fee-too-high",
            )
        plan = commit(wallet, plan, planner, authority, was_shown=False)
        wallet.locks.release(plan.payment.id)
    return plan


def refund_swap(command: PaymentCommand, swap_id: str, lockups: Sequence[ChainTx], fee: Fee) -> Refund:
    """Return the coins of a Lightning swap to the wallet, after the provider failed to claim them.

    `lockups` are the transactions that paid into the swap; without any, they are looked up on the chain. Another
    explicit rate in `fee` replaces an earlier refund. Without a chain backend, the refund is only signed.

    Raises Waiting if the swap has not timed out yet.
    """
    wallet = command.wallet
    command.sync()
    offer = wallet.sync_swap(find_swap(wallet, swap_id))
    coins, height = _refundable(wallet, offer, lockups), offer.swap.timeout
    if wallet.source is not None and wallet.book.height < height:
        raise Waiting(
            f"the refund is valid from block {height:_}, and the newest block is {wallet.book.height:_}; "
            f"`assent run` requests it then, or run `assent swap refund {offer.id}` again",
            code="refund-locked",
        )
    return _settle(command, offer, _planner(wallet, offer, coins, fee))


def refund_due(command: PaymentCommand, offer: StoredSwap, fee: Fee) -> Refund:
    """Refund the lockups of a swap that has timed out. `fee` applies only if no refund is open yet."""
    planner = _planner(command.wallet, offer, command.wallet.swaps.locked(offer), fee)
    if planner.match(command.wallet.ledger.state()) is not None:
        planner.order = replace(planner.order, fee=Fee(within=fee.within))
    return _settle(command, offer, planner)


def _settle(command: PaymentCommand, offer: StoredSwap, planner: GivenPlanner) -> Refund:
    plan = command.instruct(planner)
    try:
        result, raw, fault = command.settle_signed(plan)
    except ChainError as error:
        raise (_not_broadcast(offer, error) if error.code == "transaction-rejected" else error) from None
    if fault is not None and command.wallet.source is not None:
        raise _not_broadcast(offer, fault)
    return Refund(
        offer.id, result.txid, offer.swap.timeout, fault is None, raw.hex(), result.payment, result.outcome
    )


def _not_broadcast(offer: StoredSwap, fault: ChainError) -> ChainError:
    return ChainError(
        f"the refund is signed, but is not known to be on the network: {fault}; "
        f"run `assent swap refund {offer.id}` to retry, with a higher fee rate if needed",
        code="refund-not-broadcast",
    )


def _order(offer: StoredSwap, coins: Mapping[OutPoint, int], fee: Fee) -> Order:
    return Order(PaymentKind.REFUND, fee=fee, reference=offer.script, coins=frozenset(coins))


def _planner(
    wallet: SyncedWallet, offer: StoredSwap, locked: Mapping[OutPoint, int], fee: Fee
) -> GivenPlanner:
    coins = dict(sorted(locked.items(), key=lambda coin: -coin[1])[:MOST_SWAPS])

    def build(rate_kvb: int) -> bytes:
        change = WalletPath(CHANGE, wallet.next_change(wallet.ledger.state()))
        try:
            return build_refund(wallet.known.wallet.public, offer.swap, coins, change, rate_kvb)
        except ValueError as error:
            raise UsageError(f"{error}; use a lower fee rate", code="refund-fee-too-high") from None

    return GivenPlanner(wallet, _order(offer, coins, fee), build)


def _refundable(wallet: SyncedWallet, offer: StoredSwap, lockups: Sequence[ChainTx]) -> dict[OutPoint, int]:
    """Return the unspent coins of the swap with their amounts. Raise if there are none."""
    if not all(locked_by(tx, offer) for tx in lockups):
        raise UsageError(
            f"the given transaction pays nothing to the address of swap {offer.id}", code="swap-not-funded"
        )
    spent = wallet.swaps.spent(offer)
    given = {coin: sats for tx in lockups for coin, sats in locked_by(tx, offer).items() if coin not in spent}
    if coins := given if lockups else wallet.swaps.refundable(offer):
        return coins
    if wallet.source is None and not lockups:
        raise ChainError(
            f"cannot reach the chain backend to find the swap's coins: {wallet.trouble}",
            code="lockup-unknown",
        )
    if wallet.swaps.claims_without_receipt(offer):
        raise ChainError(
            f"swap {offer.id} has nothing to refund: {next_step(wallet, offer)}",
            code="claimed-without-receipt",
        )
    raise ChainError(
        f"swap {offer.id} has no confirmed coins to refund; its state is {wallet.swaps.state(offer)}",
        code="nothing-to-refund",
    )
