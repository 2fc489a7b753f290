"""What one source shows a member without attestations: headers, and transactions with their Merkle branches.

A branch proves that a transaction is in a block. It does not prove that nothing is left out, nor that a coin is
unspent. So the view serves only to exit and to sign claims, for which the worst outcome is a fee.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import groupby
from typing import Protocol

from msgspec.structs import replace

from chain.branches import proven_transaction
from chain.source import ChainFault, ChainTx
from cluster.features.channels.protocol.members.chain import BranchesAnswer, BranchesQuery, ShownCoin
from cluster.features.channels.signer.chain.mined import take_block
from cluster.protocol.messages.blocks import MAX_HEADERS, HeadersAnswer, HeadersQuery
from lightning.group import Group
from lightning.keys import wallet_script
from lightning.sightings import Sight, Trace, WalletCoin, Watch
from lightning.values import MAX_HTLCS

MAX_KEPT_BYTES = 16 * 1024 * 1024
"""The most that the transactions of one source may take."""

SOON_MS, LATER_MS, ANSWER_MS = 500, 10_000, 30_000
"""The pause before the next query while the source has more, the pause otherwise, and the wait for an answer."""

_MAX_CLOSING_OUTPUTS = 4 + 2 * MAX_HTLCS
_MERKLE_ROOT = slice(36, 68)


class ShownHeaders(Protocol):
    """A chain of validated headers, as `chain.forks.Fork` keeps it. Hashes are in display order."""

    @property
    def height(self) -> int:
        """The height of the last header."""

    def header_at(self, height: int) -> bytes:
        """Return the header at `height`, or empty bytes."""

    def height_of(self, block_hash: bytes) -> int | None:
        """Return the height of a block of this chain, or None."""

    def locator(self, depth: int) -> list[bytes]:
        """Return a block locator that starts `depth` blocks below the tip."""

    def rebase(self) -> None:
        """Take note of changes in the member's own headers."""

    def extend(self, raw_headers: Sequence[bytes], now_s: int) -> None:
        """Validate and add headers, or raise ChainFault."""

    def outweighs(self, height: int) -> bool:
        """Return True if this chain has the member's own block at `height`, or more work than that block's chain."""

    def close(self) -> None:
        """Close the member's own headers."""


@dataclass(frozen=True, slots=True)
class _Proven:
    height: int
    index: int
    header: bytes
    tx: ChainTx


class ShownChain:
    """Asks one source for headers and then for branches, one query at a time, and checks the answers."""

    def __init__(self, group: Group, headers: ShownHeaders) -> None:
        self._group, self.headers = group, headers
        self._proven: dict[bytes, _Proven] = {}
        self._coins: dict[ShownCoin, WalletCoin] = {}
        self._has_headers = False
        self._due_ms = 0
        self.awaited = b""
        """The session id of the open query."""
        self.answers = 0
        """Counts the answers, so that a caller knows when to ask for `sight` again."""

    def query(self, now_ms: int, *, has_branches: bool) -> HeadersQuery | BranchesQuery | None:
        """Return the next query if one is due. The caller then sets `awaited`."""
        if now_ms < self._due_ms:
            return None
        wants_branches, self._has_headers, self._due_ms = self._has_headers, False, now_ms + ANSWER_MS
        if wants_branches and has_branches:
            return BranchesQuery(tuple(self._proven))
        self.headers.rebase()
        located = ((self.headers.height_of(known) or 0, known[::-1]) for known in self.headers.locator(0))
        return HeadersQuery(tuple(located))

    def take(self, answer: object, now_ms: int, now_s: int, *, has_branches: bool) -> None:
        """Take the answer to the open query. Whatever is invalid in it is dropped."""
        self.awaited, self.answers, has_more = b"", self.answers + 1, False
        if isinstance(answer, HeadersAnswer):
            with suppress(ChainFault):
                if answer.headers:
                    self.headers.extend(answer.headers, now_s)
                self._has_headers = len(answer.headers) < MAX_HEADERS
                has_more = has_branches or not self._has_headers
        elif isinstance(answer, BranchesAnswer):
            has_more = self._take_branches(answer)
        self._due_ms = now_ms + (SOON_MS if has_more else LATER_MS)

    def sight(
        self, tip: int, feerate: int, watches: Sequence[Watch], second_scripts: Mapping[bytes, bytes]
    ) -> Sight:
        """Return the view up to block `tip`. It has only the channels of which a transaction is proven."""
        proven = [it for it in self._proven.values() if it.height <= tip and self._is_in_chain(it)]
        proven.sort(key=lambda it: (it.height, it.index))
        traces = [Trace(watch) for watch in watches]
        for height, block in groupby(proven, key=lambda it: it.height):
            with suppress(ValueError):  # a block of a false chain may hold any transaction
                take_block(traces, height, (it.tx for it in block))
            traces = [_with_script(trace, second_scripts) for trace in traces if _is_possible(trace)]
        txids = {it.tx.txid for it in proven}
        coins = tuple(coin for coin in self._coins.values() if coin.txid in txids)
        return Sight(tip, feerate, {t.watch.channel: t for t in traces if t.funding or t.closing}, coins)

    def _is_in_chain(self, proven: _Proven) -> bool:
        return self.headers.header_at(proven.height) == proven.header

    def _take_branches(self, answer: BranchesAnswer) -> bool:
        """Keep what the source lists now. Return True if it has sent something new, and has more."""
        listed = set(answer.listed)
        kept = {txid: it for txid, it in self._proven.items() if txid in listed and self._is_in_chain(it)}
        before, free_bytes = len(kept), MAX_KEPT_BYTES - sum(len(it.tx.raw) for it in kept.values())
        for height, item in answer.transactions:
            header = self.headers.header_at(height)
            with suppress(ValueError):
                tx = proven_transaction(item.raw, item.index, item.branch, header[_MERKLE_ROOT])
                if tx.txid in listed and (free_bytes := free_bytes - len(tx.raw)) >= 0:
                    kept[tx.txid] = _Proven(height, item.index, header, tx)
        self._proven = kept
        checked = ((shown, self._coins.get(shown) or self._coin(shown)) for shown in answer.coins)
        self._coins = {shown: coin for shown, coin in checked if coin is not None}
        return before < len(kept) < len(listed)

    def _coin(self, shown: ShownCoin) -> WalletCoin | None:
        proven = self._proven.get(shown.txid)
        if proven is None or shown.vout >= len(proven.tx.pays):
            return None
        script, sats = proven.tx.pays[shown.vout]
        is_ours = script == wallet_script(self._group, shown.branch, shown.index)
        return WalletCoin(shown.txid, shown.vout, sats, shown.branch, shown.index) if is_ours else None


def _is_possible(trace: Trace) -> bool:
    return trace.closing is None or len(trace.closing.tx.outputs) <= _MAX_CLOSING_OUTPUTS


def _with_script(trace: Trace, second_scripts: Mapping[bytes, bytes]) -> Trace:
    if trace.closing is None or trace.second_script:
        return trace
    return replace(trace, second_script=second_scripts.get(trace.closing.tx.txid(), b""))
