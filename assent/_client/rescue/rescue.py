"""Sign and broadcast a rescue: an emergency sweep of a wallet to an address that its policies name in advance."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from assent._client.payment_state.refused_coins import COIN_FROZEN, refusal_codes
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.drafting.frozen_coins import find_frozen_coins
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.given import GivenPlanner
from assent._client.payments.planning.plan import Plan
from assent._client.payments.repeats.other_clients import look_during_rescue, taken_coins
from assent._client.payments.results.results import Outcome, PaymentInfo
from assent._client.rescue.coins import Group, was_too_dear
from assent._client.rescue.events import ApprovalsNeeded, RescueBroadcast, RescueNotBroadcast
from assent._client.rescue.sweep import Part, RescueOrder, Sweep, sweep_of_wallet
from assent._client.signing.remedies import gap_limit_advice
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError, Refused, UsageError
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.records.client.payments import PaymentKind, StopReason
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.service.payment_results import NodeVerdict
from cluster.protocol.requests.subject import read_once
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from taproot import OutPoint

__all__ = ["RescueRun", "SignedRescue", "node_names", "rescue_planner"]

_MOST_PLANS = 4


@dataclass(frozen=True, slots=True)
class SignedRescue:
    """A signed rescue. Unless `is_broadcast`, the user must broadcast `transaction`. A node keeps no `payment`."""

    wallet: str
    txid: str
    transaction: bytes
    is_broadcast: bool
    verdicts: tuple[NodeVerdict, ...]
    payment: PaymentInfo | None
    outcome: Outcome


@dataclass(slots=True)
class RescueRun:
    """One run of a rescue through a coordinator. Each transaction is a payment, and none holds up another.

    `sweep` and `signed` say how far the run has come, also after an error.
    """

    order: RescueOrder
    sweep: Sweep
    signed: dict[frozenset[OutPoint], SignedRescue] = field(default_factory=dict)
    _errors: dict[Part, ClusterError] = field(default_factory=dict)
    _plans: dict[Part, Plan] = field(default_factory=dict)
    _has_rivals: bool | None = None

    def run(self, command: PaymentCommand) -> None:
        """Record the transactions, or resume them, and have them signed and broadcast.

        Raise the error of the first that is not signed: Waiting if an external co-signer must sign too, and see
        `PaymentCommand.settle` for others.
        """
        wallet = command.wallet
        for plans_left in reversed(range(_MOST_PLANS)):
            if not self._drive(command, may_plan=bool(plans_left)):
                break
        errors = [(part, self._errors[part]) for part in self.sweep.parts if part in self._errors]
        for part, error in errors:
            if self._has_failed(wallet, part):
                self.sweep = self.sweep.without(part, f"was not rescued: {error}")
        for part, error in errors:
            if not (self.signed and part.group is Group.REFUSED and isinstance(error, Refused)):
                command.payment_id = self._plans[part].payment.id if part in self._plans else None
                raise error

    def _drive(self, command: PaymentCommand, *, may_plan: bool) -> bool:
        """Drive the sweep until the deadline. Return True if a new sweep has taken its place instead."""
        wallet, self._errors, self._plans = command.wallet, {}, {}
        self._instruct(command)
        unsigned = list(self._plans)
        is_shared = bool(unsigned) and command.unlock().party.need_roster().has_had_several_clients
        # The owners get all requests before the command waits for any of them, or for the other clients' payments.
        for waits in (False, True) if len(unsigned) > 1 or is_shared else (True,):
            for part in unsigned:
                wait_s = max(0.0, command.deadline - time.monotonic()) if waits else 0
                try:
                    signed = _settle(
                        PaymentCommand(wallet, command.unlock, command.confirm, wait_s), self._plans[part]
                    )
                except ClusterError as error:
                    self._errors[part] = error
                else:
                    self.signed.setdefault(part.coins, signed)
                    self._errors.pop(part, None)
            failed = [part for part in unsigned if part in self._errors and self._has_failed(wallet, part)]
            if failed and may_plan and self._plan_again(command, failed):
                return True
            if may_plan and unsigned and self._plan_around_rivals(command):
                return True
            unsigned = [part for part in unsigned if part in self._errors and part not in failed]
        return False

    def _instruct(self, command: PaymentCommand) -> None:
        wallet = command.wallet
        for part in self.sweep.parts:
            try:
                self._plans[part] = command.instruct(rescue_planner(wallet, part.psbt, part.rate_kvb))
            except (UsageError, Refused) as error:
                self._errors[part] = error
        state = wallet.ledger.state(*(plan.payment.id for plan in self._plans.values()))
        if any(state.to_request(state.payments[plan.payment.id]) for plan in self._plans.values()):
            wallet.progress(
                ApprovalsNeeded(node_names(wallet.known.wallet, command.unlock().party.need_roster()))
            )

    def _has_failed(self, wallet: SyncedWallet, part: Part) -> bool:
        payment = wallet.ledger.index.load(self._plans[part].payment.id) if part in self._plans else None
        return payment is not None and payment.stop is not None

    def _plan_around_rivals(self, command: PaymentCommand) -> bool:
        """Sort the coins again if others are spending some. Return False, and keep the sweep, if nothing changes."""
        wallet, parts = command.wallet, self.sweep.parts
        # A new sweep would repeat a request that a person has stopped or rejected.
        ended = (part for part in parts if part not in self._plans or self._has_failed(wallet, part))
        if self.order.listed or any(part.group is not Group.REFUSED for part in ended):
            return False
        if self._has_rivals is None:
            self._has_rivals = look_during_rescue(command.unlock(), wallet)
        if not self._has_rivals:
            return False
        try:
            sweep = sweep_of_wallet(wallet, self.order)
        except UsageError:  # apart, the coins are not worth their fees
            return False
        before = {(part.coins, part.rate_kvb) for part in parts}
        taken = taken_coins(wallet)
        if all((p.coins, p.rate_kvb) in before or p.coins.isdisjoint(taken) for p in sweep.parts):
            return False
        swept = {outpoint for part in sweep.parts for outpoint in part.coins}
        self.signed = {
            c: sent for c, sent in self.signed.items() if sent.is_broadcast and c.isdisjoint(swept)
        }
        self.sweep = replace(sweep, parts=(*(p for p in parts if p.coins in self.signed), *sweep.parts))
        return True

    def _plan_again(self, command: PaymentCommand, failed: Sequence[Part]) -> bool:
        """Sort the coins again, as after a refusal for one of them or of a raised fee, or after a block with a rival.

        Return False, and keep the sweep, if that would only repeat the `failed` transactions.
        """
        wallet, state = command.wallet, command.wallet.ledger.state()
        payments = filter(None, (wallet.ledger.index.load(self._plans[part].payment.id) for part in failed))
        if self.order.listed or not all(_needs_new_plan(payment, self.order) for payment in payments):
            return False
        find_frozen_coins(command.unlock(), wallet, state)
        wallet.sync()
        sweep = sweep_of_wallet(wallet, self.order)
        planned = {part.coins: part.rate_kvb for part in sweep.parts}
        if all(part.coins in planned and planned[part.coins] >= part.rate_kvb for part in failed):
            return False
        done = [p for p in self.sweep.parts if p.coins in self.signed and p.coins not in planned]
        self.sweep = replace(sweep, parts=(*done, *sweep.parts))
        self.sweep.check_not_empty()
        return True


def _needs_new_plan(payment: Payment, order: RescueOrder) -> bool:
    """Return True if a rescue failed for its coins or a raised fee, and not because a person stopped or rejected it."""
    has_lost = payment.stop is not None and payment.stop.reason is StopReason.CONFLICT
    last = payment.attempts[-1]
    has_overbid = last.record.rate_kvb > order.rate_kvb and was_too_dear(last)
    return has_lost or has_overbid or COIN_FROZEN in refusal_codes(last)


def _settle(command: PaymentCommand, plan: Plan) -> SignedRescue:
    wallet = command.wallet
    # Sync only after the signing, so that a slow or hostile chain backend cannot hold that up.
    result, raw, fault = command.settle_signed(plan)
    verdicts = result.verdicts
    if wallet.source is None:
        wallet.sync()
        result, raw, fault = command.settle_signed(plan)
    if fault is not None:
        wallet.progress(RescueNotBroadcast(str(fault), is_uncertain=fault.code == "broadcast-uncertain"))
    elif not result.payment.confirmations:
        wallet.progress(RescueBroadcast())
    return SignedRescue(
        result.wallet, result.txid, raw, fault is None, verdicts, result.payment, result.outcome
    )


def rescue_planner(wallet: SyncedWallet, psbt: bytes, rate_kvb: int | None) -> GivenPlanner:
    """Return the planner that records a rescue's PSBT as a payment. Raise UsageError if the PSBT is invalid."""
    try:
        spend = read_once(wallet.known.wallet, Request(psbt, "rescue", NO_ID), NO_ID).spend
    except BadRequest as error:
        raise UsageError(
            f"the rescue transaction is invalid: {error}{gap_limit_advice(error.code)}", code="invalid-psbt"
        ) from None
    order = Order(
        PaymentKind.RESCUE,
        tuple(output_of(output.script_pubkey, 0) for output in spend.outputs),
        Fee(spend.fee_sats * 1000 // spend.signed_vsize if rate_kvb is None else rate_kvb),
        coins=frozenset(coin.outpoint for coin in spend.inputs),
        note="rescue",
    )
    return GivenPlanner(wallet, order, lambda _: psbt)


def node_names(wallet: Wallet, roster: Roster) -> tuple[str, ...]:
    """Return the names of the nodes that hold the wallet."""
    return tuple(roster.name_of(member.identity) for member in wallet.charter.members)
