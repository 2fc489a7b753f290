# tier: ci
"""The block reader agrees with btclib on valid blocks, and refuses any other bytes under the same hash."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace

import pytest
from btclib.block import Block
from btclib.var_int import serialize as compact_size
from hypothesis import given, settings
from hypothesis import strategies as st

from chain import blocks
from chain.blocks import transactions
from chain.source import ChainTx

MAX_SATS = 21_000_000 * 100_000_000
NULL_OUTPOINT = bytes(32) + b"\xff" * 4
COMMITMENT = bytes.fromhex("6a24aa21a9ed")
RESERVED = bytes(range(32))


def hash256(data):
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


def merkle_root(hashes):
    if len(hashes) == 1:
        return hashes[0]
    padded = hashes + hashes[-1:] * (len(hashes) % 2)
    return merkle_root([hash256(padded[i] + padded[i + 1]) for i in range(0, len(padded), 2)])


@dataclass(frozen=True)
class Tx:
    """Serializes whatever it is given, valid or not."""

    inputs: tuple = ((b"\x07" * 36, b"", ()),)  # outpoint, script, witness
    outputs: tuple = ((1_000, b"\x51"),)
    version: bytes = b"\x02\0\0\0"
    lock_time: bytes = bytes(4)

    def raw(self, *, marker=None, size=compact_size):
        if marker is None:
            marker = b"\0\1" if any(witness for _, _, witness in self.inputs) else b""
        parts = [self.version, marker, size(len(self.inputs))]
        for outpoint, script, _ in self.inputs:
            parts += [outpoint, size(len(script)), script, b"\xfd\xff\xff\xff"]
        parts.append(size(len(self.outputs)))
        for sats, script in self.outputs:
            parts += [sats.to_bytes(8, "little", signed=True), size(len(script)), script]
        for _, _, witness in self.inputs if marker else ():
            parts += [size(len(witness)), *(size(len(item)) + item for item in witness)]
        return b"".join([*parts, self.lock_time])

    @property
    def txid(self):
        return hash256(self.raw(marker=b""))

    def with_witness(self, *items):
        """Replace the witness of the first input."""
        return replace(self, inputs=((*self.inputs[0][:2], items), *self.inputs[1:]))

    def stripped(self):
        return replace(self, inputs=tuple((outpoint, script, ()) for outpoint, script, _ in self.inputs))


COINBASE = Tx(inputs=((NULL_OUTPOINT, b"\x01\x01", ()),))


def spend(number, *witness):
    return Tx(inputs=((bytes([number]) * 36, b"", witness),))


def with_coinbase(*spends, commit=True, coinbase=COINBASE):
    if commit:
        root = merkle_root([bytes(32), *(hash256(tx.raw()) for tx in spends)])
        outputs = (*coinbase.outputs, (0, COMMITMENT + hash256(root + RESERVED)))
        coinbase = replace(coinbase, outputs=outputs).with_witness(RESERVED)
    return [coinbase, *spends]


def header_of(txs):
    root = merkle_root([tx.txid for tx in txs])
    return b"\0\0\0\x20" + b"\x09" * 32 + root + bytes.fromhex("00f15365ffff7f20") + bytes(4)


def serialize(mined, sent=None):
    """Put the header of the `mined` transactions before the `sent` ones, which may be bytes."""
    raws = [tx if isinstance(tx, bytes) else tx.raw() for tx in (mined if sent is None else sent)]
    return header_of(mined) + compact_size(len(raws)) + b"".join(raws)


def read(block):
    return transactions(block, hash256(block[:80])[::-1])


def read_by_library(block):
    parsed = Block.parse(block, check_validity=False)
    parsed.assert_valid_structure()
    return tuple(ChainTx.of(tx) for tx in parsed.transactions)


def refused(block, reason=None):
    with pytest.raises(ValueError, match=reason):
        read(block)


# Lengths on both sides of the longer compact sizes.
scripts = st.binary(max_size=40) | st.sampled_from([252, 253, 254, 600]).map(bytes)
items = scripts | st.sampled_from([0xFFFF, 0x10000]).map(bytes)
four_bytes = st.binary(min_size=4, max_size=4)


def spends(witnesses):
    outpoints = st.binary(min_size=36, max_size=36).filter(lambda outpoint: outpoint != NULL_OUTPOINT)
    inputs = st.lists(
        st.tuples(outpoints, scripts, witnesses), min_size=1, max_size=3, unique_by=lambda i: i[0]
    )
    outputs = st.lists(st.tuples(st.integers(0, MAX_SATS // 3), scripts), min_size=1, max_size=3)
    tx = st.builds(Tx, inputs.map(tuple), outputs.map(tuple), four_bytes, four_bytes)
    return st.lists(tx, max_size=6, unique_by=lambda tx: tx.txid)


segwit_blocks = spends(st.lists(items, max_size=3).map(tuple)).map(lambda txs: with_coinbase(*txs))
legacy_blocks = spends(st.just(())).map(lambda txs: with_coinbase(*txs, commit=False))
valid_blocks = segwit_blocks | legacy_blocks
examples = settings(max_examples=60, deadline=None, derandomize=True, database=None)

SEGWIT = with_coinbase(spend(1, b"signature", b"preimage"), spend(2), spend(3, b""), spend(4, b"x" * 253))


@examples
@given(valid_blocks)
def test_a_valid_block_is_read_as_the_library_reads_it(txs):
    block = serialize(txs)
    assert read(block) == read_by_library(block) == tuple(ChainTx.read(tx.raw()) for tx in txs)


@examples
@given(valid_blocks, st.data())
def test_no_edit_of_a_block_is_accepted_under_its_hash(txs, data):
    block = serialize(txs)
    at = data.draw(st.integers(0, len(block)))
    edited = block[:at] + data.draw(st.binary(max_size=4)) + block[at + data.draw(st.integers(0, 4)) :]
    if edited != block:
        with pytest.raises(ValueError):
            transactions(edited, hash256(block[:80])[::-1])


@pytest.mark.parametrize("tx", [spend(1), spend(1, b"a", b"")], ids=["legacy", "segwit"])
def test_a_transaction_is_parsed_exactly_when_the_library_parses_it(tx):
    """Every byte takes each value with a special meaning. Only the parser is under test, not the hashes."""

    def outcome(parse, raw):
        try:
            return parse(raw)
        except ValueError:
            return None

    def parse(raw):
        return blocks._parse_transactions(bytes(80) + b"\1" + raw)[0][0]

    raw, values = tx.raw(), (0, 1, 2, 0x80, 0xFD, 0xFE, 0xFF)
    edits = [raw[:at] + bytes([value]) + raw[at + 1 :] for at in range(len(raw)) for value in values]
    expected = [outcome(ChainTx.read, edit) for edit in edits]
    assert [outcome(parse, edit) for edit in edits] == expected
    assert 0 < expected.count(None) < len(edits)


def test_every_cut_and_every_changed_byte_is_refused():
    block = serialize(SEGWIT)
    block_hash = hash256(block[:80])[::-1]
    for at in range(len(block)):
        for edited in (block[:at], block[:at] + bytes([block[at] ^ 1]) + block[at + 1 :]):
            with pytest.raises(ValueError):
                transactions(edited, block_hash)


def test_another_block_is_refused():
    block = serialize(SEGWIT)
    with pytest.raises(ValueError, match="requested"):
        transactions(block, hash256(block[:80]))


def test_trailing_bytes_are_refused():
    refused(serialize(SEGWIT) + b"\0", "trailing")


@pytest.mark.parametrize(("count", "repeated"), [(3, 1), (5, 1), (6, 2), (12, 4)])
def test_repeated_transactions_with_the_same_merkle_root_are_refused(count, repeated):
    mined = with_coinbase(*(spend(i, b"w") for i in range(1, count)))
    sent = mined + mined[-repeated:]
    assert header_of(sent) == header_of(mined)
    refused(serialize(mined, sent), "duplicate")


@pytest.mark.parametrize("order", [(0, 2, 1, 3, 4), (0, 1, 2, 3), (0,)])
def test_reordered_or_omitted_transactions_are_refused(order):
    refused(serialize(SEGWIT, [SEGWIT[i] for i in order]), "merkle root")


@examples
@given(segwit_blocks)
def test_a_block_with_all_witnesses_removed_is_refused(txs):
    refused(serialize(txs, [tx.stripped() for tx in txs]), "removed")


@pytest.mark.parametrize(
    ("index", "witness"),
    [
        (1, ()),
        (1, (b"signature",)),
        (1, (b"signature", b"")),
        (2, (b"added",)),
        (0, (bytes(32),)),
        (0, (RESERVED, b"")),
        (0, (b"", RESERVED)),
        (0, (b"\x01", RESERVED)),  # ends with the same 34 bytes as the true witness
        (0, (b"\x01\x20" + RESERVED,)),
    ],
)
def test_an_altered_witness_is_refused(index, witness):
    sent = [tx.with_witness(*witness) if i == index else tx for i, tx in enumerate(SEGWIT)]
    refused(serialize(SEGWIT, sent), "witness")


@pytest.mark.parametrize("index", [0, 1])
def test_a_witness_in_a_block_without_a_commitment_is_refused(index):
    mined = with_coinbase(spend(1), commit=False)
    sent = [tx.with_witness(RESERVED) if i == index else tx for i, tx in enumerate(mined)]
    refused(serialize(mined, sent), "no witness commitment")


def test_the_last_witness_commitment_counts():
    decoy = (0, COMMITMENT + bytes(32))
    coinbase, tx = with_coinbase(spend(1, b"w"))
    too_short = (0, COMMITMENT + bytes(31))
    assert read(serialize([replace(coinbase, outputs=(decoy, *coinbase.outputs, too_short)), tx]))
    refused(serialize([replace(coinbase, outputs=(*coinbase.outputs, decoy)), tx]), "commitment")


@pytest.mark.parametrize(
    ("marker", "reason"), [(b"\0\1", "marker"), (b"\0\2", "inputs"), (b"\0\0", "inputs")]
)
def test_a_superfluous_or_unknown_witness_marker_is_refused(marker, reason):
    mined = with_coinbase(spend(1), commit=False)
    refused(serialize(mined, [mined[0], mined[1].raw(marker=marker)]), reason)


@pytest.mark.parametrize(("prefix", "width"), [(b"\xfd", 2), (b"\xfe", 4), (b"\xff", 8)])
@pytest.mark.parametrize("position", range(7))
def test_a_non_canonical_compact_size_is_refused_in_every_position(prefix, width, position):
    positions = iter(range(7))

    def size(value):
        return (
            prefix + value.to_bytes(width, "little") if next(positions) == position else compact_size(value)
        )

    mined = with_coinbase(spend(1, b"w"))
    refused(header_of(mined) + size(2) + mined[0].raw() + mined[1].raw(size=size), "non-canonical")


@pytest.mark.parametrize("position", range(7))
def test_a_huge_count_is_refused_before_any_item_is_read(position):
    positions = iter(range(7))

    def size(value):
        return compact_size(2**64 - 1 if next(positions) == position else value)

    mined = with_coinbase(spend(1, b"w"))
    refused(header_of(mined) + size(2) + mined[0].raw() + mined[1].raw(size=size), "count exceeds")


def test_an_inner_merkle_node_is_not_taken_for_a_transaction():
    """A peer sends the two hashes under the root, which a miner made to parse as one transaction."""
    inner_node = replace(spend(1), outputs=((1_000, b"\x51" * 4),))
    assert len(inner_node.raw()) == 64
    refused(serialize([inner_node]), "coinbase")


def test_the_halves_of_a_64_byte_transaction_are_not_taken_for_transactions():
    """A miner made the second half of a transaction the txid of a payment that was never mined."""
    fake = spend(9)
    mined = with_coinbase(spend(1), commit=False)
    sent = [mined[0], spend(8), fake]
    root = hash256(mined[0].txid + hash256(spend(8).txid + fake.txid))
    header = header_of(mined)[:36] + root + header_of(mined)[68:]
    refused(header + serialize(sent)[80:], "merkle root")


def test_a_mined_64_byte_transaction_is_accepted():
    """Consensus allows it, so refusing it would let any miner stop every wallet."""
    tx = replace(spend(1), outputs=((1_000, b"\x51" * 4),))
    assert len(read(serialize(with_coinbase(tx)))[1].raw) == 64


@pytest.mark.parametrize(
    ("tx", "reason"),
    [
        (Tx(outputs=((-1, b""),)), "amount"),
        (Tx(outputs=((-1, b""), (2, b""))), "amount"),
        (Tx(outputs=((MAX_SATS + 1, b""),)), "amount"),
        (Tx(outputs=((MAX_SATS, b""), (1, b""))), "amount"),
        (Tx(outputs=()), "no outputs"),
        (Tx(inputs=(), outputs=((1, b""), (1, b""))), "no inputs"),
        (Tx(inputs=Tx().inputs * 2), "twice"),
        (Tx(inputs=Tx().inputs + COINBASE.inputs), "coinbase"),
        (replace(COINBASE, lock_time=b"\1\0\0\0"), "one coinbase"),
    ],
)
def test_a_malformed_transaction_is_refused_even_if_it_was_mined(tx, reason):
    refused(serialize(with_coinbase(tx)), reason)


def test_the_largest_amount_is_accepted():
    assert read(serialize(with_coinbase(Tx(outputs=((MAX_SATS, b""),)))))[1].pays == ((b"", MAX_SATS),)


@pytest.mark.parametrize(("size", "valid"), [(1, False), (2, True), (100, True), (101, False), (253, False)])
def test_the_script_of_the_coinbase_has_2_to_100_bytes(size, valid):
    block = serialize([Tx(inputs=((NULL_OUTPOINT, bytes(size), ()),))])
    if valid:
        assert read(block) == read_by_library(block)
    else:
        refused(block, "coinbase")


def test_a_block_without_transactions_is_refused():
    refused(serialize(SEGWIT, []), "coinbase")


def test_the_weight_limit_is_exact():
    def block(witness_bytes):
        return serialize(with_coinbase(spend(1, bytes(witness_bytes))))

    room = 4_000_000 - Block.parse(block(100_000), check_validity=False).weight + 100_000
    assert read(block(room)) == read_by_library(block(room))
    refused(block(room + 1), "weight")
    refused(block(4_000_000), "bytes; the limit")
