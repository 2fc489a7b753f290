"""Asks the nodes about a new payment before it is stored, so that a moved name or a forbidden row changes nothing."""

from __future__ import annotations

from collections.abc import Sequence

from assent._client.addresses.payee_names import (
    Claim,
    ask_own_node,
    check_at_cluster,
    check_claims,
    claims_of,
)
from assent._client.payments.drafting.drafting import read_payment
from assent._client.payments.fees import terms_of
from assent._client.payments.planning.plan import Plan
from assent._client.session import ClientSession
from assent._client.signing.forbidden import check_not_forbidden
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.records.client.payments import AttemptRecord, Origin, PaymentKind
from cluster.protocol.requests.subject import Subject
from taproot import Payment, SpendOutput
from taproot.choose import spend

__all__ = ["screen_names", "screen_plan"]


def screen_names(wallet: SyncedWallet, plan: Plan) -> None:
    """Act as `screen_plan` for the names, but ask this device's node, which needs no passphrase."""
    party, charter = wallet.ledger.party, wallet.known.wallet.charter
    if _is_screened(plan) and party is not None and ask_own_node(party.datadir, charter, wallet.labels):
        check_claims(_claims(wallet, plan), wallet.labels, is_local=plan.payment.origin is Origin.TERMINAL)


def _is_screened(plan: Plan) -> bool:
    return plan.is_new and plan.payment.kind in (PaymentKind.PAY, PaymentKind.SWEEP)


def _claims(wallet: SyncedWallet, plan: Plan) -> list[Claim]:
    return claims_of(plan.payment, wallet.book.wallet.network, plan.order.typed if plan.order else ())


def screen_plan(client: ClientSession, wallet: SyncedWallet, plan: Plan, *, has_rows: bool) -> None:
    """Raise UsageError if a payee's name has moved, and with `has_rows` Refused if the policies forbid a payee.

    A plan that follows an earlier payment passes, so that a repeat gets the same answer. Do not hold the client's lock.
    """
    if not _is_screened(plan):
        return
    charter, is_local = wallet.known.wallet.charter, plan.payment.origin is Origin.TERMINAL
    check_at_cluster(client, charter, wallet.labels, _claims(wallet, plan), is_local=is_local)
    if has_rows and (attempt := plan.attempt) is not None:
        subject = read_payment(wallet, attempt.psbt, attempt.leaf, intent=plan.intent.given)
        check_not_forbidden(client, subject, lambda outputs: _paying_only(wallet, attempt, subject, outputs))


def _paying_only(
    wallet: SyncedWallet, attempt: AttemptRecord, whole: Subject, outputs: Sequence[SpendOutput]
) -> Subject:
    """Draft a payment of only these outputs, from the same coins and at the same rate."""
    terms = terms_of(wallet, attempt.rate_kvb, wallet.next_change(wallet.ledger.state()), attempt.leaf)
    coins = list(filter(None, (wallet.book.coin(coin.outpoint) for coin in whole.spend.inputs)))
    draft = spend(terms, coins, [Payment(out.script_pubkey, out.amount_sats) for out in outputs])
    return read_payment(wallet, draft.psbt, attempt.leaf)
