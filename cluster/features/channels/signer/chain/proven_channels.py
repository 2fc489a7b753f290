"""The traces of a wallet's channels as attested blocks prove them, and which blocks must be read whole for that.

A filter proves that a coin is unspent. Any block that may change a trace is read whole, with its witnesses, so
whoever serves the blocks can hide neither a spend nor a preimage.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from chain.blocks import without_witness
from chain.source import ChainTx
from chain.spend_filters import matching
from cluster.features.channels.signer.chain.chain_work import ChainWork
from cluster.features.channels.signer.chain.mined import take_block
from cluster.features.oracles.signer.proven_coins import MAX_UNDONE
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Outpoint
from lightning.sightings import Trace, Watch, before_birth, rewind, watched_scripts
from lightning.values import Value, decode, digest, encode
from policy.profile.oracles import OracleRule
from taproot import OutPoint

HashAt = Callable[[int], bytes]
"""Returns the hash of the attested chain's block at a height, in internal byte order."""


class _Progress(Value, frozen=True):
    """A trace up to block `height`. `hashes` are of the blocks up to that one.

    `conflict` is the height of a transaction that spent an input of our funding transaction in its place.
    """

    trace: Trace
    height: int
    hashes: tuple[bytes, ...] = ()
    conflict: int | None = None


class _Saved(Value, frozen=True):
    channels: tuple[_Progress, ...]


class ProvenChannels:
    """Each channel has a height of its own, so one that is learned of late delays no other."""

    def __init__(self, wallet_id: bytes, rule: OracleRule, stored: bytes = b"") -> None:
        """Start from what `encode` returned, unless that is damaged or rests on other oracles."""
        self._owner = wallet_id, rule.need, sorted(rule.keys)
        self._channels: dict[Watch, _Progress] = {}
        self._inputs: Mapping[bytes, Sequence[Outpoint]] = {}
        if stored[:32] == self._checksum(stored[32:]):
            with suppress(ValueError):
                self._channels = {done.trace.watch: done for done in decode(stored[32:], _Saved).channels}

    def encode(self) -> bytes:
        """Serialize the progress with a checksum that also covers the wallet and the oracles that were believed."""
        body = encode(_Saved(tuple(self._channels.values())))
        return self._checksum(body) + body

    def follow(self, work: ChainWork, tip: int, hash_at: HashAt) -> None:
        """Take the channels to watch, and undo what the attested chain up to `tip` no longer has."""
        self._inputs = work.funding_inputs
        checked = {watch: _checked(self._channels.get(watch), watch, tip, hash_at) for watch in work.watches}
        self._channels = {watch: _with_script(done, work, hash_at) for watch, done in checked.items()}

    def next_height(self, tip: int) -> int | None:
        """Return the next block to read, for the channels that are nearest to `tip`, or None if all are there."""
        return max((done.height + 1 for done in self._channels.values() if done.height < tip), default=None)

    def awaits_funding(self, height: int) -> bool:
        """Return True if this block may have a funding transaction whose inputs are unknown. No filter shows that."""
        traces = (done.trace for done in self._before(height))
        return any(not (t.funding or t.closing or self._inputs.get(t.watch.channel)) for t in traces)

    def may_change(self, height: int, block_hash: bytes, spend_filter: bytes) -> bool:
        """Return True if a block must be read whole. Raise ValueError if no block can have this filter."""
        coins = [OutPoint(*coin) for done in self._before(height) for coin in self._watched(done)]
        return self.awaits_funding(height) or bool(matching(block_hash, spend_filter, coins))

    def add(self, height: int, block_hash: bytes, transactions: Sequence[ChainTx]) -> None:
        """Apply a block: all its transactions, or none if `may_change` is False.

        Raises:
            ValueError: It spends an output of a commitment without a witness. Nothing changes.
        """
        due = self._before(height)
        traces = [done.trace for done in due]
        take_block(traces, height, transactions)
        _check_witnesses(traces, transactions)
        for done, trace in zip(due, traces, strict=True):
            inputs = {OutPoint(*coin) for coin in self._inputs.get(trace.watch.channel, ())}
            rivals = (tx for tx in transactions if tx.txid != trace.watch.terms.txid)
            is_replaced = any(not inputs.isdisjoint(tx.spends) for tx in rivals)
            conflict = done.conflict or (height if is_replaced else None)
            hashes = (*done.hashes[-MAX_UNDONE:], block_hash)
            self._channels[trace.watch] = _Progress(trace, height, hashes, conflict)

    def traces(self, height: int, block_hash: bytes) -> dict[bytes, Trace]:
        """Return, by channel id, the traces that are complete up to exactly this block."""
        return {
            watch.channel: done.trace
            for watch, done in self._channels.items()
            if (done.height, done.hashes[-1:]) == (height, (block_hash,))
        }

    def conflicts(self) -> dict[bytes, int]:
        """Return, by channel id, the height at which our funding transaction was replaced."""
        return {watch.channel: done.conflict for watch, done in self._channels.items() if done.conflict}

    def _before(self, height: int) -> list[_Progress]:
        return [done for done in self._channels.values() if done.height == height - 1]

    def _watched(self, done: _Progress) -> Iterator[Outpoint]:
        trace, closing = done.trace, done.trace.closing
        if closing is None:
            yield trace.watch.terms.txid, trace.watch.terms.vout
            yield from () if trace.funding else self._inputs.get(trace.watch.channel, ())
            return
        txid, scripts = closing.tx.txid(), watched_scripts(trace)
        for vout, output in enumerate(closing.tx.outputs):
            if output.script in scripts and trace.taker(vout) is None:
                yield txid, vout
        yield from (second.outpoint for second in trace.seconds if second.taken is None)

    def _checksum(self, body: bytes) -> bytes:
        return digest("proven-channels", (*self._owner, body))


def _checked(done: _Progress | None, watch: Watch, tip: int, hash_at: HashAt) -> _Progress:
    """Return the progress up to the newest block that was read and is still in the chain."""
    for undone, block_hash in enumerate(reversed(done.hashes if done else ())):
        if done and (height := done.height - undone) <= tip and hash_at(height) == block_hash:
            return _rewound(done, height, done.hashes[: len(done.hashes) - undone]) if undone else done
    return _Progress(Trace(watch), max(0, min(before_birth(watch), tip - 1)))


def _rewound(done: _Progress, height: int, hashes: tuple[bytes, ...]) -> _Progress:
    conflict = done.conflict if done.conflict and done.conflict <= height else None
    return _Progress(rewind(done.trace, height), height, hashes, conflict)


def _with_script(done: _Progress, work: ChainWork, hash_at: HashAt) -> _Progress:
    """Note the script of the second level, and go back to the first spend that may have paid it."""
    closing = done.trace.closing
    script = work.second_scripts.get(closing.tx.txid()) if closing else None
    if closing is None or script is None or script == done.trace.second_script:
        return done
    # A second level comes at least one block after its commitment.
    later = [taken.height for taken in done.trace.taken if taken.height > closing.height]
    if later:
        done = _rewound(done, min(later) - 1, (hash_at(min(later) - 1),))
    return replace(done, trace=replace(done.trace, second_script=script))


def _check_witnesses(traces: Sequence[Trace], transactions: Sequence[ChainTx]) -> None:
    """Refuse a block without a witness commitment, which passes every other check with its witnesses removed."""
    commitments = {t.closing.tx.txid() for t in traces if t.closing and is_marked(t.closing.tx)}
    for tx in transactions if commitments else ():
        if any(spend.txid in commitments for spend in tx.spends) and without_witness(tx) == tx.raw:
            raise ValueError("it spends an output of a commitment, and has no witness for that")
