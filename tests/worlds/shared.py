"""Results of pure work that all workers of a test run share. Outside a run, each is simply computed."""

import os
import pickle
from hashlib import sha256

folder = None
"""Where the results lie. A fixture of the session sets it."""


def _file(key):
    return folder / sha256(repr(key).encode()).hexdigest()


def load(key):
    """Return the stored result, or None."""
    return pickle.loads(_file(key).read_bytes()) if folder and _file(key).exists() else None


def store(key, result):
    if folder:
        own = _file(key).with_suffix(f".{os.urandom(8).hex()}")
        own.write_bytes(pickle.dumps(result))
        own.replace(_file(key))
    return result


def result(key, compute):
    return load(key) or store(key, compute())
