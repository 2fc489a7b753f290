"""Builds regtest transactions and blocks quickly, without valid signatures. btcd accepts them below a checkpoint."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import count

from chain.headed import double_sha256
from taproot.framing import compact_size

Outpoint = tuple[bytes, int]
Output = tuple[bytes, int]

_GENESIS = bytes.fromhex("0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206")[::-1]
_BITS = 0x207FFFFF
_TARGET = 0x7FFFFF << 232
_COMMITMENT = bytes.fromhex("6a24aa21a9ed")
_SPACING_S = 60

ANYONE = b"\x51"
"""An output script that needs no signature."""


@dataclass(frozen=True, slots=True)
class Transaction:
    """A serialised transaction with its parts. `txid` is in internal byte order."""

    txid: bytes
    raw: bytes
    inputs: tuple[Outpoint, ...]
    outputs: tuple[Output, ...]


def transaction(
    inputs: Sequence[Outpoint], outputs: Sequence[Output], witness: bytes = bytes(64), script_sig: bytes = b""
) -> Transaction:
    """Return a transaction in which each input has one witness item, by default as long as a signature."""
    body = b"".join(
        (
            _count(inputs),
            *(
                txid + vout.to_bytes(4, "little") + _sized(script_sig) + b"\xfd\xff\xff\xff"
                for txid, vout in inputs
            ),
            _count(outputs),
            *(sats.to_bytes(8, "little") + _sized(script) for script, sats in outputs),
        )
    )
    version, locktime = b"\x02\x00\x00\x00", bytes(4)
    raw = version + b"\x00\x01" + body + (b"\x01" + _sized(witness)) * len(inputs) + locktime
    return Transaction(double_sha256(version + body + locktime), raw, tuple(inputs), tuple(outputs))


@dataclass(slots=True)
class Blocks:
    """The serialised blocks of a chain, from height 1 on. The first is dated `first_s`."""

    first_s: int
    raw: list[bytes] = field(default_factory=list)
    tip: bytes = _GENESIS

    @property
    def checkpoint(self) -> str:
        """The btcd option that skips the script checks of these blocks."""
        return f"--addcheckpoint={len(self.raw)}:{self.tip[::-1].hex()}"

    def mine(self, transactions: Sequence[Transaction] = (), reward_sats: int = 0) -> Outpoint:
        """Add a block, and return the outpoint of its reward."""
        height = len(self.raw) + 1
        witnesses = _merkle_root([bytes(32), *(double_sha256(tx.raw) for tx in transactions)])
        outputs = (ANYONE, reward_sats), (_COMMITMENT + double_sha256(witnesses + bytes(32)), 0)
        coinbase = transaction([(bytes(32), 0xFFFFFFFF)], outputs, bytes(32), _height_script(height))
        included = [coinbase, *transactions]
        header = self._header(_merkle_root([tx.txid for tx in included]), self.first_s + height * _SPACING_S)
        self.tip = double_sha256(header)
        self.raw.append(header + _count(included) + b"".join(tx.raw for tx in included))
        return coinbase.txid, 0

    def _header(self, merkle_root: bytes, time_s: int) -> bytes:
        start = b"\x00\x00\x00\x20" + self.tip + merkle_root + time_s.to_bytes(4, "little")
        headers = (start + _BITS.to_bytes(4, "little") + nonce.to_bytes(4, "little") for nonce in count())
        return next(
            header for header in headers if int.from_bytes(double_sha256(header), "little") <= _TARGET
        )


def _height_script(height: int) -> bytes:
    """Return a coinbase script that starts with the height (BIP 34)."""
    number = height.to_bytes(height.bit_length() // 8 + 1, "little")
    return (bytes([0x50 + height]) if height <= 16 else _sized(number)) + b"\x00"


def _merkle_root(hashes: list[bytes]) -> bytes:
    while len(hashes) > 1:
        padded = hashes + hashes[-1:] * (len(hashes) % 2)
        hashes = [double_sha256(left + right) for left, right in zip(padded[::2], padded[1::2], strict=True)]
    return hashes[0]


def _count(items: Sequence[object]) -> bytes:
    return compact_size(len(items))


def _sized(data: bytes) -> bytes:
    return _count(data) + data
