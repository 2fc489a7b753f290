"""An external cosigner that runs as its own process, exchanges PSBT files and uses btclib for cryptography.

It stays alive between committing and signing, because its secret nonces are never written to a file. It reads
one command per line on stdin and replies on stdout: `commit IN OUT`, `sign IN OUT`, or `join IN OUT`, which
signs and aggregates all partial signatures as Bitcoin Core does.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from btclib.hashes import hash160
from btclib_wallet.bip32 import BIP328_CHAIN_CODE, pub_key_derivation_tweaks
from btclib_wallet.psbt.musig2 import nonce_gen, partial_sign, partial_sigs_agg
from btclib_wallet.psbt.psbt import Psbt, taproot_sig_hash
from ecc.ecc import musig2

from curve import SecretScalar, tagged_hash
from taproot import ExtendedKey, Network

SECRET = tagged_hash("test/e2e/cosigner")


def public_key() -> bytes:
    """Return the cosigner's public key."""
    return SecretScalar.from_bytes(SECRET).point().to_bytes()


def expression() -> str:
    """Return the cosigner's extended public key."""
    chain_code = tagged_hash("test/e2e/cosigner/chain-code")
    return ExtendedKey(public_key(), chain_code).expression(Network.REGTEST)


@dataclass
class Session:
    """A key path session for one input and one aggregate key that includes the cosigner."""

    psbt: Psbt
    place: int
    aggregate: bytes

    def commit(self) -> bytearray:
        """Add the public nonce to the PSBT and return the secret nonce."""
        return nonce_gen(self.psbt, self.place, SECRET, self.aggregate)

    def sign(self, secnonce: bytearray) -> None:
        """Add the partial signature to the PSBT."""
        partial_sign(self.psbt, self.place, secnonce, SECRET, self.aggregate)

    def join(self) -> None:
        """Aggregate the partial signatures."""
        partial_sigs_agg(self.psbt, self.place, self.aggregate)


@dataclass
class LeafSession(Session):
    """A session in a leaf whose key is derived from the aggregate, which btclib's PSBT roles do not support."""

    leaf_hash: bytes
    path: list[int]

    def __post_init__(self) -> None:
        self.one = self.psbt.inputs[self.place]
        self.participants = self.one.musig2_participant_pub_keys[self.aggregate]
        self.tweaks = pub_key_derivation_tweaks(self.aggregate, BIP328_CHAIN_CODE, self.path)
        context = musig2.key_agg_and_tweak_var(self.participants, *self.told)
        self.xonly = context.x_only_pub_key
        self.filed = bytes([2 + context.Q[1] % 2]) + self.xonly + self.leaf_hash
        self.msg = taproot_sig_hash(self.psbt, self.place, leaf_hash=self.leaf_hash)

    @property
    def told(self) -> tuple[list[bytes], list[bool]]:
        """Return the session parameters; all tweaks are plain."""
        return self.tweaks, [False] * len(self.tweaks)

    def commit(self) -> bytearray:
        """Add the public nonce to the PSBT and return the secret nonce."""
        number = int.from_bytes(SECRET)
        secret, public = musig2.nonce_gen_(os.urandom(32), number, public_key(), self.xonly, self.msg, None)
        self.one.musig2_pub_nonces[public_key() + self.filed] = public
        return secret

    def sign(self, secnonce: bytearray) -> None:
        """Add the partial signature to the PSBT."""
        nonces = [self.one.musig2_pub_nonces[key + self.filed] for key in self.participants]
        context = musig2.SessionContext(musig2.nonce_agg_var(nonces), self.participants, *self.told, self.msg)
        self.one.musig2_partial_sigs[public_key() + self.filed] = musig2.sign(
            secnonce, int.from_bytes(SECRET), context
        )

    def join(self) -> None:
        """Do nothing: the holder of the other partial signatures aggregates them."""


def sessions(psbt: Psbt) -> Iterator[Session]:
    """Find the sessions in which the cosigner must sign."""
    for place, one in enumerate(psbt.inputs):
        for aggregate, participants in one.musig2_participant_pub_keys.items():
            if public_key() not in participants:
                continue
            leaves: list[Session] = [
                LeafSession(psbt, place, aggregate, leaf_hash, list(origin.der_path))
                for leaf_hashes, origin in one.taproot_hd_key_paths.values()
                for leaf_hash in leaf_hashes
                if origin.master_fingerprint == hash160(aggregate)[:4]
            ]
            yield from leaves or [Session(psbt, place, aggregate)]


def main() -> None:
    """Run commands until stdin is closed."""
    nonces: dict[tuple[int, bytes], bytearray] = {}
    for line in sys.stdin:
        act, source, target = line.split()
        psbt = Psbt.parse(Path(source).read_bytes())
        for session in list(sessions(psbt)):
            if act == "commit":
                nonces[session.place, session.aggregate] = session.commit()
            else:
                session.sign(nonces.pop((session.place, session.aggregate)))
            if act == "join":
                session.join()
        Path(target).write_bytes(psbt.serialize())
        print("done", flush=True)


if __name__ == "__main__":
    main()
