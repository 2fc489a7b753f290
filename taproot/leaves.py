"""Tapscript leaves: single-key or k-of-n, with an optional timelock (BIP 341, BIP 342, Miniscript).

Only these Miniscript forms are supported, so that each script and its cost are known exactly: `pk(KEY)`,
`multi_a(k,KEY,...)`, and either inside `and_v(v:...,older(n))` or `and_v(v:...,after(n))`.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import Struct

from curve import Point, Tweak, tagged_hash
from taproot.framing import sized
from taproot.keys import WalletKey
from taproot.spend import Network, WalletPath

LEAF_VERSION = 0xC0
MAX_LEAF_KEYS = 16
"""The maximum number of keys in a `multi_a` leaf, so that its threshold is a one-byte opcode."""

OLDER_IS_TIME = 1 << 22
"""BIP 68 type flag: if set, a relative timelock counts units of 512 seconds instead of blocks."""

AFTER_IS_TIME = 500_000_000
"""BIP 65 threshold: a locktime at or above it is a Unix time in seconds, and below it a block height."""

_CHECKSIG, _CHECKSIGVERIFY, _CHECKSIGADD = 0xAC, 0xAD, 0xBA
_NUMEQUAL, _NUMEQUALVERIFY = 0x9C, 0x9D
_CSV, _CLTV = 0xB2, 0xB1


@dataclass(frozen=True, slots=True)
class Leaf:
    """A script leaf registered with a wallet, as a template for all its addresses.

    Attributes:
        name: the name shown to users.
        keys: one for `pk` or several for `multi_a`, in script order.
        needed: the number of keys that must sign.
        older: the BIP 68 sequence that each input must reach (1 to 65535 blocks, or `OLDER_IS_TIME` + units),
        or 0.
        after: the minimum nLockTime (1 to 2^31 - 1), or 0. Cannot be combined with `older`.

    Raises:
        ValueError: a number is out of range, both timelocks are set, or a key is repeated.
    """

    name: str
    keys: tuple[WalletKey, ...]
    needed: int = 1
    older: int = 0
    after: int = 0

    def __post_init__(self) -> None:
        if not 1 <= len(self.keys) <= MAX_LEAF_KEYS or not 1 <= self.needed <= len(self.keys):
            raise ValueError(
                f"a leaf must have 1 to {MAX_LEAF_KEYS} keys, and a threshold from 1 to its number of keys"
            )
        if len({(key.key.public_key, key.branches) for key in self.keys}) != len(self.keys):
            raise ValueError("a leaf names one key twice")
        if self.older and self.after:
            raise ValueError("a leaf can have at most one lock time")
        if self.older and not 1 <= self.older & ~OLDER_IS_TIME <= 0xFFFF:
            raise ValueError("older must be 1 to 65535 blocks or units of 512 seconds")
        if not 0 <= self.after < 1 << 31:
            raise ValueError("after must be a block height or a Unix time below 2^31")

    @property
    def is_multi(self) -> bool:
        """True if the script has several keys (`multi_a`)."""
        return len(self.keys) > 1

    def at(self, path: WalletPath) -> LeafChild:
        """Derive the leaf's script and keys at `path`."""
        children = [key.child(path) for key in self.keys]
        points = tuple(point for point, _ in children)
        script = self._script([point.xonly() for point in points])
        return LeafChild(self, script, points, tuple(tweaks for _, tweaks in children))

    def _script(self, keys: list[bytes]) -> bytes:
        timed = bool(self.older or self.after)
        if len(keys) == 1:
            parts = [b"\x20", keys[0], bytes([_CHECKSIGVERIFY if timed else _CHECKSIG])]
        else:
            parts = [b"\x20", keys[0], bytes([_CHECKSIG])]
            for key in keys[1:]:
                parts += [b"\x20", key, bytes([_CHECKSIGADD])]
            parts += [push_number(self.needed), bytes([_NUMEQUALVERIFY if timed else _NUMEQUAL])]
        if self.older:
            parts += [push_number(self.older), bytes([_CSV])]
        if self.after:
            parts += [push_number(self.after), bytes([_CLTV])]
        return b"".join(parts)

    def miniscript(self, network: Network, *, origin: bool = True, branch: int | None = None) -> str:
        """Return the leaf's Miniscript expression for a descriptor."""
        return self.written([key.expression(network, origin=origin, branch=branch) for key in self.keys])

    def written(self, keys: list[str]) -> str:
        """Return the leaf's Miniscript expression with `keys` as its key expressions."""
        text = f"multi_a({self.needed},{','.join(keys)})" if self.is_multi else f"pk({keys[0]})"
        if self.older:
            return f"and_v(v:{text},older({self.older}))"
        return f"and_v(v:{text},after({self.after}))" if self.after else text


class LeafChild(Struct, frozen=True):
    """A script leaf as it appears in one address: the script, its derived keys, and each key's two BIP 32 tweaks."""

    leaf: Leaf
    script: bytes
    points: tuple[Point, ...]
    tweaks: tuple[tuple[Tweak, Tweak], ...]

    @property
    def hash(self) -> bytes:
        """The leaf hash (32 bytes, BIP 341)."""
        return leaf_hash(self.script)


def leaf_hash(script: bytes) -> bytes:
    """Return the TapLeaf hash of a tapscript (BIP 341, leaf version 0xc0)."""
    return tagged_hash("TapLeaf", bytes([LEAF_VERSION]), sized(script))


def push_number(value: int) -> bytes:
    """Return the minimal script push of a positive number (BIP 62)."""
    if value <= 16:
        return bytes([0x50 + value])
    raw = value.to_bytes(value.bit_length() // 8 + 1, "little")
    return bytes([len(raw)]) + raw
