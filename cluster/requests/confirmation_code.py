"""The words by which people tell that two screens show the same request."""

from __future__ import annotations

from functools import lru_cache

from curve import tagged_hash


@lru_cache(maxsize=64)
def request_words(request_id: bytes) -> str:
    """Four words, 44 bits of its id. They guard against a mix-up; amount and payee are what an owner must read."""
    from mnemonic import Mnemonic

    return " ".join(
        Mnemonic("english").to_mnemonic(tagged_hash("assent/request/words", request_id)).split()[:4]
    )
