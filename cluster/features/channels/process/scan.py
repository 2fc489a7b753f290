"""Scans a chain backend for the channels of one wallet, and remembers in a file how far it got."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from chain.source import ChainTx, Source
from cluster.errors import StateError
from cluster.features.channels.signer.chain.mined import take_block
from cluster.io.storage.files import read_private, write_private
from lightning.bolt3.tx import Tx
from lightning.publishing import is_signed_close
from lightning.sightings import Trace, Watch, before_birth, rewind, watched_scripts
from lightning.values import Value, decode, digest, encode

BATCH_BLOCKS = 1_000
"""The most blocks that one step scans, so that broadcasts and other channels do not wait for a long scan."""

_MARK_DEPTHS = (0, 1, 6, 24, 144, 2_016)
"""How far below the newest scanned block hashes are kept. A deeper reorganisation restarts the scan."""

_MAX_FILE_BYTES = 32 * 1024 * 1024


class _Progress(Value, frozen=True):
    """A channel's trace up to block `height`. `marks` are heights with the backend's digests, newest first."""

    trace: Trace
    height: int
    marks: tuple[tuple[int, bytes], ...] = ()


class _Saved(Value, frozen=True):
    scanner: str
    channels: tuple[_Progress, ...]
    closes: tuple[tuple[bytes, bytes], ...] = ()


class ChannelScan:
    """The traces of one wallet's channels. The file is a cache: without it, the scan starts again.

    `closes` gets the last signed close that a block had, by channel id. It outlasts reorganisations and restarts.
    """

    def __init__(self, file: Path, closes: dict[bytes, Tx] | None = None) -> None:
        self._file, self.closes = file, {} if closes is None else closes
        self._saved = _load(file)
        self._scanner = self._saved.scanner
        self._channels = {progress.trace.watch: progress for progress in self._saved.channels}
        self._unverified = dict(self._saved.closes)
        self._indexed: set[tuple[int, bytes]] = set()
        self._source: Source | None = None

    def step(
        self,
        source: Source,
        tip: int,
        watches: Sequence[Watch],
        second_scripts: Mapping[bytes, bytes] | None = None,
    ) -> bool:
        """Undo what the backend no longer has, and scan one batch of blocks. Return True if more remain.

        `second_scripts` has the script of the second level by the txid of a mined commitment.
        """
        self._keep_closes(watches)
        if source.scanner != self._scanner:  # the earlier server may have left something out
            self._scanner, self._channels = source.scanner, {}
        self._channels = {watch: _checked(source, tip, self._channels.get(watch), watch) for watch in watches}
        if source is not self._source:
            # An Electrum server reports late transactions only for scripts that this connection asked about.
            self._source, self._indexed = source, set()
            self._rewind_all(tip - 1)
        self._rescan_late(source, tip)
        self._channels = {w: _following(done, second_scripts or {}) for w, done in self._channels.items()}
        behind = [progress.height for progress in self._channels.values() if progress.height < tip]
        if behind:
            # The channels that are nearly up to date go first, so a new channel's scan does not delay their claims.
            self._scan(source, max(behind), min(max(behind) + BATCH_BLOCKS, tip))
            # Another thread shares the headers, and may have followed a reorganisation meanwhile.
            self._channels = {w: _checked(source, tip, progress, w) for w, progress in self._channels.items()}
        self._save()
        return any(progress.height < tip for progress in self._channels.values())

    def traces(self, tip: int) -> dict[bytes, Trace]:
        """Return, by channel id, the traces that are complete up to block `tip`."""
        return {watch.channel: done.trace for watch, done in self._channels.items() if done.height >= tip}

    def _keep_closes(self, watches: Sequence[Watch]) -> None:
        """Take the file's closes that are signed for the watched channels, and forget those of other channels."""
        for watch in watches if self._unverified else ():
            if (close := _verified(watch, self._unverified.get(watch.channel, b""))) is not None:
                self.closes.setdefault(watch.channel, close)
        self._unverified = {}
        for channel_id in self.closes.keys() - (watch.channel for watch in watches):
            del self.closes[channel_id]

    def _rewind_all(self, height: int) -> None:
        self._channels = {watch: _rewound(progress, height) for watch, progress in self._channels.items()}

    def _rescan_late(self, source: Source, tip: int) -> None:
        """Scan again from any transaction that the backend lists only after its block was scanned."""
        late = {entry for entry in source.indexed() if entry[0] <= tip} - self._indexed
        if late:
            self._indexed |= late
            self._rewind_all(min(height for height, _ in late) - 1)

    def _scan(self, source: Source, scanned: int, last: int) -> None:
        """Scan up to block `last` for all the channels that are scanned up to block `scanned`."""
        traces = [progress.trace for progress in self._channels.values() if progress.height == scanned]
        marks = tuple((last - depth, source.hash_at(last - depth)) for depth in _MARK_DEPTHS if depth <= last)
        first = max(scanned + 1, source.first)
        start: int | None = first
        while start is not None and start <= last:
            start = _scan_until_new_scripts(source, traces, start, last, self.closes)
        for trace in traces:
            has_gap = trace.has_gap
            if scanned + 1 < max(source.first, source.stored_from):
                # A pruned node shows only unspent coins. Unless it shows the funding coin, a close may be hidden.
                has_gap = trace.closing is None and (trace.funding is None or trace.funding.height < first)
            elif trace.closing is not None or (trace.funding is not None and trace.funding.height >= first):
                has_gap = False
            self._channels[trace.watch] = _Progress(replace(trace, has_gap=has_gap), last, marks)

    def _save(self) -> None:
        closes = tuple((channel_id, close.to_bytes()) for channel_id, close in self.closes.items())
        saved = _Saved(self._scanner, tuple(self._channels.values()), closes)
        if saved != self._saved:
            self._saved, payload = saved, encode(saved)
            with suppress(StateError):  # a full disk must not stop the watching
                write_private(self._file, digest("scan", payload) + payload)


def _load(file: Path) -> _Saved:
    with suppress(StateError, ValueError):
        data = read_private(file, max_bytes=_MAX_FILE_BYTES)
        if data[:32] == digest("scan", data[32:]):
            return decode(data[32:], _Saved)
    return _Saved("", ())


def _checked(source: Source, tip: int, progress: _Progress | None, watch: Watch) -> _Progress:
    """Return the progress up to the newest scanned block that the backend still has in its best chain."""
    for height, mark in progress.marks if progress else ():
        if progress and mark and height <= tip and source.hash_at(height) == mark:
            return _rewound(progress, height)
    return _Progress(Trace(watch), before_birth(watch))


def _following(progress: _Progress, second_scripts: Mapping[bytes, bytes]) -> _Progress:
    """Return the progress up to the commitment's block if the script of its second level is new."""
    trace, closing = progress.trace, progress.trace.closing
    script = second_scripts.get(closing.tx.txid()) if closing else None
    if closing is None or script is None or script == trace.second_script:
        return progress
    # A second level comes at least one block after its commitment. The later marks also vouch for that block.
    return _Progress(
        replace(rewind(trace, closing.height), second_script=script), closing.height, progress.marks
    )


def _rewound(progress: _Progress, height: int) -> _Progress:
    """Return the progress up to the newest mark at or below `height`, so that its own block stays checkable."""
    if progress.height <= height:
        return progress
    marks = tuple(mark for mark in progress.marks if mark[0] <= height)
    if not marks or marks[0][0] <= before_birth(progress.trace.watch):
        return _Progress(Trace(progress.trace.watch), before_birth(progress.trace.watch))
    return _Progress(rewind(progress.trace, marks[0][0]), marks[0][0], marks)


def _scan_until_new_scripts(
    source: Source, traces: list[Trace], first: int, last: int, closes: dict[bytes, Tx]
) -> int | None:
    """Advance `traces` in place. Return the height to go on from if a block brought new scripts, or None at the end."""
    scripts = _scripts(traces)
    for height, transactions in source.blocks(sorted(scripts), first, last):
        take_block(traces, height, transactions)
        closes.update(_signed_closes(traces, height, transactions))
        if _scripts(traces) != scripts:
            return height
    return None


def _signed_closes(
    traces: Iterable[Trace], height: int, transactions: Sequence[ChainTx]
) -> Iterator[tuple[bytes, Tx]]:
    """Yield the channel and the whole transaction of each close in this block, unless its witness is false."""
    for trace in traces:
        if trace.closing is not None and trace.closing.height == height:
            txid = trace.closing.tx.txid()
            for raw in (tx.raw for tx in transactions if tx.txid == txid):
                if (close := _verified(trace.watch, raw)) is not None:
                    yield trace.watch.channel, close


def _verified(watch: Watch, raw: bytes) -> Tx | None:
    with suppress(ValueError):
        if is_signed_close(watch.terms, close := Tx.parse(raw, most=len(raw))):
            return close
    return None


def _scripts(traces: Iterable[Trace]) -> set[bytes]:
    return {script for trace in traces for script in watched_scripts(trace)}
