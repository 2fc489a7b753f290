"""Books of locks for the channel worlds. Dealing takes most of a world's time, so a run deals each book once."""

from functools import lru_cache
from hashlib import sha256

from worlds import shared

from lightning.book import MIN_BITS
from lightning.dealing import Book, deal

_read = lru_cache(64)(Book.read)


def dealt_book(network, key, dealer, serial=0):
    """Return the file of a dealer's book for a wallet's key, and the book. Each serial number gives another."""
    name = ("book", network, key, dealer.public, serial)
    entropy = sha256(repr(name).encode()).digest()
    data = shared.result(name, lambda: deal(network, key, MIN_BITS, dealer.public, dealer.sign, entropy))
    return data, _read(data, network, key)
