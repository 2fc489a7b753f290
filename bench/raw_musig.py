"""The baseline for the MuSig2 rows: the same signature with bare calls to libsecp256k1's musig module.

Buffers are preallocated and the aggregate key is precomputed, as in a wallet. Each turn tweaks it for one
address. `bench.musig` checks that the results equal ours byte for byte.
"""

from __future__ import annotations

from collections.abc import Sequence

from curve.context import ffi, lib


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
