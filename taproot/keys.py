"""Descriptor keys: extended public keys (BIP 32) and key expressions with their derivation branches.

This module does not aggregate keys. The caller supplies an aggregate's extended key and its participants.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import wallycore

from curve import Point, Tweak, bip32_tweak
from taproot.spend import Network, WalletPath

if TYPE_CHECKING:
    from btclib_wallet.bip32 import BIP32KeyData

HARDENED = 1 << 31
MAX_EXPRESSION_CHARS = 400
"""The maximum length of a key expression, including its origin."""

_EXPRESSION = re.compile(
    r"(?:\[(?P<fingerprint>[0-9a-fA-F]{8})(?P<path>(?:/[0-9]{1,10}[h']?){0,16})\])?(?P<xpub>[xt]pub[1-9A-HJ-NP-Za-km-z]{107})"
)


@dataclass(frozen=True, slots=True)
class ExtendedKey:
    """An extended public key (BIP 32) with its claimed key origin (BIP 380).

    Attributes:
        public_key: 33 bytes compressed.
        chain_code: 32 bytes.
        origin: the master key's fingerprint (4 bytes) and the path from it. By default the key is its own
        master.
        depth, parent, number: the xpub's depth, parent fingerprint and child number. Zero for keys created
        here.

    Raises:
        ValueError: the key is not on the curve, or the chain code or fingerprint has the wrong size.
    """

    public_key: bytes
    chain_code: bytes
    origin: tuple[bytes, tuple[int, ...]] = (b"", ())
    depth: int = 0
    parent: bytes = bytes(4)
    number: int = 0

    def __post_init__(self) -> None:
        Point.from_bytes(self.public_key)
        if len(self.chain_code) != 32:
            raise ValueError("a chain code must be 32 bytes")
        fingerprint, path = self.origin
        if not fingerprint:
            object.__setattr__(self, "origin", (self.fingerprint, path))
        elif len(fingerprint) != 4:
            raise ValueError("a fingerprint must be 4 bytes")

    @property
    def fingerprint(self) -> bytes:
        """The first four bytes of this key's own HASH160."""
        return bytes(wallycore.hash160(self.public_key)[:4])

    @property
    def point(self) -> Point:
        """The key as a point."""
        return Point.from_bytes(self.public_key)

    def xpub(self, network: Network) -> str:
        """Return the Base58Check serialisation (BIP 32)."""
        position = bytes([self.depth]) + self.parent + self.number.to_bytes(4)
        return str(
            wallycore.base58check_from_bytes(_version(network) + position + self.chain_code + self.public_key)
        )

    def expression(self, network: Network, *, origin: bool = True) -> str:
        """Return the descriptor key expression: `[fingerprint/path]xpub`, or the bare xpub if `origin` is False."""
        xpub = self.xpub(network)
        return f"[{self.origin_text}]{xpub}" if origin else xpub

    @property
    def origin_text(self) -> str:
        """The key origin as `fingerprint/path`, with `h` marking hardened steps."""
        fingerprint, path = self.origin
        return fingerprint.hex() + "".join(
            f"/{step - HARDENED}h" if step >= HARDENED else f"/{step}" for step in path
        )

    @classmethod
    def parse(cls, text: str, network: Network) -> ExtendedKey:
        """Parse `[fingerprint/path]xpub` or `xpub`, with no derivation steps after the key.

        Raises:
            ValueError: the text is malformed, or the key is private, for another network or not on the curve.
        """
        match = _EXPRESSION.fullmatch(text) if len(text) <= MAX_EXPRESSION_CHARS else None
        if match is None:
            raise ValueError("an extended public key looks like [fingerprint/48h/1h/0h]xpub..., without /*")
        data = _decoded(match["xpub"])
        if data.version != _version(network):
            raise ValueError(f"that extended key is not for {network.value}")
        steps = tuple(_step(step) for step in (match["path"] or "").split("/")[1:])
        if match["fingerprint"] is None and data.depth:
            raise ValueError("a derived extended key needs its origin; put [fingerprint/path] before it")
        if match["fingerprint"] is not None and len(steps) != data.depth:
            raise ValueError(f"the key's origin has {len(steps)} steps, but the key's depth is {data.depth}")
        return cls(
            bytes(data.key),
            bytes(data.chain_code),
            (bytes.fromhex(match["fingerprint"] or ""), steps),
            data.depth,
            bytes(data.parent_fingerprint),
            data.index,
        )


@dataclass(frozen=True, slots=True)
class WalletKey:
    """One key expression in a wallet's descriptor.

    Attributes:
        key: the extended key whose children appear in outputs: a FROST key, a MuSig2 aggregate (with the chain
        code of BIP 328), or a single participant's key.
        participants: the keys that `key` aggregates, in KeySort order (BIP 327). Empty unless it is an
        aggregate.
        branches: the multipath step (BIP 389): the receive branch, then the change branch.
    """

    key: ExtendedKey
    participants: tuple[ExtendedKey, ...] = ()
    branches: tuple[int, int] = (0, 1)
    _branch: dict[int, tuple[Tweak, Point, bytes]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )

    def child(self, path: WalletPath) -> tuple[Point, tuple[Tweak, Tweak]]:
        """Return the child public key at `path`, and the two BIP 32 tweaks (branch, then index) that lead to
        it.

        Raise ValueError if BIP 32 declares that child invalid, which has probability 2^-127.
        """
        branch = self._branch.get(path.branch)
        if branch is None:
            branch = bip32_tweak(self.key.point, self.key.chain_code, self.branches[path.branch])
            self._branch[path.branch] = branch
        index, point, _ = bip32_tweak(branch[1], branch[2], path.index)
        return point, (branch[0], index)

    def steps(self, path: WalletPath) -> tuple[int, int]:
        """Return the (branch, index) child numbers that derive this key's child for the wallet address at `path`."""
        return self.branches[path.branch], path.index

    def expression(self, network: Network, *, origin: bool = True, branch: int | None = None) -> str:
        """Return the descriptor key expression: `[..]xpub/<0;1>/*` or `musig(..)/<0;1>/*` (BIP 390).

        Args:
            branch: write only this branch, for software that does not support `<0;1>`.
        """
        participants = ",".join(key.expression(network, origin=origin) for key in self.participants)
        key = f"musig({participants})" if participants else self.key.expression(network, origin=origin)
        step = f"<{self.branches[0]};{self.branches[1]}>" if branch is None else str(self.branches[branch])
        return f"{key}/{step}/*"


def _version(network: Network) -> bytes:
    """Return the BIP 32 version bytes for `xpub` or `tpub`."""
    return bytes.fromhex("0488b21e" if network is Network.MAINNET else "043587cf")


def _step(text: str) -> int:
    number = int(text.rstrip("h'"))
    if number >= HARDENED:
        raise ValueError("a derivation step must be below 2^31")
    return number + HARDENED * (text[-1] in "h'")


def _decoded(xpub: str) -> BIP32KeyData:
    from btclib_wallet.bip32 import BIP32KeyData

    try:
        return BIP32KeyData.b58decode(xpub)
    except Exception:
        raise ValueError("that extended key cannot be read: is a character missing?") from None
