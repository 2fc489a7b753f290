"""Detects and describes disagreements between a node's local records and their remote backup (state store)."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

from cluster.io.state_store.mark import Mark
from cluster.protocol.records.log import Head

__all__ = ["Code", "Empty", "Finding", "Seen", "StoreFault", "judge"]


class Code(Enum):
    """The stable, machine-readable codes of the problems that a state store can have."""

    STALE = "store-stale"
    AHEAD = "store-ahead"
    MIXED = "store-mixed"
    FORKED = "store-forked"
    SWAPPED = "store-swapped"
    EMPTY = "store-empty"
    DAMAGED = "store-damaged"
    NEWER = "newer-version"


_ADVICE = {
    Code.STALE: "the store was rolled back; run `assent store renew` to rewrite it from this disk",
    Code.AHEAD: "this disk is an older copy and must not sign; restore the newest with `assent recover --from-store`",
    Code.MIXED: "the store's objects are inconsistent; run `assent store renew` to rewrite the store from this disk",
    Code.FORKED: "another copy of this node wrote to the store; stop that copy for good, and find out which is correct",
    Code.SWAPPED: "the store is not this node's; check url, path and store_id",
    Code.EMPTY: "the data is gone; if this is the right store, run `assent store renew` to rewrite it from this disk",
    Code.DAMAGED: "the stored data is unusable; run `assent store renew` to rewrite the store from this disk",
    Code.NEWER: "nothing was changed",
}


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem with a state store: its code and a description of what was observed."""

    code: Code
    text: str

    @property
    def fatal(self) -> bool:
        """True if the backup shows that the local records are outdated or forked, so the node must stop signing."""
        return self.code in {Code.AHEAD, Code.FORKED, Code.NEWER}

    def line(self, where: str) -> str:
        """Return a one-line message with the code, the store's location, the problem and advice."""
        return f"{self.code.value}: state store {where}: {self.text}; {_ADVICE[self.code]}"


class StoreFault(Exception):
    """A state store's contents are invalid. `finding` describes the problem."""

    def __init__(self, code: Code, text: str) -> None:
        super().__init__(text)
        self.finding = Finding(code, text)


@dataclass(frozen=True, slots=True)
class Empty:
    """The result of reading a remote backup that contains nothing from this node."""


@dataclass(frozen=True, slots=True)
class Seen:
    """A summary of a non-empty remote backup, used to compare the backup with the node's local records.

    `head` is the backup's record count and last hash. `head_version` is the version of its table of contents.
    `through` reveals a fork in a backup that is longer than the local log: it is the backup's hash at the point
    where the local log ends. For any other backup it is just the local log's hash.
    """

    cluster_id: bytes
    head: Head
    head_version: int
    through: bytes


def judge(
    seen: Seen | Empty, start: Head, hash_at: Callable[[int], bytes], mark: Mark, cluster_id: bytes
) -> Finding | None:
    """Compare a remote backup (`seen`) with the local records. Return the problem found, or None.

    `start` is the local record count and hash from when the backup was read. `hash_at(n)` returns the local
    hash after n records. `mark` describes the last acknowledged upload, and so reveals a backup that was rolled
    back. `cluster_id` is the roster's cluster id, which the backup must match.
    """
    if isinstance(seen, Empty):
        return (
            Finding(Code.EMPTY, f"the store held {mark.head.height} records and is empty now")
            if mark.known
            else None
        )
    if seen.cluster_id != cluster_id:
        return Finding(Code.SWAPPED, "the store holds the records of another cluster")
    if max(seen.head.height, mark.head.height) > start.height:
        return _longer_than_local(seen, start, mark)
    if hash_at(seen.head.height) != seen.head.hash:
        return Finding(
            Code.FORKED, f"the store's first {seen.head.height} records differ from the local record log"
        )
    if (seen.head.height, seen.head_version) < (mark.head.height, mark.head_version):
        confirmed, stored = mark.head.height, seen.head.height
        return Finding(Code.STALE, f"the store had {confirmed} records and now has {stored}")
    return None


def _longer_than_local(seen: Seen, start: Head, mark: Mark) -> Finding:
    if seen.head.height > start.height and seen.through != start.hash:
        return Finding(
            Code.FORKED, f"the store's records diverge from the local record log before record {start.height}"
        )
    height = max(seen.head.height, mark.head.height)
    return Finding(Code.AHEAD, f"the store confirmed {height} records, but this disk has {start.height}")
