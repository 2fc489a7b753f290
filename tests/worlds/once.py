"""Caches for pure work that every machine in a test repeats. All cached results come from the real functions."""

from __future__ import annotations

import sys
from functools import cache, lru_cache
from types import SimpleNamespace

import pytest
from nacl.pwhash import argon2id
from worlds import shared
from worlds.world import TestIdentity

from cluster.io.settings import strict_yaml
from cluster.io.settings.files import profile_of_texts
from cluster.process import ownership, party
from cluster.protocol.messages import codec
from curve import Point, Scalar, bip32_tweak, schnorr_verify
from taproot import Leaf, WalletKey, WalletPath, descriptors
from taproot.wallet import Child, _Derived

MOST_MESSAGES = 20_000
MOST_MESSAGE_BYTES = 8_192


def addresses(patch: pytest.MonkeyPatch) -> None:
    """Share derived addresses among all machines that have the same wallet, and a full search among workers."""
    known: dict[object, dict[WalletPath, Child]] = {}
    begin, find = _Derived.__init__, _Derived.find

    def beginning(
        derived: _Derived, key: WalletKey, quorum: tuple[Leaf, ...], recovery: tuple[Leaf, ...]
    ) -> None:
        begin(derived, key, quorum, recovery)
        wallet = (key, quorum, recovery)
        derived._children = known[wallet] = (
            known.pop(wallet) if wallet in known else shared.load(wallet) or {}
        )
        while len(known) > 32:
            del known[next(iter(known))]

    def finding(derived: _Derived, script: bytes, spans, **which) -> WalletPath | None:
        before, path = len(derived._children), find(derived, script, spans, **which)
        if len(derived._children) > before + 1_000:
            shared.store((derived._key, *derived._leaves), dict(derived._children))
        return path

    patch.setattr(_Derived, "__init__", beginning)
    patch.setattr(_Derived, "find", finding)
    patch.setattr("taproot.keys.bip32_tweak", lru_cache(4_096)(bip32_tweak))
    patch.setattr(descriptors, "branch_scripts", lru_cache(256)(descriptors.branch_scripts))


def signatures(patch: pytest.MonkeyPatch) -> None:
    """Skip verifying Ed25519 signatures made in this process for the same key and bytes; cache Schnorr checks."""
    made: dict[tuple[bytes, bytes], bytes] = {}
    sign, verify = TestIdentity.sign, codec.crypto_sign_open

    def signing(identity: TestIdentity, message: bytes) -> bytes:
        if len(message) > MOST_MESSAGE_BYTES:
            return sign(identity, message)
        if len(made) > MOST_MESSAGES:
            made.clear()
        key = (bytes(identity._key.verify_key), message)
        signature = made[key] = made.get(key) or sign(identity, message)
        return signature

    def verifying(signed: bytes, public: bytes) -> bytes:
        signature, message = signed[:64], signed[64:]
        return message if made.get((public, message)) == signature else verify(signed, public)

    patch.setattr(TestIdentity, "sign", signing)
    patch.setattr(codec, "crypto_sign_open", verifying)
    checked = lru_cache(4_096)(schnorr_verify)
    for module in (
        "cluster.protocol.wallets.wallet",
        "frost.certeq",
        "frost.nested",
        "frost.reshare.signatures",
        "frost.session",
        "lightning.claims",
        "lightning.htlc_duties",
        "lightning.log.commitments",
        "lightning.publishing",
        "musig2.session",
        "taproot.final",
    ):
        patch.setattr(f"{module}.schnorr_verify", lambda *given: checked(*map(bytes, given)))


def texts(patch: pytest.MonkeyPatch) -> None:
    """Cache parsed policies, which nodes read at every start."""
    patch.setattr("worlds.policed.profile_of_texts", lru_cache(64)(profile_of_texts))
    patch.setattr("simulator.simulated.profile_of_texts", lru_cache(64)(profile_of_texts))


def commands(patch: pytest.MonkeyPatch) -> None:
    """Cache Argon2 results and the scan of installed packages for in-process commands."""
    for module in ("cluster.protocol.roster.roster", "cluster.protocol.keys.sealed"):
        patch.setattr(f"{module}.argon2id", SimpleNamespace(kdf=lru_cache(256)(argon2id.kdf)))
    look = cache(lambda scan, _, *given: scan(*given))
    claimed, installed = ownership._claimed_by_another, ownership._not_installed_here
    patch.setattr(ownership, "_claimed_by_another", lambda: look(claimed, tuple(sys.path)))
    patch.setattr(ownership, "_not_installed_here", lambda home: look(installed, tuple(sys.path), home))


def primitives(patch: pytest.MonkeyPatch) -> None:
    """Cache public points and YAML trees, and seal all seeds with one salt, so that `commands` can cache their keys."""
    parse, multiply, seal = Point.from_bytes, Point.__rmul__, party.seal
    parsed, multiplied = lru_cache(16_384)(parse), lru_cache(16_384)(multiply)

    def parsing(data: bytes) -> Point:
        return parsed(data) if isinstance(data, bytes) else parse(data)

    def multiplying(point: Point, scalar: Scalar) -> Point:
        return multiplied(point, scalar) if isinstance(scalar, Scalar) else multiply(point, scalar)

    patch.setattr(Point, "from_bytes", staticmethod(parsing))
    patch.setattr(Point, "__rmul__", multiplying)
    patch.setattr(strict_yaml, "tree_of", lru_cache(256)(strict_yaml.tree_of))
    patch.setattr(party, "seal", lambda *given, salt, **more: seal(*given, salt=bytes(len(salt)), **more))
