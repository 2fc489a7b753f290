"""CPU time of one MuSig2 signature (signer's nonce, round two, coordinator), for comparison with FROST.

On the key path the key has three tweaks (branch, index, Taproot) and the nonce is bound to the key and message.
In a quorum tree leaf it has two tweaks and the nonce is unbound, because the signers are chosen after the nonce
round.

With its self-check, a signer takes 353 µs in a 2-of-2 and 398 µs in a 5-of-5, both 1.16 times the bare calls.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from ecc.ecc import musig2 as other
from ecc.ecc import ssa

from bench.cryptography.draw import MSG, TWEAKS, Draw
from bench.measure import interleaved
from bench.table import Cell
from curve import SecretScalar
from curve.context import ffi, lib
from musig2 import AggregateKey, CoordinatorSession, KeyShare, SignerSession, key_sort

TURNS = 600


@dataclass(frozen=True)
class Way:
    """A signing configuration: `u` signers, on the key path or in a quorum tree leaf."""

    name: str
    u: int
    is_leaf: bool = False


WAYS = (
    Way("MuSig2 2-of-2", 2),
    Way("MuSig2 3-of-3", 3),
    Way("MuSig2 5-of-5", 5),
    Way("3-of-5 tree, key path", 3),
    Way("3-of-5 tree, leaf", 3, is_leaf=True),
)


class Rivals:
    """The competing implementations. Each method does the untimed setup and returns the function to time."""

    def __init__(self, way: Way) -> None:
        self.way = way
        draw = Draw(way.name.encode())
        raws = [bytes(1) + draw()[1:] for _ in range(way.u)]
        by_key = {KeyShare(SecretScalar.from_bytes(raw)).pubkey: raw for raw in raws}
        self.pubkeys = key_sort(by_key)
        self.raws = [by_key[key] for key in self.pubkeys]
        self.shares = [KeyShare(SecretScalar.from_bytes(raw)) for raw in self.raws]
        self.key = AggregateKey.of(self.pubkeys)
        self.tweaks = TWEAKS[: 2 if way.is_leaf else 3]
        self.tweak_lists = ([tweak.tweak for tweak in self.tweaks], [tweak.is_xonly for tweak in self.tweaks])
        self.baseline = Baseline(self.pubkeys, self.raws[0], list(zip(*self.tweak_lists, strict=True)))
        self.rands = [draw() for _ in self.shares]
        sessions = [self._open(index) for index in range(way.u)]
        self.pubnonces = [session.pubnonce for session in sessions]
        self.psigs = [
            session.sign(self.key, self.pubnonces, tweaks=self.tweaks, msg=MSG, self_check=False)
            for session in sessions
        ]

    def _open(self, index: int) -> SignerSession:
        share, rand = self.shares[index], self.rands[index]
        if self.way.is_leaf:
            return SignerSession.open(share, rand=rand)
        return SignerSession.open(share, rand=rand, key=self.key, tweaks=self.tweaks, msg=MSG)

    def _clear_tweak_cache(self) -> None:
        """Clear the tweak cache, so that every turn simulates a new address."""
        self.key._tweaked.clear()

    def check(self) -> None:
        """Assert that the baseline and ecc produce exactly our bytes, so that the comparison is fair."""
        self.raw_nonce()()
        assert bytes(self.baseline.own_bytes) == self.pubnonces[0], "the baseline's nonce is not ours"
        self.raw_sign()()
        assert bytes(self.baseline.psig_bytes) == self.psigs[0], (
            "the baseline's partial signature is not ours"
        )
        assert self.baseline.self_check(), "the baseline's own check fails"
        assert self.raw_coordinator()(), "the baseline's signature does not verify"
        assert self.other_nonce()()[1] == self.pubnonces[0], "ecc's nonce is not ours"
        assert self.other_sign()() == self.psigs[0], "ecc's partial signature is not ours"
        assert self.other_coordinator()(), "ecc's signature does not verify"

    # ours

    def our_nonce(self) -> Callable[[], object]:
        self._clear_tweak_cache()
        return lambda: self._open(0)

    def our_sign(self, self_check: bool = False) -> Callable[[], object]:
        session = self._open(0)
        if self.way.is_leaf:
            self._clear_tweak_cache()
        return lambda: session.sign(
            self.key, self.pubnonces, tweaks=self.tweaks, msg=MSG, self_check=self_check
        )

    def our_coordinator(self) -> Callable[[], object]:
        self._clear_tweak_cache()

        def close() -> bytes:
            session = CoordinatorSession.open(self.key, tweaks=self.tweaks, msg=MSG, pubnonces=self.pubnonces)
            for index, psig in enumerate(self.psigs):
                session.add(index, psig)
            return session.aggregate()

        return close

    # the baseline

    def raw_nonce(self) -> Callable[[], object]:
        def nonce() -> None:
            if not self.way.is_leaf:
                self.baseline.tweak()
            self.baseline.nonce(self.rands[0], None if self.way.is_leaf else MSG)

        return nonce

    def raw_sign(self, self_check: bool = False) -> Callable[[], object]:
        self.raw_nonce()()

        def sign() -> None:
            if self.way.is_leaf:
                self.baseline.tweak()
            self.baseline.sign(self.pubnonces[1:], MSG)
            if self_check:
                self.baseline.self_check()

        return sign

    def raw_coordinator(self) -> Callable[[], object]:
        def close() -> bool:
            self.baseline.tweak()
            return self.baseline.close(self.pubnonces, self.psigs, MSG)

        return close

    # ecc.ecc.musig2

    def _other_context(self) -> Any:
        return other.SessionContext(
            other.nonce_agg_var(self.pubnonces), list(self.pubkeys), *self.tweak_lists, MSG
        )

    def other_nonce(self) -> Callable[[], Any]:
        secret = int.from_bytes(self.raws[0])

        def nonce() -> Any:
            if self.way.is_leaf:
                return other.nonce_gen_(self.rands[0], secret, self.pubkeys[0], None, None, None)
            key = other.key_agg_and_tweak_var(list(self.pubkeys), *self.tweak_lists).x_only_pub_key
            return other.nonce_gen_(self.rands[0], secret, self.pubkeys[0], key, MSG, None)

        return nonce

    def other_sign(self) -> Callable[[], object]:
        secnonce, _ = self.other_nonce()()
        return lambda: other.sign(secnonce, int.from_bytes(self.raws[0]), self._other_context())

    def other_coordinator(self) -> Callable[[], object]:
        def close() -> bool:
            context = self._other_context()
            signature = other.partial_sig_agg(self.psigs, context)
            key = other.key_agg_and_tweak_var(list(self.pubkeys), *self.tweak_lists).x_only_pub_key
            return bool(ssa.verify_(MSG, key, signature))

        return close


def rows(way: Way) -> Iterator[tuple[Cell, ...]]:
    """Yield the table rows for one signing configuration."""
    rivals = Rivals(way)
    rivals.check()
    turns = max(60, TURNS * 2 // way.u)
    nonce = interleaved(
        {"raw": rivals.raw_nonce, "ours": rivals.our_nonce, "other": rivals.other_nonce}, turns=turns
    )
    sign = interleaved(
        {
            "raw": rivals.raw_sign,
            "ours": rivals.our_sign,
            "raw checked": lambda: rivals.raw_sign(self_check=True),
            "ours checked": lambda: rivals.our_sign(self_check=True),
            "other": rivals.other_sign,
        },
        turns=turns,
    )
    close = interleaved(
        {"raw": rivals.raw_coordinator, "ours": rivals.our_coordinator, "other": rivals.other_coordinator},
        turns=turns,
    )
    both = {rival: nonce[rival] + sign[rival] for rival in ("raw", "ours", "other")}
    checked = {rival: nonce[rival] + sign[f"{rival} checked"] for rival in ("raw", "ours")}
    parts = (("nonce", nonce), ("round two", sign), ("signer, both", both), ("coordinator", close))
    for part, taken in parts:
        yield (way.name, part, taken["raw"], taken["ours"], taken["ours"] / taken["raw"], taken["other"])
    ratio = checked["ours"] / checked["raw"]
    yield (way.name, "signer, self-check", checked["raw"], checked["ours"], ratio, None)


# The baseline for the MuSig2 rows: the same signature with bare calls to libsecp256k1's musig module.
#
# Buffers are preallocated and the aggregate key is precomputed, as in a wallet. Each turn tweaks it for one
# address. `bench.cryptography.musig` checks that the results equal ours byte for byte.


class Baseline:
    """The first signer of an aggregate key, and the coordinator, as bare C calls."""

    def __init__(self, pubkeys: Sequence[bytes], secret: bytes, tweaks: Sequence[tuple[bytes, bool]]) -> None:
        self.context = lib.secp256k1_context_create(1)
        self.secret, self.tweaks, self.u = secret, tweaks, len(pubkeys)
        self.keys = [ffi.new("secp256k1_pubkey *") for _ in pubkeys]
        for key, data in zip(self.keys, pubkeys, strict=True):
            assert lib.secp256k1_ec_pubkey_parse(self.context, key, data, 33)
        self.cache = ffi.new("secp256k1_musig_keyagg_cache *")
        listed = ffi.new("secp256k1_pubkey *[]", self.keys)
        assert lib.secp256k1_musig_pubkey_agg(self.context, ffi.NULL, self.cache, listed, self.u)
        self.tweaked = ffi.new("secp256k1_musig_keyagg_cache *")
        self.key = ffi.new("secp256k1_pubkey *")
        self.xonly = ffi.new("secp256k1_xonly_pubkey *")
        self.rand = ffi.new("unsigned char[32]")
        self.secnonce = ffi.new("secp256k1_musig_secnonce *")
        self.own = ffi.new("secp256k1_musig_pubnonce *")
        self.own_bytes = ffi.new("unsigned char[66]")
        self.nonces = [ffi.new("secp256k1_musig_pubnonce *") for _ in pubkeys]
        self.nonce_list = ffi.new("secp256k1_musig_pubnonce *[]", self.nonces)
        self.total = ffi.new("secp256k1_musig_aggnonce *")
        self.session = ffi.new("secp256k1_musig_session *")
        self.keypair = ffi.new("secp256k1_keypair *")
        self.psig = ffi.new("secp256k1_musig_partial_sig *")
        self.psig_bytes = ffi.new("unsigned char[32]")
        self.psigs = [ffi.new("secp256k1_musig_partial_sig *") for _ in pubkeys]
        self.psig_list = ffi.new("secp256k1_musig_partial_sig *[]", self.psigs)
        self.signature = ffi.new("unsigned char[64]")
        self.tweak()

    def tweak(self) -> None:
        """Tweak a copy of the aggregate key for one address, with one addition per tweak."""
        ffi.memmove(self.tweaked, self.cache, ffi.sizeof("secp256k1_musig_keyagg_cache"))
        for number, is_xonly in self.tweaks:
            if is_xonly:
                lib.secp256k1_musig_pubkey_xonly_tweak_add(self.context, ffi.NULL, self.tweaked, number)
            else:
                lib.secp256k1_musig_pubkey_ec_tweak_add(self.context, ffi.NULL, self.tweaked, number)

    def nonce(self, rand: bytes, msg: bytes | None) -> None:
        """Generate a nonce, bound to the key and message if `msg` is given."""
        bound = ffi.NULL if msg is None else self.tweaked
        ffi.memmove(self.rand, rand, 32)
        lib.secp256k1_musig_nonce_gen(
            self.context,
            self.secnonce,
            self.own,
            self.rand,
            self.secret,
            self.keys[0],
            ffi.NULL if msg is None else msg,
            bound,
            ffi.NULL,
        )
        lib.secp256k1_musig_pubnonce_serialize(self.context, self.own_bytes, self.own)

    def sign(self, others: Sequence[bytes], msg: bytes) -> None:
        """Build the session from all public nonces and create this signer's partial signature."""
        ffi.memmove(self.nonces[0], self.own, ffi.sizeof("secp256k1_musig_pubnonce"))
        for index, data in enumerate(others, 1):
            lib.secp256k1_musig_pubnonce_parse(self.context, self.nonces[index], data)
        self.process(msg)
        lib.secp256k1_keypair_create(self.context, self.keypair, self.secret)
        lib.secp256k1_musig_partial_sign(
            self.context, self.psig, self.secnonce, self.keypair, self.tweaked, self.session
        )
        lib.secp256k1_musig_partial_sig_serialize(self.context, self.psig_bytes, self.psig)

    def process(self, msg: bytes) -> None:
        """Aggregate the parsed nonces and create the session."""
        lib.secp256k1_musig_nonce_agg(self.context, self.total, self.nonce_list, self.u)
        lib.secp256k1_musig_nonce_process(self.context, self.session, self.total, msg, self.tweaked)

    def self_check(self) -> bool:
        """Return True if the partial signature just created is valid."""
        status = lib.secp256k1_musig_partial_sig_verify(
            self.context, self.psig, self.own, self.keys[0], self.tweaked, self.session
        )
        return bool(status)

    def close(self, nonces: Sequence[bytes], psigs: Sequence[bytes], msg: bytes) -> bool:
        """Aggregate the partial signatures and return True if the result verifies."""
        for index, data in enumerate(nonces):
            lib.secp256k1_musig_pubnonce_parse(self.context, self.nonces[index], data)
        self.process(msg)
        for index, data in enumerate(psigs):
            lib.secp256k1_musig_partial_sig_parse(self.context, self.psigs[index], data)
        lib.secp256k1_musig_partial_sig_agg(
            self.context, self.signature, self.session, self.psig_list, self.u
        )
        lib.secp256k1_musig_pubkey_get(self.context, self.key, self.tweaked)
        lib.secp256k1_xonly_pubkey_from_pubkey(self.context, self.xonly, ffi.NULL, self.key)
        status = lib.secp256k1_schnorrsig_verify(self.context, self.signature, msg, 32, self.xonly)
        return bool(status)
