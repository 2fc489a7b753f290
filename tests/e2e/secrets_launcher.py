"""Run `assent` as a member or a dealer that writes down its secrets, so that a test can search for them elsewhere.

    python secrets_launcher.py FILE ARGUMENT...

FILE gets a line for each share, each half of a secret nonce, and each lock: a kind, the secret, and the lock's label.
"""

from __future__ import annotations

import os
import sys

from assent.cli.commands import run
from cluster.signer.node.vault import Vault
from frost.nonces import SecNonce
from lightning import dealing


def install(file: str) -> None:
    descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    key_share, make_nonce, make_lock = Vault.key_share, SecNonce.__init__, dealing.make_lock

    def note(kind, secret, label=b""):
        os.write(descriptor, f"{kind},{secret.expose().hex()},{label.hex()}\n".encode())

    def noting_share(vault, wallet_id):
        share = key_share(vault, wallet_id)
        note("share", share.secshare)
        return share

    def noting_nonce(nonce, k1, k2):
        note("nonce", k1)
        note("nonce", k2)
        make_nonce(nonce, k1, k2)

    def noting_lock(secret, key, label, aux):
        note("lock", secret, label)
        return make_lock(secret, key, label, aux)

    Vault.key_share, SecNonce.__init__, dealing.make_lock = noting_share, noting_nonce, noting_lock


if __name__ == "__main__":
    install(sys.argv[1])
    sys.exit(run(sys.argv[2:]))
