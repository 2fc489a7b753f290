"""The keys and the Taproot outputs of a commitment."""

from __future__ import annotations

from functools import lru_cache
from hashlib import sha256

import wallycore

from curve import KeyAggregate, Point, Scalar, TweakContext, pubkey_sort
from taproot.leaves import LEAF_VERSION, leaf_hash
from taproot.tree import ScriptTree
from taproot.wallet import output_script, tap_tweak

NUMS = Point.from_bytes(bytes.fromhex("02dca094751109d0bd055d03565874e8276dd53e926b44e3bd1bb6bf4bc130a279"))
"""The internal key, with no known secret, of outputs that only their leaves may spend."""

_CHECKSIG, _CHECKSIGVERIFY, _CLTV, _CSV, _DROP, _VERIFY = (bytes([op]) for op in b"\xac\xad\xb1\xb2\x75\x69")
_SIZE_IS_32, _HASH160, _EQUALVERIFY = b"\x82\x01\x20\x88", b"\xa9", b"\x88"


class Tree:
    """A Taproot output. `tweak` leads from the internal key to the output key. Without leaves it follows BIP 86."""

    def __init__(self, internal: Point, *leaves: bytes) -> None:
        self.internal, self.leaves = internal, leaves
        self._tree = ScriptTree([leaf_hash(leaf) for leaf in leaves]) if leaves else None
        self.root = self._tree.root if self._tree else b""
        self.tweak = tap_tweak(internal, self.root)
        self.point = TweakContext.start(internal).apply(self.tweak).Q
        self.script = output_script(self.point.xonly())

    def proof(self, leaf: bytes) -> tuple[bytes, bytes]:
        """Return the last two items of a witness that spends by `leaf`: the leaf and its control block."""
        path = self._tree.path(leaf_hash(leaf)) if self._tree else b""
        return leaf, bytes([LEAF_VERSION | (not self.point.has_even_y())]) + self.internal.xonly() + path


@lru_cache(maxsize=128)
def funding_script(ours: bytes, theirs: bytes) -> bytes:
    """Return the funding output's script: MuSig2 of the sorted keys, then BIP 86. Raise ValueError for a bad key."""
    keys = pubkey_sort((Point.from_bytes(ours), Point.from_bytes(theirs)))
    return Tree(KeyAggregate.of(keys).point).script


def factor(first: Point, second: Point) -> Scalar:
    """Return BOLT 3's hash of two points."""
    return Scalar.from_bytes_reduced(sha256(first.to_bytes() + second.to_bytes()).digest())


def state_key(base: Point, point: Point) -> Point:
    """Return the HTLC key or the delayed key of the commitment with this per-commitment point."""
    return base.add_generator_times(factor(point, base))


def revocation_key(base: Point, point: Point) -> Point:
    """Return the revocation key of the commitment with this per-commitment point."""
    return factor(base, point) * base + factor(point, base) * point


def to_local(delayed: Point, revocation: Point, delay: int) -> Tree:
    """Return the owner's output. Its leaves: the owner after the delay; the other side by the revocation key."""
    return Tree(NUMS, _after(delayed, delay), _key(delayed) + _DROP + _key(revocation) + _CHECKSIG)


def to_remote(payment: Point) -> Tree:
    """Return the other side's output, which it can spend after one block."""
    return Tree(NUMS, _after(payment, 1))


@lru_cache(maxsize=128)
def to_remote_of(payment: bytes) -> Tree:
    """Return `to_remote` for an encoded payment base point. It is the same in every commitment."""
    return to_remote(Point.from_bytes(payment))


def anchor(key: Point) -> Tree:
    """Return an anchor output, which `key` can spend at once, and anyone after 16 blocks."""
    return Tree(key, _number(16) + _CSV)


@lru_cache(maxsize=128)
def remote_anchor_of(payment: bytes) -> Tree:
    """Return the other side's anchor for its encoded payment base point. It is the same in every commitment."""
    return anchor(Point.from_bytes(payment))


def offered(revocation: Point, owner: Point, other: Point, payment_hash: bytes) -> Tree:
    """Return an HTLC that the owner offered. Its leaves: both, for the timeout; the other side with the preimage."""
    return Tree(revocation, _both(owner, other), _hash_lock(payment_hash) + _after(other, 1))


def accepted(revocation: Point, owner: Point, other: Point, payment_hash: bytes, expiry: int) -> Tree:
    """Return an HTLC that the owner accepted. Its leaves: both with the preimage; the other side after the expiry."""
    timeout = _after(other, 1) + _VERIFY + _number(expiry) + _CLTV
    return Tree(revocation, _hash_lock(payment_hash) + _both(owner, other), timeout)


def second_level(delayed: Point, revocation: Point, delay: int) -> Tree:
    """Return the output of an HTLC-success or HTLC-timeout transaction."""
    return Tree(revocation, _after(delayed, delay))


def _key(point: Point) -> bytes:
    return b"\x20" + point.xonly()


def _number(value: int) -> bytes:
    """Return the shortest push of a number that is not negative."""
    if value <= 16:
        return bytes([0x50 + value if value else 0])
    size = value.bit_length() // 8 + 1
    return bytes([size]) + value.to_bytes(size, "little")


def _hash_lock(payment_hash: bytes) -> bytes:
    return _SIZE_IS_32 + _HASH160 + b"\x14" + bytes(wallycore.ripemd160(payment_hash)) + _EQUALVERIFY


def _after(key: Point, blocks: int) -> bytes:
    return _key(key) + _CHECKSIGVERIFY + _number(blocks) + _CSV


def _both(owner: Point, other: Point) -> bytes:
    return _key(owner) + _CHECKSIGVERIFY + _key(other) + _CHECKSIG
