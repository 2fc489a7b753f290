"""Argon2id for many processes: the first that asks computes it, and the others read its answer."""

import os
from hashlib import sha256
from pathlib import Path

from nacl.pwhash import argon2id


def once(folder, key, compute):
    file = Path(folder) / sha256(repr(key).encode()).hexdigest()
    if not file.exists():
        own = file.with_suffix(f".{os.getpid()}")
        own.write_bytes(compute())
        own.replace(file)
    return file.read_bytes()


def share(folder):
    kdf = argon2id.kdf

    def stretching(*given, **cost):
        try:
            return once(folder, (given, cost), lambda: kdf(*given, **cost))
        except OSError:  # a test has filled the disk
            return kdf(*given, **cost)

    argon2id.kdf = stretching
