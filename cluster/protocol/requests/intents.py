"""Signing and verification of payment intents, in which a client device states the payments that it wants.

An intent has no addressee and is accepted only inside a request. Everyone who parses the request verifies the
intent, which proves only what the device signed. The policy decides whether the spend matches it.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.messages.codec import BadMessage, MessageSigner, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind, SignedMessage
from cluster.protocol.messages.spending.intent import Intent, Outpoint, Payment
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash
from policy.judging.intents import Intent as Intended
from taproot import OutPoint

__all__ = ["SignedIntent", "intended", "read_intent", "sign_intent"]


@dataclass(frozen=True, slots=True)
class SignedIntent:
    """A verified payment intent, with its id (32 bytes), the device that signed it, its wallet and its expiry."""

    id: bytes
    device: bytes
    wallet_id: bytes
    expires_at_ms: int
    body: Intent
    signed: SignedMessage


def read_intent(signed: SignedMessage, cluster_id: bytes) -> SignedIntent:
    """Verify a payment intent (a device's signed payees and amounts). Raises BadMessage if invalid for this
    cluster.

    The caller must still check that the device is in the roster and that the intent names the request's wallet.
    """
    message = open_inner(signed, Kind.INTENT)
    header = message.header
    assert isinstance(message.body, Intent)
    if header.cluster_id != cluster_id:
        raise BadMessage("intent-cluster", "the intent belongs to another cluster")
    if (header.addressee, header.request_id, header.session_id) != (NO_ID, NO_ID, NO_ID):
        raise BadMessage("intent-form", "an intent must have no addressee, request id or session id")
    # The id excludes the signature, so that signing an intent twice does not make two intents.
    intent_id = tagged_hash("assent/intent", signed.letter)
    return SignedIntent(
        intent_id, header.sender, header.wallet_id, header.expires_at_ms, message.body, signed
    )


def sign_intent(
    message_signer: MessageSigner,
    wallet_id: bytes,
    outpoint: OutPoint,
    payments: tuple[tuple[bytes, int], ...],
    *,
    max_fee_sats: int,
    made_at_ms: int,
    expires_at_ms: int,
    nonce: bytes,
) -> SignedMessage:
    """Return a signed payment intent for these payments and fee limit. Raises ValueError if it is too large."""
    body = Intent(
        made_at_ms,
        nonce,
        Outpoint(outpoint.txid, outpoint.vout),
        tuple(Payment(script, amount) for script, amount in payments),
        max_fee_sats,
    )
    return message_signer.send(Kind.INTENT, NO_ID, body, wallet_id=wallet_id, expires_at_ms=expires_at_ms)


def intended(intent: SignedIntent, roster: Roster) -> Intended:
    """Convert a device's signed payment statement into policy input. A device not in the roster gets the name ""."""
    client = roster.client(intent.device)
    body = intent.body
    return Intended(
        id=intent.id,
        device="" if client is None else client.name,
        outpoint=OutPoint(body.outpoint.txid, body.outpoint.vout),
        payments=tuple((payment.script, payment.amount_sats) for payment in body.payments),
        max_fee_sats=body.max_fee_sats,
        expires_at_ms=intent.expires_at_ms,
        made_at_ms=body.made_at_ms,
    )
