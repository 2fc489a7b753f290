"""Verifies the invoice of an offer (BOLT 12). It contains the whole offer, so a member needs nothing else."""

from __future__ import annotations

from hashlib import sha256

from curve import schnorr_verify, tagged_hash
from taproot.lightning.bolt11 import LATEST_S
from taproot.lightning.offers import (
    CHAIN_HASHES,
    Fields,
    Offer,
    fields_of,
    number_in,
    offer_in,
    refused_as,
    requires,
)
from taproot.lightning.tlv import bigsize
from taproot.refusals import NotProven
from taproot.spend import MAX_MONEY_SATS, Invoice, Network

NONCE, CHAIN, ASKED, PAYER_FEATURES, QUANTITY, PAYER_ID, NOTE, SIGNATURE = 0, 80, 82, 84, 86, 88, 89, 240
PAY_PATHS, PAY_TERMS, MADE, LIFE, HASH, MSAT, FALLBACKS, PAY_FEATURES, SIGNER = range(160, 178, 2)
INVALID = "the invoice is not valid: {}; ask the payee for another"

_NEEDED = {NONCE, PAYER_ID, PAY_PATHS, PAY_TERMS, MADE, HASH, MSAT, SIGNER, SIGNATURE}
_KNOWN = {*range(92), *range(160, 178), SIGNATURE}
_UNSIGNED = range(240, 1001)
_DEFAULT_LIFE_S, _PARTS = 7_200, 16
_MAX_TEXT_CHARS = 639  # as in BOLT 11, for which records and screens are sized


def read_offer_invoice(text: str) -> Invoice:
    """Parse and verify an `lni1…` in lower case, expired or not. Raise NotProven if it must not be paid."""
    with refused_as("invoice-form", INVALID):
        _check_form(fields := fields_of("lni1", text))
        offer, quantity = offer_in(fields), number_in(fields, QUANTITY, 1)
        msat, asked_msat, made_s = (number_in(fields, kind) for kind in (MSAT, ASKED, MADE))
        expires_s = min(made_s + number_in(fields, LIFE, _DEFAULT_LIFE_S), LATEST_S)
        if msat > 1000 * MAX_MONEY_SATS or made_s > LATEST_S:
            raise ValueError("its amount or its time is too large")
    chain, signer = fields.get(CHAIN, CHAIN_HASHES[Network.MAINNET]), fields[SIGNER]
    network = next((network for network in offer.networks if CHAIN_HASHES[network] == chain), None)
    if network is None:
        raise NotProven("invoice-network", "the invoice is for an unknown chain, or not for its offer's")
    is_signed = schnorr_verify(signer[1:], digest_of("invoice", fields), fields[SIGNATURE])
    if not is_signed or signer not in offer.signers:
        raise NotProven("offer-issuer", "the invoice is not signed by the issuer of its offer")
    _check_amount(offer, quantity, asked_msat, msat)
    words, issuer = offer.words[:_MAX_TEXT_CHARS], offer.issuer[:_MAX_TEXT_CHARS]
    terms = network, signer, -(-msat // 1000), fields[HASH], made_s, expires_s, words, msat
    return Invoice(text.replace("+", ""), *terms, offer.offer_id, is_blinded=True, issuer=issuer)


def _check_form(fields: Fields) -> None:
    if len(fields.get(HASH, b"")) != 32:
        raise ValueError("it has no payment hash, like the static invoice of a payee that is offline")
    if missing := [kind for kind in _NEEDED if not fields.get(kind)]:
        raise ValueError(f"it lacks field {min(missing)}")
    # Anybody could add an unsigned field, and so give one invoice many texts.
    if unknown := [kind for kind in fields.keys() - _KNOWN if kind % 2 == 0 or kind in _UNSIGNED]:
        raise ValueError(f"Assent does not know its field {min(unknown)}")
    if requires(fields.get(PAYER_FEATURES, b"")) or requires(fields.get(PAY_FEATURES, b""), 1 << _PARTS):
        raise ValueError("it requires a feature that Assent lacks")


def _check_amount(offer: Offer, quantity: int, asked_msat: int, msat: int) -> None:
    if not offer.takes(quantity):
        raise NotProven("offer-amount", f"the invoice is for {quantity:,} items, which its offer forbids")
    if msat != asked_msat:
        raise NotProven("offer-amount", f"the invoice is for {msat:,} msat, not the {asked_msat:,} requested")
    if (due_msat := offer.price_msat * quantity) not in {0, msat}:
        raise NotProven("offer-amount", f"the invoice is for {msat:,} msat, but the price is {due_msat:,}")


def digest_of(name: str, fields: Fields) -> bytes:
    """Return the hash that the signature of an `invoice` or an `invoice_request` signs."""
    return tagged_hash(f"lightning{name}signature", merkle_root(fields))


def merkle_root(fields: Fields) -> bytes:
    """Return the root over the signed records, of which there must be one at least."""
    signed = [(bigsize(kind), data) for kind, data in sorted(fields.items()) if kind not in _UNSIGNED]
    records = [(kind, kind + bigsize(len(data)) + data) for kind, data in signed]
    nonce_tag = 2 * sha256(b"LnNonce" + records[0][1]).digest()
    level = [_branch(tagged_hash("LnLeaf", raw), sha256(nonce_tag + kind).digest()) for kind, raw in records]
    while len(level) > 1:
        level = [_branch(*level[start : start + 2]) for start in range(0, len(level), 2)]
    return level[0]


def _branch(*hashes: bytes) -> bytes:
    return tagged_hash("LnBranch", *sorted(hashes)) if len(hashes) == 2 else hashes[0]
