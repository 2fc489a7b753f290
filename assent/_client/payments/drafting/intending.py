"""Fits a payment's transaction to a signed intent, or signs an intent for a transaction that the user has seen."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Collection
from typing import ClassVar

from assent._client.payment_state.rules.model import LONG_LIFE_MS, Attempt
from assent._client.payments.authority import Authority
from assent._client.payments.drafting.selection import Selector
from assent._client.payments.order import Intending
from assent._client.syncing.state import SyncedWallet
from assent.events import Event, Level
from cluster.admin.dates import local_date
from cluster.errors import ChainError, UsageError
from cluster.protocol.messages.codec import BadMessage, MessageSigner
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.messages.spending.intent import MAX_PAYMENTS
from cluster.protocol.records.client.payments import AttemptRecord, PaymentOutput
from cluster.protocol.requests.intents import SignedIntent, read_intent, sign_intent
from policy.profile.wording import counted, sats
from taproot import OutPoint, Spend

__all__ = [
    "check_fits",
    "check_payees",
    "expiry_notices",
    "intent_coin",
    "intent_for",
    "named_coin",
    "outdates",
    "verified_intent",
]

_SLACK_MS = 3_600_000


class IntentEndsFirst(Event, frozen=True):
    """A payment's intent expires well before the deadline that the user has chosen."""

    level: ClassVar[Level] = Level.WARNING
    expires_ms: int

    def describe(self) -> str:
        """Return until when the nodes can sign, and how to get more time."""
        return f"the nodes must sign by {local_date(self.expires_ms)}, when the intent expires, or it needs a new one"


def expiry_notices(intent: SignedIntent, deadline_ms: int) -> list[Event]:
    """Return a warning if an intent ends more than an hour before its payment."""
    return [IntentEndsFirst(intent.expires_at_ms)] if intent.expires_at_ms + _SLACK_MS < deadline_ms else []


def outdates(intending: Intending, wallet: SyncedWallet, unsigned: Attempt) -> bool:
    """Return True if an unsigned attempt must be drafted again, to be sent with this intent."""
    if not intending.signs:
        return intending.given not in (None, unsigned.intent)
    if unsigned.intent is None:
        return True
    sent = read_intent(unsigned.intent, wallet.known.wallet.charter.cluster_id)
    return sent.expires_at_ms <= wallet.ledger.now_ms()


def verified_intent(wallet: SyncedWallet, signed: SignedMessage | None) -> SignedIntent | None:
    """Read the intent of a new transaction. Raise UsageError unless it is unexpired, and a client's for this wallet."""
    if signed is None:
        return None
    charter, party = wallet.known.wallet.charter, wallet.ledger.party
    try:
        intent = read_intent(signed, charter.cluster_id)
    except BadMessage as error:
        raise UsageError(f"invalid intent: {error}", code="invalid-intent") from None
    if intent.wallet_id != charter.wallet_id:
        raise UsageError(
            f"the intent is not for wallet {charter.name}; make one for this wallet", code="invalid-intent"
        )
    if party is not None and party.need_roster().client(intent.device) is None:
        raise UsageError("the intent's signer is not a client of the cluster", code="intent-unknown-signer")
    if intent.expires_at_ms <= wallet.ledger.now_ms():
        raise UsageError(
            f"the intent expired at {local_date(intent.expires_at_ms)}; make a new one", code="invalid-intent"
        )
    return intent


def intent_coin(
    selector: Selector, intent: SignedIntent | None, spent: Collection[OutPoint] = ()
) -> list[OutPoint]:
    """Return the intent's coin, unless it is `spent` anyway. Raise ChainError if it cannot be spent now."""
    if intent is None or (coin := named_coin(intent)) in spent:
        return []
    if coin in selector.candidates:
        return [coin]
    holders = selector.coins.state.reserved.get(coin)
    why = (
        f"payment {holders[0].short_id} holds"
        if holders
        else "is spent, frozen, unconfirmed or not among the coins"
    )
    raise ChainError(
        f"the intent names coin {coin}, which {why}; make a new intent", code="intent-coin-unavailable"
    )


def check_payees(intent: SignedIntent, outputs: Collection[PaymentOutput]) -> None:
    """Raise UsageError if an intent names a payment that is not among the outputs."""
    if _payments(intent) - Counter((output.script, output.sats) for output in outputs):
        raise _mismatch(intent)


def check_fits(intent: SignedIntent, spend: Spend) -> None:
    """Raise UsageError unless a transaction has the payees of an intent and keeps to its fee, as the nodes demand."""
    if _payments(intent) != Counter((output.payee, output.amount_sats) for output in spend.outputs_to_others):
        raise _mismatch(intent)
    if spend.fee_sats > intent.body.max_fee_sats:
        raise UsageError(
            f"the fee would be {sats(spend.fee_sats)}, and the intent allows {sats(intent.body.max_fee_sats)}; "
            "pay a lower fee rate, or make an intent with a higher limit",
            code="intent-fee-too-low",
        )


def intent_for(authority: Authority, attempt: AttemptRecord, spend: Spend) -> SignedMessage:
    """Sign an intent for exactly this transaction, which lasts as long as the transaction may wait."""
    payments = tuple((output.payee, output.amount_sats) for output in spend.outputs_to_others)
    if len(payments) > MAX_PAYMENTS:
        raise UsageError(
            f"an intent holds at most {MAX_PAYMENTS} payees, and this has {len(payments):,}; pay them in parts",
            code="intent-too-large",
        )
    return sign_intent(
        MessageSigner(authority.identity, authority.cluster_id, os.urandom(16)),
        authority.wallet_id,
        max(spend.inputs, key=lambda coin: coin.amount_sats).outpoint,
        payments,
        max_fee_sats=spend.fee_sats,
        made_at_ms=attempt.at_ms,
        expires_at_ms=attempt.deadline_ms if attempt.life_ms else attempt.at_ms + LONG_LIFE_MS,
        nonce=os.urandom(32),
    )


def named_coin(intent: SignedIntent) -> OutPoint:
    """Return the coin that a transaction under this intent must spend."""
    return OutPoint(intent.body.outpoint.txid, intent.body.outpoint.vout)


def _payments(intent: SignedIntent) -> Counter[tuple[bytes, int]]:
    return Counter((payment.script, payment.amount_sats) for payment in intent.body.payments)


def _mismatch(intent: SignedIntent) -> UsageError:
    paid = intent.body.payments
    what = f"{sats(sum(p.amount_sats for p in paid))} to {counted(len(paid), 'payee')}" if paid else "nobody"
    return UsageError(
        f"the intent pays {what}, and differs from this transaction in a payee or an amount; "
        "`assent intent show` shows it",
        code="intent-mismatch",
    )
