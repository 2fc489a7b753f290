"""Payees in a file of their own: the profile names them by a digest, and may hold very many.

A list travels apart from the profile's text. Who has not got it (another node, a person) reads the text all the same:
there one place that nobody can pay to stands for the whole list, so that a changed list is never taken for the same.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

from curve import tagged_hash

__all__ = ["MOST_PAYEES", "NO_PAYEES", "PayeeLists", "missing_list", "packed", "payees_digest", "unpacked"]

MOST_PAYEES = 100_000
"""How many payees the files of one profile may hold together."""

PayeeLists = tuple[tuple[bytes, bytes], ...]
"""Lists of payees, each with its digest (32 bytes) and packed."""

NO_PAYEES: PayeeLists = ()

_LONGEST = 255


def packed(scripts: Iterable[bytes]) -> bytes:
    """A list as it is kept and hashed: the scripts in order, each behind its length."""
    return b"".join([len(script).to_bytes(1, "big") + script for script in sorted(set(scripts))])


@lru_cache(maxsize=2)
def unpacked(data: bytes) -> frozenset[bytes]:
    """The scripts of a packed list; ValueError for anything that `packed` does not make."""
    found, at = [], 0
    while at < len(data):
        end = at + 1 + data[at]
        found.append(data[at + 1 : end])
        at = end
    scripts = frozenset(found)
    if len(found) > MOST_PAYEES or packed(scripts) != data:
        raise ValueError("that is no list of payees")
    return scripts


def payees_digest(data: bytes) -> bytes:
    """By what a profile names a packed list: it does not change with the order of the file, nor with its comments."""
    return tagged_hash("assent/policy/payees", data)


def missing_list(digest: bytes) -> bytes:
    """Stands among the scripts for a list that is not here. No profile can write a script of this length."""
    return b"payees" + digest + bytes(_LONGEST * 3)
