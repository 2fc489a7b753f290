"""Reads what a payer needs from an invoice (BOLT 11 or 12), and writes our own invoices."""

from __future__ import annotations

import struct
from contextlib import suppress

from msgspec import Struct

from curve import Point
from lightning.node_key import NodeKey
from lightning.values import U16, U32, Bytes33, Value
from taproot.lightning import bolt11
from taproot.lightning.blinded_paths import BlindedPath, read_paths
from taproot.lightning.invoice_amounts import with_amount
from taproot.lightning.invoices import BLINDED_FEATURES, first_field, lacking_feature, read_fields
from taproot.lightning.offer_invoices import INVALID, PAY_FEATURES, PAY_PATHS, PAY_TERMS
from taproot.lightning.offers import fields_of, refused_as, requires
from taproot.lightning.tlv import Reader
from taproot.spend import Invoice, Network

FINAL_DELTA = 144
"""The blocks that an HTLC for one of our invoices must have left."""

MAX_HINTS = 20
"""The most blinded paths, or paths of hints, that are read or written."""

_DEFAULT_DELTA = 18
_ONION, _SECRET, _PARTS, _METADATA = 8, 14, 16, 48
_OUR_FEATURES = 1 << _ONION | 1 << _SECRET | 1 << _PARTS + 1
_PATH_TERMS = struct.Struct(">IIHQQ")
_HINT = struct.Struct(">33sQIIH")


class Hint(Value, frozen=True):
    """An unannounced channel from `source` towards the payee, and what `source` asks for forwarding."""

    source: Bytes33
    scid: int
    base_msat: U32
    ppm: U32
    delta: U16


Hints = tuple[tuple[Hint, ...], ...]
"""Paths that each end at the payee."""


class PayPath(Struct, frozen=True):
    """A blinded path to the payee, with the fee and delay of all its hops, and the amounts that it carries."""

    path: BlindedPath
    base_msat: int
    ppm: int
    delta: int
    min_msat: int
    max_msat: int


class Payable(Struct, frozen=True):
    """An invoice with an amount. `may_split` is True if the payee takes a payment in parts.

    A blinded invoice has `paths` in place of `secret`, `final_delta` and `hints`.
    """

    invoice: Invoice
    secret: bytes
    final_delta: int
    hints: Hints = ()
    may_split: bool = False
    metadata: bytes | None = None
    description_hash: bytes | None = None
    paths: tuple[PayPath, ...] = ()

    @property
    def msat(self) -> int:
        """The amount."""
        return self.invoice.amount_msat

    @property
    def payee(self) -> bytes:
        """The key that signed the invoice."""
        return self.invoice.payee

    @property
    def payment_hash(self) -> bytes:
        """The hash whose preimage is the receipt."""
        return self.invoice.payment_hash


class InvoiceTerms(Struct, frozen=True):
    """What one of our invoices says. `secret` is the payment secret, which only payers may know."""

    msat: int
    payment_hash: bytes
    secret: bytes
    made_s: int
    life_s: int
    note: str = ""
    hints: Hints = ()
    final_delta: int = FINAL_DELTA
    description_hash: bytes | None = None
    """Written in place of `note`."""
    metadata: bytes = b""
    needs_metadata: bool = True
    """False if a payer that ignores `metadata` can pay all the same."""


def read_payable(text: str, network: str, msat: int | None = None) -> Payable:
    """Parse an invoice, expired or not. Raise NotProven if it is invalid, or channels cannot pay it."""
    invoice, fields = read_fields(text, Network(network))
    invoice = with_amount(invoice, msat)
    if invoice.offer_id:
        return _payable_of_offer(invoice)
    features = bolt11.number_of(first_field(fields, "9") or "") & ~(BLINDED_FEATURES * invoice.is_blinded)
    required = {bit for bit in range(0, features.bit_length(), 2) if features >> bit & 1}
    if lacking := required - {_ONION, _SECRET, _PARTS, _METADATA}:
        raise lacking_feature(min(lacking))
    delta, metadata, hashed = (first_field(fields, letter) for letter in "cmh")
    if invoice.is_blinded:
        with refused_as("invoice-form", INVALID):
            paths = _usable([_blinded(words) for letter, words in fields if letter == bolt11.BLINDED_PATH])
        return Payable(invoice, b"", 0, may_split=bool(features >> _PARTS & 3), paths=paths)
    return Payable(
        invoice,
        bolt11.bytes_of(first_field(fields, "s") or ""),
        _DEFAULT_DELTA if delta is None else bolt11.number_of(delta),
        tuple(path for letter, words in fields if letter == "r" and (path := _path(words)))[:MAX_HINTS],
        bool(features >> _PARTS & 3),
        None if metadata is None else bolt11.bytes_of(metadata),
        None if hashed is None else bolt11.bytes_of(hashed),
    )


def write_invoice(key: NodeKey, network: str, terms: InvoiceTerms) -> str:
    """Return the signed invoice, with the first `MAX_HINTS` paths. Raise ValueError if the terms do not fit."""
    if terms.msat <= 0 or (len(terms.payment_hash), len(terms.secret)) != (32, 32):
        raise ValueError("an invoice needs an amount, and a hash and a secret of 32 bytes")
    metadata_bit = _METADATA if terms.needs_metadata else _METADATA + 1
    fields = [
        ("p", bolt11.bytes_words(terms.payment_hash)),
        ("s", bolt11.bytes_words(terms.secret)),
        (
            "h" if terms.description_hash else "d",
            bolt11.bytes_words(terms.description_hash or terms.note.encode()),
        ),
        ("x", bolt11.number_words(terms.life_s)),
        ("c", bolt11.number_words(terms.final_delta)),
        ("9", bolt11.number_words(_OUR_FEATURES | bool(terms.metadata) << metadata_bit)),
        *([("m", bolt11.bytes_words(terms.metadata))] if terms.metadata else []),
        *(("r", bolt11.bytes_words(b"".join(map(_packed, path)))) for path in terms.hints[:MAX_HINTS]),
    ]
    prefix, words = bolt11.unsigned(Network(network), terms.msat, terms.made_s, fields)
    text = bolt11.encode(prefix, words, key.sign(bolt11.digest_of(prefix, words)))
    if len(text) > bolt11.MAX_CHARS:
        raise ValueError(f"an invoice has at most {bolt11.MAX_CHARS} characters")
    return text


def _payable_of_offer(invoice: Invoice) -> Payable:
    fields = fields_of("lni1", invoice.text)
    terms, features = Reader(fields[PAY_TERMS]), int.from_bytes(fields.get(PAY_FEATURES, b""))
    with refused_as("invoice-form", INVALID):
        paths = _usable([(path, _path_terms(terms)) for path in read_paths(fields[PAY_PATHS])])
        if terms.left:
            raise ValueError("it has the fees of more paths than it has")
    return Payable(invoice, b"", 0, may_split=bool(features >> _PARTS & 3), paths=paths)


def _blinded(words: str) -> tuple[BlindedPath, tuple[int, ...]]:
    """Return the path and the terms in a field of bLIP 39, whose first hop has its real node id."""
    reader = Reader(bolt11.bytes_of(words))
    terms, key = _path_terms(reader), reader.point()
    hops = tuple((reader.point(), reader.take(reader.bigsize())) for _ in range(reader.number(1)))
    if not hops or reader.left:
        raise ValueError("a blinded path is malformed")
    return BlindedPath(hops[0][0], key, hops), terms


def _path_terms(reader: Reader) -> tuple[int, ...]:
    """Return the numbers of the next `PayPath`, or none if that path requires a feature."""
    terms = _PATH_TERMS.unpack(reader.take(_PATH_TERMS.size))
    return () if requires(reader.take(reader.number(2))) else terms


def _usable(paths: list[tuple[BlindedPath, tuple[int, ...]]]) -> tuple[PayPath, ...]:
    if not (usable := tuple(PayPath(path, *terms) for path, terms in paths if terms)):
        raise ValueError("each of its paths requires a feature that Assent lacks")
    return usable[:MAX_HINTS]


def _packed(hint: Hint) -> bytes:
    return _HINT.pack(hint.source, hint.scid, hint.base_msat, hint.ppm, hint.delta)


def _path(words: str) -> tuple[Hint, ...]:
    """Return the hints of one field, or none if it is malformed: another path may still lead to the payee."""
    with suppress(ValueError, struct.error):
        path = tuple(Hint(*values) for values in _HINT.iter_unpack(bolt11.bytes_of(words)))
        for hint in path:
            Point.from_bytes(hint.source)
        return path
    return ()
