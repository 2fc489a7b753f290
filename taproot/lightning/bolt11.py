"""The encoding of Lightning invoices (BOLT 11). Nodes read one for each payment, so it avoids loops over bits.

The 5-bit words of bech32 are kept as text, one character each. A field is named by its tag.
"""

from __future__ import annotations

import re
from base64 import b32encode
from collections.abc import Iterable
from functools import reduce
from hashlib import sha256
from operator import xor
from typing import NamedTuple

from taproot.spend import Network

MAX_CHARS = 7_089
"""The maximum length of what a user may paste: the capacity of a QR code, which is also lnd's limit."""

LATEST_S = 2**36
BLINDED_PATH = "5"
"""The tag of a field with a blinded path (bLIP 39)."""

_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_AS_DIGITS = str.maketrans(_ALPHABET, "0123456789abcdefghijklmnopqrstuv")
_AS_VALUES = bytes.maketrans(_ALPHABET.encode(), bytes(range(32)))
_FROM_BASE32 = bytes.maketrans(b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", _ALPHABET.encode())
_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
_FEEDBACK = [
    reduce(xor, (term for bit, term in enumerate(_GENERATOR) if top >> bit & 1), 0) for top in range(32)
]

_CURRENCIES = {Network.MAINNET: "bc", Network.TESTNET4: "tb", Network.SIGNET: "tbs", Network.REGTEST: "bcrt"}
_NETWORKS = {currency: network for network, currency in _CURRENCIES.items()}
_PICO_BTC = {"": 10**12, "m": 10**9, "u": 10**6, "n": 10**3, "p": 1}
_TIME_WORDS, _SIGNATURE_WORDS, _CHECKSUM_WORDS, _MAX_FIELD_WORDS = 7, 104, 6, 1023
_SCHEME = re.compile("lightning:(//)?", re.IGNORECASE)
_FORM = re.compile(rf"(ln(bcrt|bc|tbs|tb)(?:([1-9][0-9]{{0,19}})([munp]?))?)1([{_ALPHABET}]{{117,}})")

Fields = tuple[tuple[str, str], ...]
"""Pairs of a tag and its words, in the invoice's order."""


class Decoded(NamedTuple):
    """An invoice with a correct checksum. `msat` is 0 if it names no amount. `digest` is what `signature` signs."""

    network: Network
    msat: int
    is_shortest: bool
    made_s: int
    fields: Fields
    digest: bytes
    signature: bytes
    recovery_id: int


def number_of(words: str) -> int:
    """Return the big-endian number in `words`."""
    return int(words.translate(_AS_DIGITS) or "0", 32)


def bytes_of(words: str) -> bytes:
    """Return the bytes in `words`. Raise ValueError unless the padding is less than a word of zeros."""
    size, spare = divmod(5 * len(words), 8)
    number = number_of(words)
    if spare > 4 or number % (1 << spare):
        raise ValueError("a field has wrong padding")
    return (number >> spare).to_bytes(size)


def number_words(number: int, count: int = 0) -> str:
    """Return a number in as few words as possible, but at least `count`."""
    count = max(count, -(-number.bit_length() // 5))
    return "".join([_ALPHABET[number >> shift & 31] for shift in range(5 * count - 5, -1, -5)])


def bytes_words(data: bytes) -> str:
    """Return the words of `data`, padded with zeros."""
    return b32encode(data).translate(_FROM_BASE32, b"=").decode()


def unwrapped(typed: str) -> str:
    """Return an invoice or an offer without white space and `lightning:`."""
    text = "".join(typed.split())
    return text[scheme.end() :] if (scheme := _SCHEME.match(text)) else text


def decode(text: str) -> Decoded:
    """Split an invoice in lower case into its parts. Raise ValueError if it is malformed."""
    if (match := _FORM.fullmatch(text)) is None or _polymod(match[1], match[5]) != 1:
        raise ValueError("the invoice is not bech32 with a known prefix")
    prefix, currency, digits, unit, words = match.groups("")
    msat, fraction = divmod(int(digits or "0") * _PICO_BTC[unit], 10)
    if fraction:
        raise ValueError("the amount has a fraction of a millisatoshi")
    end = len(words) - _SIGNATURE_WORDS - _CHECKSUM_WORDS
    signed, signature = words[:end], bytes_of(words[end:-_CHECKSUM_WORDS])
    return Decoded(
        _NETWORKS[currency],
        msat,
        digits + unit == _amount_text(msat),
        number_of(signed[:_TIME_WORDS]),
        _split(signed[_TIME_WORDS:]),
        digest_of(prefix, signed),
        signature[:64],
        signature[64],
    )


def unsigned(network: Network, msat: int, made_s: int, fields: Iterable[tuple[str, str]]) -> tuple[str, str]:
    """Return the prefix and the words that the payee signs. Raise ValueError if a value does not fit."""
    words = number_words(made_s, _TIME_WORDS)
    if len(words) > _TIME_WORDS:
        raise ValueError("the invoice's time is too late")
    for letter, value in fields:
        if len(value) > _MAX_FIELD_WORDS:
            raise ValueError(
                f"the invoice's field `{letter}` has more than {5 * _MAX_FIELD_WORDS // 8} bytes"
            )
        words += letter + number_words(len(value), 2) + value
    return f"ln{_CURRENCIES[network]}{_amount_text(msat)}", words


def digest_of(prefix: str, words: str) -> bytes:
    """Return the hash that the payee signs."""
    size = -(-5 * len(words) // 8)
    return sha256(prefix.encode() + (number_of(words) << 8 * size - 5 * len(words)).to_bytes(size)).digest()


def encode(prefix: str, words: str, signature: bytes) -> str:
    """Return the invoice with its 65-byte signature and its checksum."""
    words += bytes_words(signature)
    checksum = _polymod(prefix, words + "q" * _CHECKSUM_WORDS) ^ 1
    return f"{prefix}1{words}{number_words(checksum, _CHECKSUM_WORDS)}"


def _amount_text(msat: int) -> str:
    unit, size = next((unit, size) for unit, size in _PICO_BTC.items() if 10 * msat % size == 0)
    return f"{10 * msat // size}{unit}" if msat else ""


def _split(words: str) -> Fields:
    fields, start = [], 0
    while start < len(words):
        end = start + 3 + number_of(words[start + 1 : start + 3])
        if end > len(words):
            raise ValueError("a field is cut short")
        fields.append((words[start], words[start + 3 : end]))
        start = end
    return tuple(fields)


def _polymod(prefix: str, words: str) -> int:
    letters = prefix.encode()
    expanded = bytes([*(letter >> 5 for letter in letters), 0, *(letter & 31 for letter in letters)])
    check = 1
    for value in expanded + words.encode().translate(_AS_VALUES):
        check = (check & 0x1FFFFFF) << 5 ^ value ^ _FEEDBACK[check >> 25]
    return check
