"""An Argon2id cache shared by processes: the first one computes a key, and the others read it."""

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
