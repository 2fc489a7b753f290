"""Derives the keys of channels from the wallet's key X. No child's secret is ever assembled.

The children are unhardened, so one child's secret would reveal the wallet's.
"""

from __future__ import annotations

from enum import IntEnum
from functools import lru_cache

from msgspec import Struct

from curve import Point, Scalar, Tweak, TweakContext, bip32_tweak, tweaked_key
from lightning.bolt3.scripts import factor
from lightning.group import Group
from lightning.terms import Basepoints
from taproot.wallet import BRANCHES, CHANGE, output_script, tap_tweak


class Role(IntEnum):
    """The BIP 32 branch of each key of a channel. Ordinary requests never sign with these branches."""

    FUNDING = 4
    REVOCATION = 5
    PAYMENT = 6
    DELAYED = 7
    HTLC = 8


class KeyPath(Struct, frozen=True):
    """Leads from X to a signing key. X and every share are multiplied by `factor`, if any, and then tweaked."""

    tweaks: tuple[Tweak, ...]
    factor: Scalar | None = None

    def then(self, tweak: Tweak) -> KeyPath:
        """Return this path with one more tweak."""
        return KeyPath((*self.tweaks, tweak), self.factor)

    def context(self, group: Group) -> TweakContext:
        """Return the signing key, with the accumulated sign and tweak."""
        key = Point.from_bytes(group.key)
        return tweaked_key(key if self.factor is None else self.factor * key, self.tweaks)

    def point(self, group: Group) -> Point:
        """Return the signing key."""
        return self.context(group).Q


def base_path(group: Group, role: Role, index: int) -> KeyPath:
    """Return the path of the funding key or a base point of the channel with this key index."""
    return _child(group.key, group.chain_code, role, index)


def basepoints(group: Group, index: int) -> Basepoints:
    """Return our public keys for the channel with this key index."""
    return Basepoints(*(base_path(group, role, index).point(group).to_bytes() for role in Role))


def state_path(group: Group, role: Role, index: int, point: bytes) -> KeyPath:
    """Return the path of our HTLC key or delayed key in the commitment with this per-commitment point."""
    base = base_path(group, role, index)
    return base.then(_plain(factor(Point.from_bytes(point), base.point(group))))


def revocation_path(group: Group, index: int, secret: bytes) -> KeyPath:
    """Return the path of the revocation key of the peer's commitment whose `secret` it has revealed."""
    base, revealed = base_path(group, Role.REVOCATION, index).context(group), Scalar.from_bytes(secret)
    point = revealed_point(secret)
    ours = factor(base.Q, point)
    return KeyPath((_plain(ours * base.tacc + factor(point, base.Q) * revealed),), ours)


def revealed_point(secret: bytes) -> Point:
    """Return the per-commitment point of a secret that is no longer secret. Raise ValueError if it is no key."""
    point = Point.INFINITY.add_generator_times(Scalar.from_bytes(secret))
    if point.is_infinity:
        raise ValueError("a per-commitment secret cannot be zero")
    return point


def wallet_path(group: Group, branch: int, index: int) -> KeyPath:
    """Return the path of the output key of one of the wallet's receive or change addresses (BIP 86)."""
    if branch not in BRANCHES:
        raise ValueError(f"the wallet's addresses are on branches 0 and 1, not {branch}")
    child = _child(group.key, group.chain_code, branch, index)
    return child.then(tap_tweak(child.point(group)))


@lru_cache(maxsize=128)
def wallet_script(group: Group, branch: int, index: int) -> bytes:
    """Return the script of one of the wallet's addresses. A channel wallet has no script leaves."""
    return output_script(wallet_path(group, branch, index).point(group).xonly())


def closing_script(group: Group, closing_index: int) -> bytes:
    """Return the script that a channel's mutual close and its claims pay."""
    return wallet_script(group, CHANGE, closing_index)


def _plain(scalar: Scalar) -> Tweak:
    return Tweak(scalar.to_bytes(), is_xonly=False)


@lru_cache(maxsize=1024)
def _child(key: bytes, chain_code: bytes, branch: int, index: int) -> KeyPath:
    first, point, branch_code = bip32_tweak(Point.from_bytes(key), chain_code, branch)
    return KeyPath((first, bip32_tweak(point, branch_code, index)[0]))
