"""Tells other devices what the server of a Lightning address or an LNURL sent with an invoice."""

from __future__ import annotations

from assent._client.payments.order import Order
from assent._client.payments.results.paging import payment_with_id
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.messages.tails import PAYEE_DESCRIPTION, TAIL_REVISION
from cluster.protocol.requests.invoice_payloads import GetPayeeTexts, PayeeTextsShown
from cluster.protocol.requests.wallet_payloads import Payload

__all__ = ["described", "texts_shown"]


_MOST_BYTES = 220
"""What a description may take of a tail."""


def described[Answer: Payload](answer: Answer, order: Order | None) -> Answer:
    """Return a quote or a draft with the description that its order has from an LNURL's server, if any."""
    if order is None or order.payee_texts is None or not (text := order.payee_texts.description):
        return answer
    start = text.encode()[:_MOST_BYTES].decode(errors="ignore")
    return PAYEE_DESCRIPTION.put(answer, text if start == text else f"{start}…", [TAIL_REVISION])


def texts_shown(wallet: SyncedWallet, wish: GetPayeeTexts) -> PayeeTextsShown:
    """Return what may be shown of a payment's texts. Raise UsageError if the wallet has no such payment."""
    texts = payment_with_id(wallet, bytes.fromhex(wish.payment)).payee_texts
    return (
        PayeeTextsShown() if texts is None else PayeeTextsShown(texts.description, texts.message, texts.url)
    )
