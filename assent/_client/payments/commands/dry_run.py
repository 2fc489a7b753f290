"""Dry-run a payment: ask the nodes for the verdicts they would give, without signing or storing anything."""

from __future__ import annotations

from msgspec import Struct

from assent._client.events import report_payment
from assent._client.payments.drafting.drafting import coins_spent, read_payment
from assent._client.payments.planning.plan import Plan
from assent._client.payments.planning.summary import payees_of_plan
from assent._client.session import ClientSession
from assent._client.signing.forecasts import Forecast, forecast
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError
from cluster.protocol.payees.shown import Payment
from taproot import CHANGE

__all__ = ["Forecast", "Preview", "lacks_only_intent", "preview_plan"]


class Preview(Struct, frozen=True):
    """The result of a payment's dry run: its coins, its fee, and each node's expected verdict.

    `trouble` is the error message if the nodes could not be asked, and is otherwise empty. `refused` means
    that so many would refuse that the others cannot sign. `labels` has the different labels of the coins.
    For a program, `warnings` names what its payees' links say that would be neither used nor stored.
    `payees` says what the client knows about each payee outside the wallet.
    """

    coins: tuple[str, ...]
    fee_sats: int
    change_sats: int
    vsize: int
    verdicts: tuple[Forecast, ...]
    trouble: str
    refused: bool = False
    labels: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    payees: tuple[Payment, ...] = ()


def preview_plan(client: ClientSession, wallet: SyncedWallet, plan: Plan) -> Preview:
    """Ask each node for the verdict it would give on a plan's transaction. Nothing is stored anywhere.

    Raise UsageError if the plan only follows an earlier payment.
    """
    attempt = plan.attempt
    if attempt is None:
        raise UsageError(
            "this payment has already started, so it cannot be previewed", code="already-started"
        )
    subject = read_payment(wallet, attempt.psbt, attempt.leaf, intent=plan.intent.given)
    spent = coins_spent(wallet, attempt)
    payees = payees_of_plan(wallet, plan, subject.spend)
    report_payment(client.progress, subject.spend, plan.payment, payees)
    for event in (spent, *plan.notices):
        client.progress(event)
    forecasts, trouble = forecast(client, subject)
    spend = subject.spend
    coins = tuple(str(coin.outpoint) for coin in spend.inputs)
    change_sats = sum(
        output.amount_sats for output in spend.outputs if output.path and output.path.branch == CHANGE
    )
    refusing = frozenset(
        participant
        for participant, said in zip(sorted(subject.route.nodes), forecasts, strict=True)
        if said.decision == "refuse" and not (plan.intent.signs and lacks_only_intent(said))
    )
    refused = not subject.possible_without(refusing)
    return Preview(
        coins,
        attempt.fee_sats,
        change_sats,
        attempt.vsize,
        forecasts,
        trouble,
        refused,
        spent.labels,
        payees=payees,
    )


def lacks_only_intent(said: Forecast) -> bool:
    """Return True if a node would refuse only for want of an intent. A dry run never signs one."""
    return said.decision == "refuse" and said.codes == ("policy-intent",)
