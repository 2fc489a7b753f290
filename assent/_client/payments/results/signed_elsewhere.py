"""Finds and describes the signed, unconfirmed transactions that are no payments of this client."""

from __future__ import annotations

from msgspec import structs

from assent._client.payment_state.database.listed_spends import ListedSpend
from assent._client.payment_state.importing import imported_id, listed_records
from assent._client.payment_state.rules.graph import Tx, TxGraph
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from assent._client.payments.repeats.other_clients import spends_elsewhere
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.results.results import PaymentInfo, payment_info
from assent._client.payments.wording import shown_txid
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError

__all__ = ["info_elsewhere", "named_elsewhere", "signed_elsewhere"]

_LEAST_DIGITS = 6


def signed_elsewhere(wallet: SyncedWallet) -> list[ListedSpend]:
    """Return the listed transactions that are signed, can still be mined, and belong to no payment here."""
    return [it for it in spends_elsewhere(wallet) if it.raw and wallet.ledger.index.owner(it.txid) is None]


def named_elsewhere(wallet: SyncedWallet, name: str) -> ListedSpend | None:
    """Return the only such transaction with an id that starts with `name`, unless `name` means a payment here."""
    prefix = name.strip().lower()
    matches = [
        spend
        for spend in (signed_elsewhere(wallet) if len(prefix) >= _LEAST_DIGITS else ())
        if any(
            digits.startswith(prefix)
            for digits in (imported_id(spend.txid).hex(), shown_txid(spend.txid), spend.request_id.hex())
        )
    ]
    if len(matches) == 1:
        try:
            find_named(wallet.ledger, name)
        except UsageError as error:
            if error.code == "unknown-payment":
                return matches[0]
    return None


def info_elsewhere(wallet: SyncedWallet, spend: ListedSpend) -> PaymentInfo:
    """Describe such a transaction as a `signed` payment, under the id that it will keep."""
    record, attempt = listed_records(wallet.ledger, spend)
    payment = Payment(record, attempts=(Attempt(attempt, raw=spend.raw),))
    graph = TxGraph(wallet.book.height, False, {spend.txid: Tx(frozenset(spend.inputs), None)}, frozenset())
    info = payment_info(
        wallet.ledger, PaymentState({payment.id: payment}, graph, wallet.ledger.now_ms()), payment
    )
    party = wallet.ledger.party
    where = "any client" if party is None else f"client {party.need_roster().name_of(party.part.identity)}"
    explanation = (
        f"client {spend.client} had it signed, and may have broadcast or withdrawn it; it can be mined, so do not "
        f"pay it again; in a terminal of {where}, `assent finish {payment.short_id}` broadcasts it and "
        f"`assent cancel {payment.short_id}` cancels it"
    )
    return structs.replace(info, explanation=explanation)
