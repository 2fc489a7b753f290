"""An issuer of offers and of their invoices (BOLT 12), honest unless told otherwise, and blinded BOLT 11 invoices.

`changes` maps TLV types to bytes, text, a number, or None to leave the record out. It applies before signing.
"""

import struct
import time
from hashlib import sha256
from itertools import count

from curve import SecretScalar, schnorr_sign
from lightning.invoice_requests import write_request
from lightning.invoices import PayPath
from lightning.node_key import NodeKey
from taproot import Network
from taproot.lightning import bolt11, offers
from taproot.lightning import offer_invoices as lni
from taproot.lightning.blinded_paths import BlindedPath
from taproot.lightning.tlv import Reader, bigsize, write_records

_SERIAL = count()


def key_of(name):
    return SecretScalar.derive("tests/offers", name.encode())


def id_of(name):
    return key_of(name).point().to_bytes()


def _fresh():
    return sha256(f"offers {next(_SERIAL)}".encode()).digest()


def made_up_path(last=None, first=None):
    """Return a well-formed path that no node can follow."""
    hops = ((id_of("hop"), bytes(50)), (last or id_of("end"), bytes(50)))
    return BlindedPath(first or id_of("first"), id_of("path"), hops)


def pay_path(path=None, *, base_msat=0, ppm=0, delta=144, min_msat=1, max_msat=2**60):
    return PayPath(path or made_up_path(), base_msat, ppm, delta, min_msat, max_msat)


def terms_of(path, features=b""):
    terms = (path.base_msat, path.ppm, path.delta, path.min_msat, path.max_msat, len(features))
    return struct.pack(">IIHQQH", *terms) + features


def changed(fields, changes=None):
    merged = {**fields, **(changes or {})}
    return {kind: _raw(value) for kind, value in merged.items() if value is not None}


def _raw(value):
    if isinstance(value, int):
        return value.to_bytes(8).lstrip(b"\0")
    return value.encode() if isinstance(value, str) else value


def text_of(prefix, fields):
    return prefix + bolt11.bytes_words(write_records(fields.items()))


def signed(fields, key):
    return {**fields, lni.SIGNATURE: schnorr_sign(key, lni.digest_of("invoice", fields), bytes(32))}


def forged(invoice, changes, signer=None):
    """Return an invoice's text with changed records. It keeps its signature, unless `signer` makes a new one."""
    fields = changed(offers.fields_of("lni1", invoice), changes)
    return text_of("lni1", fields if signer is None else signed(fields, signer))


def invoice_error(text):
    return write_records([(5, text.encode())])


class Issuer:
    """Answers every request with a new invoice. `preimages` has their preimages, by hash."""

    def __init__(self, name="shop", network=Network.REGTEST, key=None):
        self.name, self.network, self.key = name, Network(network), key or key_of(name)
        self.node_id = self.key.point().to_bytes()
        self.preimages = {}

    def offer(self, msat=0, words="coffee", *, paths=(), expires_s=None, changes=None):
        fields = {
            offers.CHAINS: None if self.network is Network.MAINNET else offers.CHAIN_HASHES[self.network],
            offers.PRICE: msat or None,
            offers.WORDS: words,
            offers.EXPIRY: expires_s,
            offers.PATHS: b"".join(path.to_bytes() for path in paths) or None,
            offers.ISSUER: self.name,
            offers.ISSUER_ID: self.node_id,
        }
        return text_of("lno1", changed(fields, changes))

    def request(self, offer, msat=None):
        """Return a new payer's request for the offer with this text."""
        return write_request(offers.read_offer(offer), self.network, msat, 0, _fresh())

    def answer(self, request, *, now_s=None, life_s=None, preimage=None, paths=(), changes=None, signer=None):
        """Return the invoice for a request, as TLV records. `signer` is a key that signs in the issuer's place."""
        asked, key = dict(Reader(request).records()), signer or self.key
        preimage, paths = preimage or _fresh(), paths or [pay_path()]
        self.preimages[sha256(preimage).digest()] = preimage
        ours = {
            lni.PAY_PATHS: b"".join(path.path.to_bytes() for path in paths),
            lni.PAY_TERMS: b"".join(map(terms_of, paths)),
            lni.MADE: int(time.time()) if now_s is None else now_s,
            lni.LIFE: life_s,
            lni.HASH: sha256(preimage).digest(),
            lni.MSAT: asked[lni.ASKED],
            lni.PAY_FEATURES: 1 << 17,
            lni.SIGNER: key.point().to_bytes(),
        }
        return write_records(signed(changed(asked | ours, changes), key).items())

    def invoice(self, offer, msat=None, **more):
        """Return the text of an invoice for a new request. `more` is for `answer`."""
        return "lni1" + bolt11.bytes_words(self.answer(self.request(offer, msat), **more))


def blinded_field(path, features=b""):
    hops = [(path.path.first, path.path.hops[0][1]), *path.path.hops[1:]]
    packed = b"".join(node + bigsize(len(data)) + data for node, data in hops)
    return "5", bolt11.bytes_words(terms_of(path, features) + path.path.key + bytes([len(hops)]) + packed)


def blinded_invoice(msat, *, now_s=None, preimage=None, paths=None, network=Network.REGTEST, more=()):
    """Return a BOLT 11 invoice with blinded paths (bLIP 39) and the features of lnd's. `more` has further fields."""
    fields = [
        ("p", bolt11.bytes_words(sha256(preimage or _fresh()).digest())),
        ("d", bolt11.bytes_words(b"coffee")),
        *map(blinded_field, [pay_path()] if paths is None else paths),
        *more,
        ("9", bolt11.number_words(sum(1 << bit for bit in (8, 15, 17, 25, 262)))),
    ]
    made_s = int(time.time()) if now_s is None else now_s
    prefix, words = bolt11.unsigned(Network(network), msat, made_s, fields)
    return bolt11.encode(prefix, words, NodeKey(key_of("once")).sign(bolt11.digest_of(prefix, words)))
