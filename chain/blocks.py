"""Parses a block from an untrusted peer, and verifies that its transactions match its header.

Scripts, fees and signature operation counts are not checked. We rely on the header's proof of work for those.
btclib's block parser is not used: it checks more, but is over ten times slower and accepts a block stripped of
its witnesses.

This parser would reject some blocks from before SegWit, so mainnet's checkpoint must stay above height 481,824.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from hashlib import sha256

from chain.source import ChainTx
from taproot import OutPoint
from taproot.framing import compact_size

_HEADER_BYTES = 80
_MERKLE_ROOT = slice(36, 68)
_MAX_BLOCK_WEIGHT = 4_000_000
_MAX_SATS = 21_000_000 * 100_000_000
_MIN_TRANSACTION_BYTES, _MIN_INPUT_BYTES, _MIN_OUTPUT_BYTES = 60, 41, 9
_NULL_OUTPOINT = OutPoint(bytes(32), 0xFFFFFFFF)
_COMMITMENT_PREFIX = bytes.fromhex("6a24aa21a9ed")
_LONG_SIZES = {0xFD: (2, 0xFD), 0xFE: (4, 1 << 16), 0xFF: (8, 1 << 32)}
"""The first byte of a compact size, with the number of bytes that follow it and the least value they may hold."""

# Each also reads the first byte of the script's length.
_read_input = struct.Struct("<32sIB").unpack_from
_read_output = struct.Struct("<QB").unpack_from


def transactions(block: bytes, block_hash: bytes) -> tuple[ChainTx, ...]:
    """Parse the raw `block` and return its transactions, including their witnesses.

    Raise ValueError if the block is malformed or does not match `block_hash` (in display byte order).
    """
    if _hash256(block[:_HEADER_BYTES])[::-1] != block_hash:
        raise ValueError("not the block that was requested")
    if len(block) > _MAX_BLOCK_WEIGHT:
        raise ValueError(f"the block has {len(block)} bytes; the limit is {_MAX_BLOCK_WEIGHT}")
    parsed, stripped_bytes = _parse_transactions(block)
    if (weight := 3 * stripped_bytes + len(block)) > _MAX_BLOCK_WEIGHT:
        raise ValueError(f"the block has a weight of {weight}; the limit is {_MAX_BLOCK_WEIGHT}")
    # This also stops a peer that passes inner nodes of the merkle tree off as 64-byte transactions, or the reverse:
    # the null outpoint of the coinbase would have to be part of a hash. A mined 64-byte transaction is valid.
    if not parsed or not parsed[0].minted or any(tx.minted for tx in parsed[1:]):
        raise ValueError("the block must have exactly one coinbase, as its first transaction")
    txids = [tx.txid for tx in parsed]
    # Repeating the last transactions can leave the merkle root unchanged (CVE-2012-2459).
    if len(set(txids)) != len(txids):
        raise ValueError("the block has a duplicate transaction")
    if _merkle_root(txids) != block[_MERKLE_ROOT]:
        raise ValueError("the transactions do not match the merkle root of the block")
    _check_witness_commitment(parsed)
    return tuple(parsed)


def raw_block(header: bytes, transactions: Sequence[ChainTx]) -> bytes:
    """Serialize a block from its 80-byte header and all its transactions."""
    if len(header) != _HEADER_BYTES:
        raise ValueError(f"a block header has {_HEADER_BYTES} bytes, not {len(header)}")
    return b"".join((header, compact_size(len(transactions)), *(tx.raw for tx in transactions)))


def stripped_transaction(raw: bytes) -> ChainTx:
    """Parse one transaction that is serialized without witnesses. Raise ValueError if it is anything else."""
    if len(raw) > _MAX_BLOCK_WEIGHT // 4:
        raise ValueError(f"the transaction has {len(raw)} bytes; the limit is {_MAX_BLOCK_WEIGHT // 4}")
    if raw[4:6] == b"\0\1":
        raise ValueError("the transaction must come without its witnesses")
    try:
        tx, size = _parse_transaction(raw, 0)
    except (IndexError, struct.error):
        raise ValueError("the transaction is truncated") from None
    if size != len(raw):
        raise ValueError(f"the transaction has {len(raw) - size} trailing bytes")
    return tx


def without_witness(tx: ChainTx) -> bytes:
    """Return the bytes of a block's transaction that its txid covers."""
    if not _has_witness(tx):
        return tx.raw
    _, outputs_at = _parse_inputs(tx.raw, 6)
    _, witnesses_at = _parse_outputs(tx.raw, outputs_at)
    return tx.raw[:4] + tx.raw[6:witnesses_at] + tx.raw[-4:]


def _parse_transactions(block: bytes) -> tuple[list[ChainTx], int]:
    """Return the block's transactions, and the block's size without witnesses."""
    try:
        count, at = _read_count(block, _HEADER_BYTES, _MIN_TRANSACTION_BYTES)
        parsed, stripped_bytes = [], at
        for _ in range(count):
            tx, size = _parse_transaction(block, at)
            parsed.append(tx)
            stripped_bytes += size
            at += len(tx.raw)
    except (IndexError, struct.error):
        raise ValueError("the block is truncated") from None
    if at != len(block):
        raise ValueError(f"the block has {len(block) - at} trailing bytes")
    return parsed, stripped_bytes


def _parse_transaction(block: bytes, start: int) -> tuple[ChainTx, int]:
    """Parse the transaction at byte offset `start`, and return it with its size excluding witnesses.

    Raise ValueError if it fails the basic checks of Bitcoin Core's `CheckTransaction`.
    """
    has_witness = block[start + 4] == 0 and block[start + 5] == 1
    inputs_at = start + (6 if has_witness else 4)
    spends, outputs_at = _parse_inputs(block, inputs_at)
    pays, witnesses_at = _parse_outputs(block, outputs_at)
    end = 4 + (_skip_witnesses(block, witnesses_at, len(spends)) if has_witness else witnesses_at)
    if end > len(block):
        raise ValueError("the block is truncated")
    raw = block[start:end]
    stripped = raw[:4] + block[inputs_at:witnesses_at] + raw[-4:] if has_witness else raw
    is_coinbase = _NULL_OUTPOINT in spends
    if is_coinbase and (len(spends) > 1 or not 2 <= block[inputs_at + 37] <= 100):
        raise ValueError("a coinbase must have one input, with a script of 2 to 100 bytes")
    vsize = (3 * len(stripped) + len(raw) + 3) // 4
    return ChainTx(_hash256(stripped), raw, spends, pays, vsize, is_coinbase), len(stripped)


def _parse_inputs(block: bytes, at: int) -> tuple[tuple[OutPoint, ...], int]:
    count, at = _read_count(block, at, _MIN_INPUT_BYTES)
    if not count:
        raise ValueError("a transaction has no inputs")
    spends = []
    for _ in range(count):
        txid, vout, size = _read_input(block, at)
        at += 37
        if size >= 0xFD:
            size, at = _read_count(block, at - 1)
        at += size + 4
        spends.append(OutPoint(txid, vout))
    if count > 1 and len(set(spends)) != count:
        raise ValueError("a transaction spends the same output twice")
    return tuple(spends), at


def _parse_outputs(block: bytes, at: int) -> tuple[tuple[tuple[bytes, int], ...], int]:
    count, at = _read_count(block, at, _MIN_OUTPUT_BYTES)
    if not count:
        raise ValueError("a transaction has no outputs")
    pays, total_sats = [], 0
    for _ in range(count):
        sats, size = _read_output(block, at)  # unsigned, so a negative amount is too large
        at += 9
        if size >= 0xFD:
            size, at = _read_count(block, at - 1)
        pays.append((block[at : at + size], sats))
        total_sats += sats
        at += size
    if total_sats > _MAX_SATS:
        raise ValueError("a transaction has an amount out of range")
    return tuple(pays), at


def _skip_witnesses(block: bytes, start: int, inputs: int) -> int:
    at = start
    for _ in range(inputs):
        items, at = _read_count(block, at)
        for _ in range(items):
            size = block[at]
            at += 1
            if size >= 0xFD:
                size, at = _read_count(block, at - 1)
            at += size
    if at == start + inputs:
        raise ValueError("a transaction has a witness marker but no witness")
    return at


def _read_count(block: bytes, at: int, item_bytes: int = 1) -> tuple[int, int]:
    """Read the CompactSize item count at offset `at`, and return (count, next offset).

    `item_bytes` is the minimum size of one item. It is used to reject a count that cannot fit in the block.
    """
    count = block[at]
    if count < 0xFD:
        return count, at + 1
    width, least = _LONG_SIZES[count]
    end = at + 1 + width
    count = int.from_bytes(block[at + 1 : end], "little")
    if end + count * item_bytes > len(block):
        raise ValueError("the block is truncated: a count exceeds the bytes that follow it")
    if count < least:
        raise ValueError("the block has a non-canonical compact size")
    return count, end


def _check_witness_commitment(parsed: Sequence[ChainTx]) -> None:
    """Raise ValueError unless the witnesses match the coinbase's witness commitment (BIP 141).

    The merkle root covers the commitment, so a peer cannot remove it along with the witnesses.
    """
    coinbase = parsed[0]
    commitments = [
        script[6:38]
        for script, _ in coinbase.pays
        if len(script) >= 38 and script.startswith(_COMMITMENT_PREFIX)
    ]
    if not commitments:
        if any(_has_witness(tx) for tx in parsed):
            raise ValueError("the block has witnesses but no witness commitment")
        return
    wtxids = [bytes(32), *(_hash256(tx.raw) if _has_witness(tx) else tx.txid for tx in parsed[1:])]
    if _hash256(_merkle_root(wtxids) + _witness_reserved_value(coinbase)) != commitments[-1]:
        raise ValueError("the witnesses do not match the witness commitment of the block")


def _witness_reserved_value(coinbase: ChainTx) -> bytes:
    if not _has_witness(coinbase):
        raise ValueError("the block has a witness commitment, but its witnesses were removed")
    _, outputs_at = _parse_inputs(coinbase.raw, 6)
    _, witness_at = _parse_outputs(coinbase.raw, outputs_at)
    witness = coinbase.raw[witness_at:-4]
    if witness[:2] != b"\x01\x20":
        raise ValueError("the witness of the coinbase must be one item of 32 bytes")
    return witness[2:]


def _has_witness(tx: ChainTx) -> bool:
    return tx.raw[4] == 0


def merkle_levels(hashes: Sequence[bytes]) -> list[Sequence[bytes]]:
    """Return the levels of the merkle tree over `hashes`, from the leaves to the root."""
    levels = [hashes]
    while len(hashes) > 1:
        pairs = zip(hashes[::2], [*hashes[1::2], hashes[-1]], strict=False)
        hashes = [_hash256(left + right) for left, right in pairs]
        levels.append(hashes)
    return levels


def _merkle_root(hashes: Sequence[bytes]) -> bytes:
    return merkle_levels(hashes)[-1][0]


def _hash256(data: bytes) -> bytes:
    return sha256(sha256(data).digest()).digest()
