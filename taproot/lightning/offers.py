"""Parses offers (BOLT 12), and the records that they share with invoice requests and invoices."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from hashlib import sha256

from msgspec import Struct

from curve import Point
from taproot.lightning import bolt11
from taproot.lightning.blinded_paths import BlindedPath, read_paths
from taproot.lightning.tlv import Reader, WireError, write_records
from taproot.refusals import NotProven
from taproot.spend import Network

Fields = Mapping[int, bytes]
"""The values of TLV records, by type."""

CHAINS, METADATA, CURRENCY, PRICE, WORDS, FEATURES, EXPIRY, PATHS, ISSUER, MOST, ISSUER_ID = range(2, 24, 2)

CHAIN_HASHES = {
    Network.MAINNET: bytes.fromhex("6fe28c0ab6f1b372c1a6a246ae63f74f931e8365e15a089c68d6190000000000"),
    Network.TESTNET4: bytes.fromhex("43f08bdab050e35b567c864b91f47f50ae725ae2de53bcfbbaf284da00000000"),
    Network.SIGNET: bytes.fromhex("f61eee3b63a380a477a063af32b2bbc97c9ff9f01f2c4225e973988108000000"),
    Network.REGTEST: bytes.fromhex("06226e46111a0b59caaf126043eb5bbf28c34f3a5e332a1fc7b2b73cf188910f"),
}

_DECIMALS = {
    "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XAG XAU XDR XOF XPF": 0,
    "BHD IQD JOD KWD LYD OMR TND": 3,
    "CLF UYW": 4,
}
"""The currencies of ISO 4217 that do not have two decimals."""


class Offer(Struct, frozen=True):
    """An offer. Nobody signs it, so `words` and `issuer` are only claims. `offer_id` is the hash of its records.

    Attributes:
        price: of one item, in msat or in the smallest unit of `currency`; 0 if the payer chooses.
        max_quantity: None if the offer takes no quantity, and 0 if it takes any.
        issuer_id: the key that signs its invoices; if it is empty, the last key of any path does.
    """

    offer_id: bytes
    networks: tuple[Network, ...]
    words: str
    issuer: str
    price: int
    currency: str
    max_quantity: int | None
    expires_s: int | None
    issuer_id: bytes
    paths: tuple[BlindedPath, ...]
    fields: Fields

    @property
    def text(self) -> str:
        """The offer in lower case and in one piece."""
        return "lno1" + bolt11.bytes_words(write_records(self.fields.items()))

    @property
    def price_msat(self) -> int:
        """The price of one item, or 0 if there is none in bitcoin."""
        return 0 if self.currency else self.price

    @property
    def foreign_price(self) -> str:
        """The price of one item as in `5.00 USD`, or "" unless it is in another currency."""
        decimals = next((count for codes, count in _DECIMALS.items() if self.currency in codes), 2)
        return self.currency and f"{self.price / 10**decimals:,.{decimals}f} {self.currency}"

    @property
    def signers(self) -> list[bytes]:
        """The keys that may sign an invoice for this offer."""
        return [self.issuer_id] if self.issuer_id else [path.hops[-1][0] for path in self.paths]

    def takes(self, quantity: int) -> bool:
        """Return True if one invoice may be for this many items."""
        return 1 <= quantity <= (1 if self.max_quantity is None else self.max_quantity or 2**64 - 1)


def read_offer(typed: str, network: Network | None = None) -> Offer:
    """Parse an offer, expired or not. Raise NotProven if it is invalid, or is not for `network`."""
    with refused_as("offer-form", "the offer is not valid: {}; copy it again, or ask the payee for another"):
        text = bolt11.unwrapped(typed)
        if len(text) > bolt11.MAX_CHARS:
            raise ValueError(f"it has more than {bolt11.MAX_CHARS:,} characters")
        offer = offer_in(fields := fields_of("lno1", text))
        if offer.fields != fields:
            raise ValueError("it has a field that no offer may have")
    if network not in {None, *offer.networks}:
        named = " or ".join(other.value for other in offer.networks) or "an unknown chain"
        raise NotProven("offer-network", f"the offer is for {named}, which is not this wallet's network")
    return offer


def offer_in(message: Fields) -> Offer:
    """Return the offer that a request or an invoice repeats. Raise ValueError or WireError if it is invalid."""
    fields = {kind: data for kind, data in message.items() if 0 < kind < 80 or 10**9 <= kind < 2 * 10**9}
    chains, price = fields.get(CHAINS, CHAIN_HASHES[Network.MAINNET]), number_in(fields, PRICE)
    if any(kind > ISSUER_ID and kind % 2 == 0 for kind in fields) or requires(fields.get(FEATURES, b"")):
        raise ValueError("it requires a field or a feature that Assent lacks")
    if not chains or len(chains) % 32 or not re.fullmatch(b"[A-Z]{3}", fields.get(CURRENCY, b"BTC")):
        raise ValueError("its chains or its currency are malformed")
    if fields.keys() & {PRICE, CURRENCY} and not (price and WORDS in fields):
        raise ValueError("its price is zero, or has no description")
    if not (paths := read_paths(fields.get(PATHS, b""))) and ISSUER_ID not in fields:
        raise ValueError("it has neither a key nor a path")
    hashes = {chains[start : start + 32] for start in range(0, len(chains), 32)}
    return Offer(
        sha256(write_records(fields.items())).digest(),
        tuple(network for network, chain in CHAIN_HASHES.items() if chain in hashes),
        fields.get(WORDS, b"").decode(),
        fields.get(ISSUER, b"").decode(),
        price,
        fields.get(CURRENCY, b"").decode(),
        number_in(fields, MOST) if MOST in fields else None,
        min(number_in(fields, EXPIRY), bolt11.LATEST_S) if EXPIRY in fields else None,
        Point.from_bytes(fields[ISSUER_ID]).to_bytes() if ISSUER_ID in fields else b"",
        paths,
        fields,
    )


def fields_of(prefix: str, text: str) -> Fields:
    """Return the records in a text whose pieces may be joined by `+`. Raise ValueError or WireError if malformed."""
    pieces = (text.lower() if text.isascii() and text.isupper() else text).split("+")
    if not all(pieces) or not (match := re.fullmatch(f"{prefix}([02-9ac-hj-np-z]+)", "".join(pieces))):
        raise ValueError(f"it is not {prefix} followed by bech32 characters of one case")
    return dict(Reader(bolt11.bytes_of(match[1])).records())


def number_in(fields: Fields, kind: int, default: int = 0) -> int:
    """Return the truncated number in a record. Raise ValueError unless it has its shortest form."""
    if len(data := fields.get(kind, b"")) > 8 or data.startswith(b"\0"):
        raise ValueError(f"the number in its field {kind} is malformed")
    return int.from_bytes(data) if kind in fields else default


def requires(features: bytes, known: int = 0) -> bool:
    """Return True if a feature vector sets an even bit outside the mask `known`."""
    return bool(int.from_bytes(features) & int.from_bytes(b"\x55" * len(features)) & ~known)


@contextmanager
def refused_as(code: str, sentence: str) -> Iterator[None]:
    """Turn an error of parsing into NotProven, with its reason in the `{}` of `sentence`."""
    try:
        yield
    except (ValueError, WireError) as error:
        reason = "its text is not UTF-8" if isinstance(error, UnicodeError) else error
        raise NotProven(code, sentence.format(reason)) from None
