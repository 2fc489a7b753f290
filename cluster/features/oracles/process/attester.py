"""Attests the blocks of a chain backend, and only while its own view of the chain is fresh."""

from __future__ import annotations

import os
from collections.abc import Generator, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from chain.blocks import merkle_levels
from chain.source import ChainFault, ChainTx, Source, Tip
from chain.spend_filters import spend_filter
from cluster.errors import ConfigError, StateError
from cluster.features.oracles.process.attest_store import AttestStore, opened_store
from cluster.io.transport.bucket import Bucket
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery, Attested
from cluster.protocol.oracles.attestations import Attestation, attest, hash256
from cluster.protocol.oracles.freshness import tip_fault
from curve import SecretScalar

SIGN_EVERY_S = 60
"""How often the tip is signed with a new time."""

CONFIRMED_MS = 2 * 60_000
"""How long an oracle signs after its backend last confirmed the tip."""

SIGNATURES_PER_SECOND, SIGNATURES_AT_ONCE = 3_000, 6_000
"""The limit on signatures of older blocks, for all askers together. Queries for the tip alone are not limited."""

QUERY_COST = 16
"""What a query costs besides its blocks, in signatures."""

_READING_BLOCKS = 2
"""How many new blocks may be unread while the previous tip is still attested."""

_BLOCKS_AT_ONCE = 8
"""The number of blocks in one commit, and between two chances to stop."""

_BACK_BLOCKS = 6
"""How much shorter a fork with more work may plausibly be, as for a node's own backend."""

_PREVIOUS_HASH, _MERKLE_ROOT = slice(4, 36), slice(36, 68)

_LATER = "name an unpruned backend, or set a later first block (docs/guides/run-a-node.md)"


def is_recent(confirmed: Now, now: Now) -> bool:
    """Return True if a backend's confirmation still counts. Time during which the machine was suspended is included."""
    return now.monotonic_ms + now.asleep_ms - confirmed.monotonic_ms - confirmed.asleep_ms <= CONFIRMED_MS


@dataclass(frozen=True, slots=True)
class _View:
    """A stored tip, with the timestamps of it and of the sixth newest block, and when the backend confirmed it."""

    first: int
    tip: Attestation
    tip_ms: int
    sixth_ms: int
    confirmed: Now


class Attester:
    """Stores each block's filter hash and signs it. One thread may call `follow` and `fail`, and another the rest.

    `fixed_first` is the first block if the owner has set one. `backends` has the tags of the chain backends.
    """

    def __init__(
        self,
        file: Path,
        network: str,
        secret: SecretScalar,
        fixed_first: int | None = None,
        backends: Sequence[bytes] = (),
    ) -> None:
        self._file, self._network, self._secret, self._fixed_first = file, network, secret, fixed_first
        self.key, self._backends = secret.point().xonly(), tuple(backends)[:8]
        self.heights = range(0)
        """The heights of the stored blocks, once `follow` has run. Those from another first block do not count."""
        self._view: _View | str = "the chain backend has not reported yet"
        """The view, or why there is none."""
        self._suspect = range(0)
        """Heights that `answer` could not read, and that `follow` therefore reads before it trusts the database."""
        self._signed_tip: tuple[Attestation, Attested] | None = None
        self._signatures = Bucket(SIGNATURES_PER_SECOND, SIGNATURES_AT_ONCE, 0.0)

    def follow(self, source: Source, now: Now, since_s: int | None = None) -> Generator[tuple[int, int]]:
        """Store the backend's new blocks, yielding the height reached and the tip's. The caller may stop at a yield.

        Unless the first block is fixed, it is early enough for coins made after the Unix time `since_s`. Whatever
        this raises, such as ChainFault or StateError, also makes the oracle silent.
        """
        try:
            yield from self._follow(source, now, since_s)
        except Exception as error:
            self.fail(str(error))
            raise

    def fail(self, reason: str) -> None:
        """Be silent until `follow` next succeeds."""
        self._view = reason

    def silence(self, now: Now) -> str:
        """Return why nothing is attested now, or ""."""
        view = self._fresh_view(now)
        return view if isinstance(view, str) else ""

    def answer(self, query: AttestationsQuery, now: Now) -> AttestationsAnswer | None:
        """Return the attestations that were asked for, or None if the oracle is silent, not named, or too busy."""
        view = self._fresh_view(now)
        if isinstance(view, str) or self.key not in query.keys:
            return None
        heights = range(max(query.first, view.first), min(query.first + query.count, view.tip.height + 1))
        blocks = self._blocks(view, heights, now) if heights else ()
        if blocks is None:
            return None
        return AttestationsAnswer(query.asker, self.key, view.first, self._tip(view), blocks, self._backends)

    def _follow(self, source: Source, now: Now, since_s: int | None) -> Generator[tuple[int, int]]:
        tip = source.follow()
        with opened_store(self._file) as store:
            store.blocks(self._suspect)
            stored = store.heights()
            self.heights = stored if self._fixed_first in (None, stored.start) else range(0)
            first = choose_first(store, source, self._fixed_first, since_s, now.wall_ms // 1000)
            shared = shared_height(store, source, tip, self._file)
            if first > tip.height:
                raise ChainFault(
                    f"the first block is {first}, but {source.where} is only at block {tip.height}; "
                    "wait for that block, or set an earlier one"
                )
            start = max(first, shared + 1) if first == stored.start else first
            if stored and (first != stored.start or start < stored.stop):
                self._view = _catching_up(start, tip.height)
                store.undo(start if first == stored.start else 0)
            elif tip.height - start >= _READING_BLOCKS:
                self._view = _catching_up(start, tip.height)
            self.heights = range(first, start)
            for height in add_blocks(store, source, range(start, tip.height + 1)):
                self.heights = range(first, height + 1)
                if height < tip.height:
                    self._view = _catching_up(height, tip.height)
                yield height, tip.height
            newest = store.block(tip.height)
        if newest is None or newest.block_hash != tip.hash[::-1]:
            raise ChainFault(f"{source.where}: block {tip.height} was replaced while it was read")
        sixth_ms = source.time_at(max(source.first, tip.height - 5)) * 1000
        self._view = _View(first, newest, tip.time_s * 1000, sixth_ms, now)

    def _fresh_view(self, now: Now) -> _View | str:
        view = self._view
        if isinstance(view, str):
            return view
        if not is_recent(view.confirmed, now):
            return f"the chain backend has not confirmed its tip for {CONFIRMED_MS // 60_000} minutes"
        fault = tip_fault(self._network, now.wall_ms, view.tip_ms, view.sixth_ms)
        return view if fault is None else fault.text

    def _tip(self, view: _View) -> Attested:
        """Sign the tip with the time at which the backend confirmed it, unless the last signature will do."""
        claim = replace(view.tip, time_s=view.confirmed.wall_ms // 1000)
        if self._signed_tip is not None:
            before, signed = self._signed_tip
            if replace(before, time_s=0) == view.tip and 0 <= claim.time_s - before.time_s < SIGN_EVERY_S:
                return signed
        self._signed_tip = claim, attest(self._secret, claim, os.urandom(32))
        return self._signed_tip[1]

    def _blocks(self, view: _View, heights: range, now: Now) -> tuple[Attested, ...] | None:
        if not self._signatures.take(len(heights) + QUERY_COST, now.monotonic_ms / 1000):
            return None
        try:
            with opened_store(self._file) as store:
                blocks = store.blocks(heights)
                is_current = len(blocks) == len(heights) and store.block(view.tip.height) == view.tip
        except StateError as error:
            self._suspect = heights
            self.fail(str(error))
            return None
        return tuple(attest(self._secret, block, os.urandom(32)) for block in blocks) if is_current else None


def _catching_up(height: int, tip: int) -> str:
    return f"catching up: at block {height} of {tip}"


# Brings an oracle's database to the best chain of its backend, by computing the spend filter of each block.


def choose_first(
    store: AttestStore, source: Source, fixed: int | None, since_s: int | None, now_s: int
) -> int:
    """Return the height of the oracle's first block.

    That is `fixed` if the owner has set it. Otherwise it is the stored one, or an earlier one if that is needed to
    cover the time `since_s` and the backend still has it. A new oracle covers at least `now_s`.
    """
    if fixed is not None:
        if fixed < source.first:
            raise ConfigError(
                f"the first block is {fixed}, but block headers begin at {source.first}; set that or a later one",
                code="oracle-first-block",
            )
        return fixed
    stored = store.heights()
    if stored and since_s is None:
        return stored.start
    needed = max(source.height_at(now_s if since_s is None else since_s), source.stored_from)
    return min(needed, stored.start) if stored else needed


def shared_height(store: AttestStore, source: Source, tip: Tip, file: Path) -> int:
    """Return the height of the newest stored block that is in the backend's chain, or -1 if there is none.

    Raise ChainFault if the backend's chain ends before the stored one, since its tip cannot be the network's.
    """
    stored = store.heights()
    shared = next(
        (
            height
            for height in reversed(range(stored.start, min(stored.stop, tip.height + 1)))
            if (block := store.block(height)) and block.block_hash == source.block_at(height)[::-1]
        ),
        -1,
    )
    if stored and tip.height < stored[-1] - (0 if shared == tip.height else _BACK_BLOCKS):
        raise ChainFault(
            f"{source.where} went back from block {stored[-1]} to {tip.height}; wait until it has caught up, "
            f"or if the chain is a new one, delete {file}"
        )
    return shared


def add_blocks(store: AttestStore, source: Source, heights: range) -> Iterator[int]:
    """Store the blocks at `heights`, which follow the stored ones. Yield the height reached after each commit."""
    previous = store.block(heights.start - 1)
    for at in range(0, len(heights), _BLOCKS_AT_ONCE):
        batch = heights[at : at + _BLOCKS_AT_ONCE]
        headers = {height: source.header_at(height) for height in batch}
        filter_hashes, blocks = _filter_hashes(store, source, headers), []
        for height, header in headers.items():
            if previous is not None and header[_PREVIOUS_HASH] != previous.block_hash:
                raise _changed(source, height)
            previous_header = bytes(32) if previous is None else previous.filter_header
            previous = Attestation(hash256(header), height, filter_hashes[height], previous_header, 0)
            blocks.append(previous)
        store.append(blocks)
        yield batch[-1]


def _filter_hashes(store: AttestStore, source: Source, headers: dict[int, bytes]) -> dict[int, bytes]:
    stored = {height: store.filter_hash(hash256(header)) for height, header in headers.items()}
    known = {height: filter_hash for height, filter_hash in stored.items() if filter_hash is not None}
    if not (missing := stored.keys() - known.keys()):
        return known
    blocks = source.whole_blocks(min(missing), max(missing))
    if blocks is None:
        raise ChainFault(f"{source.where} does not serve block {min(missing)} (is it pruned?); {_LATER}")
    return {height: _filter_hash(source, height, headers[height], txs) for height, txs in blocks} | known


def _filter_hash(source: Source, height: int, header: bytes, transactions: Sequence[ChainTx]) -> bytes:
    # Other threads and processes share the file of headers, so a reorg may have replaced the block at this height.
    if merkle_levels([tx.txid for tx in transactions])[-1][0] != header[_MERKLE_ROOT]:
        raise _changed(source, height)
    return hash256(spend_filter(hash256(header), (point for tx in transactions for point in tx.spends)))


def _changed(source: Source, height: int) -> ChainFault:
    return ChainFault(f"{source.where}: block {height} was replaced while it was read")
