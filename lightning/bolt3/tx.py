"""Transactions as plain values: their encoding, a strict parser, and the signature hash of BIP 341."""

from __future__ import annotations

from hashlib import sha256

from msgspec import Struct, structs

from curve import tagged_hash
from taproot.framing import Cursor, compact_size, sized
from taproot.leaves import leaf_hash
from taproot.refusals import PsbtRefused
from taproot.spend import MAX_MONEY_SATS

DEFAULT, SINGLE_ANYONECANPAY = 0x00, 0x83
REPLACEABLE = 0xFFFFFFFD
MAX_TX_BYTES = 100_000
"""The default limit of `Tx.parse`. A transaction in a block may be larger."""

Outpoint = tuple[bytes, int]
"""A txid in internal byte order, and an output index."""

_WITNESS_MARK = b"\x00\x01"


class Output(Struct, frozen=True, order=True):
    """An amount and a script. Outputs sort as BIP 69 demands."""

    sats: int
    script: bytes

    def to_bytes(self) -> bytes:
        """Return the output as a transaction encodes it."""
        return self.sats.to_bytes(8, "little") + sized(self.script)


class Input(Struct, frozen=True):
    """An input. `txid` is in internal byte order."""

    txid: bytes
    vout: int
    sequence: int
    witness: tuple[bytes, ...] = ()
    script_sig: bytes = b""

    @property
    def outpoint(self) -> Outpoint:
        """The coin that it spends."""
        return self.txid, self.vout


class Tx(Struct, frozen=True):
    """A transaction. `spent` holds the output that each input spends, which only `digest` and `fee_sats` need."""

    inputs: tuple[Input, ...]
    outputs: tuple[Output, ...]
    locktime: int = 0
    spent: tuple[Output, ...] = ()
    version: int = 2

    @classmethod
    def parse(cls, data: bytes, *, most: int = MAX_TX_BYTES) -> Tx:
        """Parse at most `most` bytes. Raise ValueError unless they are the one encoding of a transaction."""
        if len(data) > most:
            raise ValueError(f"the transaction has {len(data)} bytes, and the limit is {most}")
        try:
            tx = _read_tx(Cursor(data, "transaction"), has_witness=data[4:6] == _WITNESS_MARK)
        except PsbtRefused:
            raise ValueError("the transaction is cut short, or has a number that is not minimal") from None
        if not tx.inputs or not tx.outputs:
            raise ValueError("the transaction lacks inputs or outputs")
        if len({spend.outpoint for spend in tx.inputs}) != len(tx.inputs):
            raise ValueError("the transaction spends a coin twice")
        if sum(output.sats for output in tx.outputs) > MAX_MONEY_SATS:
            raise ValueError("the transaction pays more than 21 million bitcoin")
        return tx

    def to_bytes(self, *, witness: bool = True) -> bytes:
        """Return the encoding, with the witnesses if there are any and `witness` is True."""
        has_witness = witness and any(spend.witness for spend in self.inputs)
        parts = [_u32(self.version), _WITNESS_MARK * has_witness, compact_size(len(self.inputs))]
        parts += [_outpoint(spend) + sized(spend.script_sig) + _u32(spend.sequence) for spend in self.inputs]
        parts += [compact_size(len(self.outputs)), *(output.to_bytes() for output in self.outputs)]
        for spend in self.inputs if has_witness else ():
            parts += [compact_size(len(spend.witness)), *map(sized, spend.witness)]
        return b"".join(parts) + _u32(self.locktime)

    def txid(self) -> bytes:
        """Return the txid in internal byte order. Explorers show it reversed."""
        return sha256(sha256(self.to_bytes(witness=False)).digest()).digest()

    def weight(self) -> int:
        """Return the weight (BIP 141) with the witnesses that it has now."""
        return 3 * len(self.to_bytes(witness=False)) + len(self.to_bytes())

    def fee_sats(self) -> int:
        """Return what the inputs have more than the outputs."""
        return sum(output.sats for output in self._spent()) - sum(output.sats for output in self.outputs)

    def is_coinbase(self) -> bool:
        """Return True for the first transaction of a block."""
        return self.inputs[0].txid == bytes(32)

    def find(self, script: bytes) -> int | None:
        """Return the index of the first output with this script, or None."""
        return next((vout for vout, output in enumerate(self.outputs) if output.script == script), None)

    def witnessed(self, *witnesses: tuple[bytes, ...]) -> Tx:
        """Return a copy with these witnesses, one for each input."""
        pairs = zip(self.inputs, witnesses, strict=True)
        inputs = tuple(structs.replace(spend, witness=witness) for spend, witness in pairs)
        return structs.replace(self, inputs=inputs)

    def digest(self, index: int = 0, leaf: bytes | None = None, sighash: int = DEFAULT) -> bytes:
        """Return what BIP 341 signs for one input, by the key path or by the script `leaf`."""
        spent, spend = self._spent(), self.inputs[index]
        spend_type = bytes([0 if leaf is None else 2])
        if sighash == DEFAULT:
            body = self._hashes_of_all() + spend_type + _u32(index)
        elif sighash == SINGLE_ANYONECANPAY:
            body = spend_type + _outpoint(spend) + spent[index].to_bytes() + _u32(spend.sequence)
            body += sha256(self.outputs[index].to_bytes()).digest()
        else:
            raise ValueError(f"channels do not use sighash type {sighash:#x}")
        extension = b"" if leaf is None else leaf_hash(leaf) + b"\x00\xff\xff\xff\xff"
        head = bytes([0, sighash]) + _u32(self.version) + _u32(self.locktime)
        return tagged_hash("TapSighash", head, body, extension)

    def _hashes_of_all(self) -> bytes:
        lists = (
            map(_outpoint, self.inputs),
            (output.sats.to_bytes(8, "little") for output in self.spent),
            (sized(output.script) for output in self.spent),
            (_u32(spend.sequence) for spend in self.inputs),
            (output.to_bytes() for output in self.outputs),
        )
        return b"".join(sha256(b"".join(items)).digest() for items in lists)

    def _spent(self) -> tuple[Output, ...]:
        if len(self.spent) != len(self.inputs):
            raise ValueError("the outputs that the transaction spends are not known")
        return self.spent


def wire_channel_id(txid: bytes, vout: int) -> bytes:
    """Return BOLT 2's `channel_id` for a funding coin, whose txid is in internal byte order."""
    return (int.from_bytes(txid) ^ vout).to_bytes(32)


def _u32(value: int) -> bytes:
    return value.to_bytes(4, "little")


def _outpoint(spend: Input) -> bytes:
    return spend.txid + _u32(spend.vout)


def _read_tx(cursor: Cursor, *, has_witness: bool) -> Tx:
    # Every item takes at least one byte, so a false count ends at the end of the data.
    version = cursor.number(4)
    cursor.take(len(_WITNESS_MARK) * has_witness)
    inputs = tuple(_read_input(cursor) for _ in range(cursor.compact_size()))
    outputs = tuple(Output(cursor.number(8), cursor.sized()) for _ in range(cursor.compact_size()))
    witnesses = [
        tuple(cursor.sized() for _ in range(cursor.compact_size())) if has_witness else () for _ in inputs
    ]
    if has_witness and not any(witnesses):
        raise ValueError("the transaction announces witnesses and has none")
    tx = Tx(inputs, outputs, cursor.number(4), version=version)
    if cursor.left:
        raise ValueError(f"{cursor.left} bytes follow the end of the transaction")
    return tx.witnessed(*witnesses) if has_witness else tx


def _read_input(cursor: Cursor) -> Input:
    txid, vout, script_sig = cursor.take(32), cursor.number(4), cursor.sized()
    return Input(txid, vout, cursor.number(4), script_sig=script_sig)
