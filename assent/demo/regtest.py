"""A private regtest chain in this process, validated by Bitcoin Core's own code (py-bitcoinkernel).

The demo and the tests use it. This module only builds and mines blocks, at two hashes each on average; the
kernel decides what is valid. It is never used on a real network.

Each new block must become the tip, because the kernel may store an invalid block and report it as processed. Each
run matures its own coins, and a missing kernel is an error, not a skipped test. The kernel is a pre-release, and
reports only the category of a rejection. Block times start in 2011 and advance ten minutes per block, so time-based
lock times are not final here.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path
from types import TracebackType
from typing import Any

from cluster.errors import ChainError, ConfigError
from cluster.io.presence import exists

COINBASE_MATURITY = 100
COIN_SATS = 100_000_000
_HALVING = 150
_BITS = 0x207FFFFF
_TARGET = 0x7FFFFF << (8 * (0x20 - 3))
_VERSION = 0x20000000
_GENESIS_TIME = 1296688602
_SPACING = 600
_WITNESS_RESERVED = bytes(32)
_FINAL = b"\xff\xff\xff\xff"


class RegtestChain:
    """A regtest chain stored in its own directory. Use it as a context manager, or call `close`.

    Raises:
        ConfigError: py-bitcoinkernel is not installed.
        ChainError: the kernel cannot open the directory.
    """

    def __init__(self, datadir: Path, begun_s: int = _GENESIS_TIME) -> None:
        """Open or create the chain. Block timestamps start at `begun_s` (Unix time) and are ten minutes apart."""
        self._kernel, self._begun_s, self._datadir = _load_kernel(), begun_s, datadir
        self._verdicts: list[str] = []
        datadir.mkdir(parents=True, exist_ok=True)
        try:
            callbacks = self._kernel.ValidationInterfaceCallbacks(block_checked=self._on_checked)
            self._manager: Any = self._kernel.load_chainman(
                datadir, self._kernel.ChainType.REGTEST, validation_callbacks=callbacks
            )
        except Exception as fault:
            raise ChainError(f"cannot open the regtest chain in {datadir}: {fault}") from fault

    @property
    def height(self) -> int:
        """The height of the tip. The genesis block has height 0."""
        return int(self._manager.get_active_chain().height)

    @property
    def tip(self) -> bytes:
        """The hash of the tip block (32 bytes, internal order)."""
        return bytes(self._tip_entry().block_hash)

    @property
    def tip_hex(self) -> str:
        """The hash of the tip block as explorers show it."""
        return self.tip[::-1].hex()

    def mine(self, transactions: Sequence[bytes] = (), *, script: bytes = b"\x51") -> bytes:
        """Mine one block with these raw transactions (with witnesses), and pay its reward to `script`.

        Returns:
            The block hash (32 bytes, internal order).

        Raises:
            ChainError: a transaction or the block violates consensus rules. The chain is unchanged.
        """
        height = self.height + 1
        txids = [self.txid(transaction) for transaction in transactions]
        coinbase = _coinbase(height, script, _witness_commitment(transactions))
        root = _merkle_root([_double_sha256(_without_witness(coinbase)), *txids])
        header = _mined_header(self.tip, root, self._time_s(height))
        block = header + _compact_size(1 + len(transactions)) + coinbase + b"".join(transactions)
        self._submit(block)
        block_hash = _double_sha256(header)
        if self.tip != block_hash:
            raise ChainError(
                f"block {height} violates consensus rules: {self._verdict()}", code="invalid-block"
            )
        return block_hash

    def _time_s(self, height: int) -> int:
        """Return the timestamp for a new block, normally ten minutes after its parent's.

        If that is in the future, the current time is used instead, since Bitcoin Core rejects blocks too far ahead.
        """
        planned_s, now_s = self._begun_s + height * _SPACING, int(time.time())
        if planned_s <= now_s:
            return planned_s
        return max(now_s, int.from_bytes(self.header(height - 1)[68:72], "little") + 1)

    def mine_empty(self, count: int, *, script: bytes = b"\x51") -> None:
        """Mine `count` empty blocks."""
        for _ in range(count):
            self.mine(script=script)

    def fund(self, script: bytes) -> tuple[bytes, int, int]:
        """Mine a block whose reward pays `script`, then enough blocks for the coinbase to mature.

        Returns:
            The coin: transaction id (32 bytes, internal order), output index, amount in satoshis.
        """
        height = self.height + 1
        coinbase = _coinbase(height, script, _witness_commitment(()))
        self.mine(script=script)
        self.mine_empty(COINBASE_MATURITY)
        return _double_sha256(_without_witness(coinbase)), 0, _subsidy(height)

    def txid(self, transaction: bytes) -> bytes:
        """Return a raw transaction's id (32 bytes, internal order). Raise ChainError if Core cannot parse it."""
        try:
            return bytes(self._kernel.Transaction(transaction).txid)
        except Exception as fault:
            raise ChainError(f"malformed transaction: {fault}", code="malformed-transaction") from fault

    def transactions(self, height: int) -> tuple[bytes, ...]:
        """Return the raw transactions of the block at `height`."""
        return tuple(bytes(transaction) for transaction in self._block(height).transactions)

    def header(self, height: int) -> bytes:
        """Return the 80-byte header of the block at `height`."""
        return bytes(self._block(height))[:80]

    def close(self) -> None:
        """Release the directory. Calling this twice is safe."""
        self._manager = None

    def __enter__(self) -> RegtestChain:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, fault: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _block(self, height: int) -> Any:
        if not exists(self._datadir):  # the kernel would create it again, empty
            raise ChainError("the test chain's directory was moved or deleted")
        entry = self._manager.get_active_chain().block_tree_entries[height]
        try:
            return self._manager.blocks[entry]
        except RuntimeError as fault:
            raise ChainError(f"cannot read block {height} of the test chain from disk") from fault

    def _tip_entry(self) -> Any:
        return self._manager.get_active_chain().block_tree_entries[self.height]

    def _submit(self, block: bytes) -> None:
        self._verdicts.clear()
        try:
            self._manager.process_block(self._kernel.Block(block))
        except Exception as fault:
            raise ChainError(
                f"the block violates consensus rules: {self._verdict()} ({fault})", code="invalid-block"
            ) from fault

    def _on_checked(self, _user_data: Any, _block: Any, state: Any) -> None:
        self._verdicts.append(f"{state.validation_mode.name} {state.block_validation_result.name}")

    def _verdict(self) -> str:
        return self._verdicts[-1] if self._verdicts else "no reason given"


def _load_kernel() -> Any:
    try:
        import pbk
    except ImportError as fault:
        raise ConfigError(
            "the private test chain needs Bitcoin Core's validation code; `make install` includes it (extra `demo`)",
            code="missing-extra",
        ) from fault
    return pbk


def _subsidy(height: int) -> int:
    return 50 * COIN_SATS >> (height // _HALVING)


def _double_sha256(data: bytes) -> bytes:
    return sha256(sha256(data).digest()).digest()


def _compact_size(number: int) -> bytes:
    if number < 0xFD:
        return bytes([number])
    return b"\xfd" + number.to_bytes(2, "little")


def _push_height(height: int) -> bytes:
    """Encode the height for the start of the coinbase script (BIP 34)."""
    if height <= 16:
        return bytes([0x50 + height])
    size = (height.bit_length() + 8) // 8
    return bytes([size]) + height.to_bytes(size, "little")


def _merkle_root(level: list[bytes]) -> bytes:
    while len(level) > 1:
        level = [*level, level[-1]] if len(level) % 2 else level
        level = [_double_sha256(level[i] + level[i + 1]) for i in range(0, len(level), 2)]
    return level[0]


def _witness_commitment(transactions: Sequence[bytes]) -> bytes:
    """Return the output script that commits to all witnesses (BIP 141). The coinbase's wtxid counts as zeros."""
    root = _merkle_root([bytes(32), *map(_double_sha256, transactions)])
    return bytes.fromhex("6a24aa21a9ed") + _double_sha256(root + _WITNESS_RESERVED)


def _coinbase(height: int, script: bytes, commitment: bytes) -> bytes:
    """Build a coinbase transaction that claims the subsidy but not the fees."""
    unlocking = _push_height(height) + b"\x00"
    outputs = b"".join(
        amount.to_bytes(8, "little") + _compact_size(len(locking)) + locking
        for amount, locking in ((_subsidy(height), script), (0, commitment))
    )
    body = bytes(32) + _FINAL + _compact_size(len(unlocking)) + unlocking + _FINAL + b"\x02" + outputs
    witness = b"\x01\x20" + _WITNESS_RESERVED
    return (2).to_bytes(4, "little") + b"\x00\x01\x01" + body + witness + bytes(4)


def _without_witness(coinbase: bytes) -> bytes:
    """Return the coinbase as serialised for its txid: without the segwit marker, the flag and the 34 witness bytes."""
    return coinbase[:4] + coinbase[6:-38] + coinbase[-4:]


def _mined_header(previous: bytes, root: bytes, timestamp: int) -> bytes:
    head = _VERSION.to_bytes(4, "little") + previous + root + timestamp.to_bytes(4, "little")
    head += _BITS.to_bytes(4, "little")
    nonce = 0
    while int.from_bytes(_double_sha256(head + nonce.to_bytes(4, "little")), "little") > _TARGET:
        nonce += 1
    return head + nonce.to_bytes(4, "little")
