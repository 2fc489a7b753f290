"""The words with which a user checks that two screens show the same request."""

from __future__ import annotations

from functools import lru_cache

from curve import tagged_hash


@lru_cache(maxsize=64)
def request_words(request_id: bytes) -> str:
    """Return four words (44 bits) derived from a request id.

    They guard against mix-ups only. The owner must still check the amount and payee.
    """
    from mnemonic import Mnemonic

    return " ".join(
        Mnemonic("english").to_mnemonic(tagged_hash("assent/request/words", request_id)).split()[:4]
    )
