"""Seals a loop out's preimage and claim key. Only a signed claim reveals the preimage."""

from __future__ import annotations

import hmac
import os
from contextlib import closing, suppress
from hashlib import sha256
from typing import TYPE_CHECKING

from msgspec import msgpack
from msgspec.structs import replace

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.loop_outs import open_loops
from assent._client.payments.all_wallets import AllWallets
from cluster.errors import StateError
from cluster.process.party import Party
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.loop_outs import LoopOffer, LoopOutRecord
from cluster.protocol.requests.payment_orders import PaymentOrder
from curve import SecretScalar, schnorr_sign
from taproot import Invoice
from taproot.spend import TapLeaf

if TYPE_CHECKING:
    from lightning.bolt3.tx import Tx

__all__ = ["LoopSecrets", "open_from_order", "reseal_loop_outs", "sealing_key"]

_PROVIDER_CHARS = 200
"""A longer URL would not fit into an order. It is only shown."""


def sealing_key(keys: ConnectionKeys) -> bytes:
    """Derive the key from the transport secret, the only secret that every kind of unlocked client has."""
    return hmac.digest(keys.transport().secret, b"assent/loop-out/sealing", "sha256")


class LoopSecrets:
    """A preimage and a claim key, made of 64 random bytes."""

    def __init__(self, secret: bytes) -> None:
        self._secret, self._key = secret, SecretScalar.from_bytes(secret[32:])
        self.payment_hash, self.claim_key = sha256(secret[:32]).digest(), self._key.point().to_bytes()

    @classmethod
    def of(cls, loop: LoopOutRecord, key: bytes) -> LoopSecrets:
        """Unseal the secrets of a record. Raise StateError if it was altered, or the key is another client's."""
        for sealed in loop.sealed:
            with suppress(StateError):
                return cls(unseal_with_key(key, sealed, context=_context(loop)))
        raise StateError(
            f"cannot decrypt loop out {loop.payment.hex()[:12]}: it was altered, or belongs to another seed",
            code="sealed-record-invalid",
        )

    def sealed_in(self, loop: LoopOutRecord, *keys: bytes) -> LoopOutRecord:
        """Return a new or changed record with the secrets sealed under each key."""
        sealed = (
            seal_with_key(key, self._secret, context=_context(loop), nonce=os.urandom(NONCE_BYTES))
            for key in keys
        )
        return replace(loop, sealed=tuple(sealed))

    def for_order(self, loop: LoopOutRecord, key: bytes) -> bytes:
        """Seal the secrets, together with all else of the record that its order lacks."""
        offer = loop.offer
        facts = self._secret, loop.payment, loop.address_index, offer.height, offer.provider[:_PROVIDER_CHARS]
        context = _order_context(offer.payment_hash)
        return seal_with_key(key, msgpack.encode(facts), context=context, nonce=os.urandom(NONCE_BYTES))

    def signed(self, claim: Tx, leaf: TapLeaf) -> bytes:
        """Return a claim with its witness, which is the same each time."""
        signature = schnorr_sign(self._key, claim.digest(0, leaf.script), bytes(32))
        return claim.witnessed((signature, self._secret[:32], leaf.script, leaf.control_block)).to_bytes()


def open_from_order(order: PaymentOrder, invoice: Invoice, key: bytes, now_ms: int) -> LoopOutRecord | None:
    """Return the record of the loop out that an order of this client has started, or None if it has no secrets."""
    if (terms := order.loop) is None or order.sealed is None:
        return None
    try:
        opened = unseal_with_key(key, order.sealed, context=_order_context(invoice.payment_hash))
    except StateError:
        return None
    secret, payment_id, index, height, provider = msgpack.decode(
        opened, type=tuple[bytes, bytes, int, int, str]
    )
    offer = LoopOffer(
        provider=provider,
        channel=order.channel or b"",
        payment_hash=invoice.payment_hash,
        amount_sats=invoice.amount_sats,
        lockup_sats=terms.sats,
        claim_fee_sats=terms.claim_fee_sats,
        provider_key=terms.provider_key,
        claim_key=terms.claim_key,
        timeout=terms.timeout,
        height=height,
    )
    return LoopSecrets(secret).sealed_in(LoopOutRecord(now_ms, payment_id, offer, index), key)


def reseal_loop_outs(party: Party, present: ConnectionKeys, following: ConnectionKeys) -> None:
    """Seal the secrets of a stopped client's open loop outs under both its present and its next keys."""
    with closing(AllWallets(party, wallets_of_client(party))) as wallets:
        loops = [(ledger.wallet_id, loop) for _, ledger in wallets for loop in open_loops(ledger.book)]
    old, new = sealing_key(present), sealing_key(following)
    for wallet_id, loop in loops:
        with suppress(StateError):  # an altered record must not keep the client from its new keys
            party.append_records(LoopSecrets.of(loop, old).sealed_in(loop, old, new), wallet_id=wallet_id)


def _order_context(payment_hash: bytes) -> bytes:
    return b"order/" + payment_hash


def _context(loop: LoopOutRecord) -> bytes:
    # Whoever can only write records must not lower the terms, or pretend that the preimage is out.
    return msgpack.encode((loop.payment, loop.offer, loop.address_index, loop.claims))
