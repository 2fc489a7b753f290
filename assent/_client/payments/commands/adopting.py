"""Finishes or cancels a transaction that was signed elsewhere, which makes it a payment of this client.

Only the owner's command does that, because the client that asked for it may have withdrawn it since.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import ClassVar

from assent._client.payment_state.database.listed_spends import ListedSpend
from assent._client.payment_state.importing import listed_records
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment, life_ms
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.drafting.drafting import AttemptTerms, record_of, selector_for
from assent._client.payments.drafting.finish_checks import check_may_finish, check_not_frozen, check_still_due
from assent._client.payments.drafting.intending import intent_coin, verified_intent
from assent._client.payments.fees import Fee, choose_rate
from assent._client.payments.order import Intending
from assent._client.payments.planning.plan import Plan, following
from assent._client.payments.planning.replacing import outbidding
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.results.signed_elsewhere import named_elsewhere, signed_elsewhere
from assent._client.payments.wording import shown_txid, summarise
from assent._client.syncing.state import SyncedWallet
from assent.events import Event, Level
from cluster.errors import ChainError, UsageError
from cluster.protocol.records.client.payments import Role, StopReason, StopRecord
from policy.profile.wording import sats
from taproot.choose import Draft

__all__ = ["AdoptionPlanner", "instruct_finish"]


class FinishPlanned(Event, frozen=True):
    """The command will broadcast a transaction that another client has had signed."""

    level: ClassVar[Level] = Level.WARNING
    summary: str
    fee_sats: int
    client: str

    def describe(self) -> str:
        """Return what is paid, and who asked for it."""
        return (
            f"this broadcasts {self.summary}, with a fee of {sats(self.fee_sats)}; "
            f"client {self.client} had it signed, and may have withdrawn it since or been stolen; "
            "the nodes do not judge it again"
        )


@dataclass(slots=True)
class AdoptionPlanner:
    """The `Planner` that finishes `spend`, or cancels it if there is a `cancel_fee`."""

    wallet: SyncedWallet
    spend: ListedSpend
    cancel_fee: Fee | None = None
    intent: Intending = field(default_factory=Intending)
    again: bool = False

    def __call__(self, earlier: Plan | None = None) -> Plan:
        """Return the plan. Raise ChainError if the transaction's coins are not confirmed and unspent."""
        wallet, spend = self.wallet, self.spend
        revision, state = wallet.ledger.revision, wallet.ledger.state()
        is_open = any(other.txid == spend.txid for other in signed_elsewhere(wallet))
        needed = all if self.cancel_fee is None else any  # one coin is enough to rule it out
        if not is_open or not needed(map(wallet.book.coin, spend.inputs)):
            raise ChainError(
                f"the coins of {shown_txid(spend.txid)} are spent, or come from a transaction that must be finished "
                "first; see `assent payments`",
                code="coin-unavailable",
            )
        record, signed = listed_records(wallet.ledger, spend)
        plan = Plan(Role.PAY, record, revision, is_new=True, adopted=signed)
        if self.cancel_fee is not None:
            return self._cancel(plan, state, Attempt(signed, raw=spend.raw), self.cancel_fee)
        check_may_finish(wallet, state, spend)
        if not self.again:
            check_still_due(wallet, spend)
        summary = summarise(Payment(record), wallet.book.wallet.network)
        return replace(plan, followed=signed, notices=(FinishPlanned(summary, spend.fee_sats, spend.client),))

    def _cancel(self, plan: Plan, state: PaymentState, signed: Attempt, fee: Fee) -> Plan:
        wallet = self.wallet
        for child in signed_elsewhere(wallet):
            if child.payees and any(point.txid == signed.txid for point in child.inputs):
                raise UsageError(
                    f"cancelling this payment would also undo {shown_txid(child.txid)}, which spends its change; "
                    f"to undo both, pay to this wallet with `--coins {min(signed.inputs)}`",
                    code="dependent-payment",
                )
        free = sorted(filter(wallet.book.coin, signed.inputs - state.reserved.keys()))
        if not free:
            raise ChainError(
                "payments of this client spend all its coins, and rule it out once one of them is mined",
                code="nothing-to-cancel",
            )

        def draft_at(terms: AttemptTerms) -> Draft:
            selector = selector_for(wallet, state, terms, [])
            coins = filter(None, map(wallet.book.coin, [*free, *intent_coin(selector, terms.intent, free)]))
            return selector.sweep(list(coins), [], selector.terms.wallet.script(selector.terms.change))

        intent = verified_intent(wallet, self.intent.given)
        terms = AttemptTerms(
            Role.CANCEL, choose_rate(wallet, fee), state.now_ms + life_ms(offline=False), intent=intent
        )
        terms, draft = outbidding([signed], terms, draft_at, may_raise=fee.rate_kvb is None)
        attempt = record_of(wallet, plan.payment.id, wallet.psbt_of(draft), terms)
        stop = StopRecord(state.now_ms, plan.payment.id, b"", StopReason.CANCEL, "")
        return replace(plan, role=Role.CANCEL, attempt=attempt, stops=(stop,), intent=self.intent)


def instruct_finish(command: PaymentCommand, name: str, *, again: bool) -> Plan:
    """Store the transaction `name` as a payment. A repeat follows that payment."""
    wallet = command.wallet
    if (spend := named_elsewhere(wallet, name)) is not None:
        check_not_frozen(command.unlocked(), wallet, spend)
        return command.instruct(AdoptionPlanner(wallet, spend, again=again))
    payment_id = command.payment_id = find_named(wallet.ledger, name)
    command.check_not_stopped()
    state = wallet.ledger.state(payment_id)
    payment = state.payments[payment_id]
    if not payment.is_imported:
        raise UsageError(
            f"payment {payment.short_id} is this client's own; repeat its command, or start `assent run`",
            code="not-finishable",
        )
    return command.instruct(lambda _: following(wallet, payment_id, state.paying_txid(payment)))
