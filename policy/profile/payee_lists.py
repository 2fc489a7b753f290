"""Serialises large payee lists, which are kept in separate files and referenced from the profile by digest.

A list is sent separately from the profile's text. A node or approver that lacks the list can still parse the
profile: the list is replaced by an unpayable placeholder script derived from its digest, so two profiles with
different lists still compare as different.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

from curve import tagged_hash

__all__ = ["MOST_PAYEES", "NO_PAYEES", "PayeeLists", "missing_list", "packed", "payees_digest", "unpacked"]

USE_PAYEE_FILE = "move payees to a file of addresses, and list that as `file:payees.csv`"
"""The advice for a policy whose text has grown too large."""

MOST_PAYEES = 100_000
"""The maximum total number of payees in the files of one profile."""

PayeeLists = tuple[tuple[bytes, bytes], ...]
"""Payee lists as (32-byte digest, packed list) pairs."""

NO_PAYEES: PayeeLists = ()

_LONGEST = 255


def packed(scripts: Iterable[bytes]) -> bytes:
    """Serialise a payee list for storage and hashing: sorted scripts, each prefixed with its length."""
    return b"".join([len(script).to_bytes(1, "big") + script for script in sorted(set(scripts))])


@lru_cache(maxsize=2)
def unpacked(data: bytes) -> frozenset[bytes]:
    """Return the scripts of a packed list. Raise ValueError unless `data` is a canonical result of `packed`."""
    parsed, offset = [], 0
    while offset < len(data):
        end = offset + 1 + data[offset]
        parsed.append(data[offset + 1 : end])
        offset = end
    scripts = frozenset(parsed)
    if len(parsed) > MOST_PAYEES or packed(scripts) != data:
        raise ValueError("malformed payee list")
    return scripts


def payees_digest(data: bytes) -> bytes:
    """Return the digest of a packed list. It does not depend on the file's order or comments."""
    return tagged_hash("assent/policy/payees", data)


def missing_list(digest: bytes) -> bytes:
    """Return a placeholder script for a payee file that is unavailable. Its length keeps it from matching any payee."""
    return b"payees" + digest + bytes(_LONGEST * 3)
