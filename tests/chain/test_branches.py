"""A merkle branch proves one transaction at one index, and nothing else."""

from __future__ import annotations

from itertools import count

import pytest
from btclib.hashes import hash256

from chain.blocks import raw_block
from chain.branches import MAX_BRANCH_HASHES, branches, proven_transaction
from chain.source import ChainTx


def transaction(outpoint, script_sig=b"", script=b"\x51"):
    """Return a transaction of 60 bytes and its two scripts."""
    spend = outpoint + bytes([len(script_sig)]) + script_sig + b"\xff" * 4
    return b"\x02\0\0\0\x01" + spend + b"\x01" + bytes(8) + bytes([len(script)]) + script + bytes(4)


def spend(number, script=b"\x51"):
    return transaction(b"\x07" * 32 + number.to_bytes(4, "little"), script=script)


COINBASE = transaction(bytes(32) + b"\xff" * 4, b"\x01\x01")


def root_of(hashes):
    if len(hashes) == 1:
        return hashes[0]
    padded = hashes + hashes[-1:] * (len(hashes) % 2)
    return root_of([hash256(padded[i] + padded[i + 1]) for i in range(0, len(padded), 2)])


def block_of(size):
    raws = [COINBASE, *map(spend, range(1, size))]
    txids = list(map(hash256, raws))
    return raws, branches(txids, range(size)), root_of(txids)


def prove_in(raws, index):
    txids = list(map(hash256, raws))
    return proven_transaction(raws[index], index, branches(txids, [index])[0], root_of(txids))


def refused(reason, *arguments):
    with pytest.raises(ValueError, match=reason):
        proven_transaction(*arguments)


@pytest.mark.parametrize("size", [1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 17])
def test_each_transaction_is_proven_at_its_index_and_at_no_other(size):
    raws, found, root = block_of(size)
    for index, (raw, branch) in enumerate(zip(raws, found, strict=True)):
        assert proven_transaction(raw, index, branch, root) == ChainTx.read(raw)
        for other in set(range(-size, 4 * size)) - {index}:
            refused(None, raw, other, branch, root)


@pytest.mark.parametrize("index", [-3, 5])
def test_an_index_beyond_the_branch_is_refused_although_its_low_bits_are_right(index):
    raws, found, root = block_of(4)
    refused("has no index", raws[1], index, found[1], root)


@pytest.mark.parametrize(("size", "index", "copy"), [(3, 2, 3), (6, 4, 6), (6, 5, 7), (9, 8, 12)])
def test_an_index_into_a_duplicated_last_node_is_refused(size, index, copy):
    raws, found, root = block_of(size)
    refused("beyond the last", raws[index], copy, found[index], root)


def test_any_changed_byte_or_length_is_refused():
    raws, found, root = block_of(7)
    raw, branch = raws[3], found[3]

    def altered(data):
        return [data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :] for at in range(len(data))]

    for other in [*altered(raw), *(raw[:size] for size in range(len(raw)))]:
        refused(None, other, 3, branch, root)
    for other in altered(b"".join(branch)):
        refused("merkle root", raw, 3, [other[:32], other[32:64], other[64:]], root)
    for other in (branch[:-1], (*branch, root)):
        refused("merkle root", raw, 3, other, root)


def test_two_inner_hashes_do_not_pass_as_a_transaction_of_64_bytes():
    forged = spend(1, script=b"\x51" * 4)
    txids = [hash256(COINBASE), hash256(spend(2)), forged[:32], forged[32:]]
    assert root_of([root_of(txids[:2]), hash256(forged)]) == root_of(txids)
    refused("cannot prove a transaction of 64 bytes", forged, 1, [root_of(txids[:2])], root_of(txids))


def test_a_mined_transaction_of_64_bytes_does_not_pass_as_two_hashes():
    forged = next(raw for raw in map(spend, count()) if hash256(raw)[4] == 1)
    mined = hash256(forged) + spend(1, script=b"\x51" * 4)[32:]
    root = root_of([hash256(COINBASE), ChainTx.read(mined).txid])
    refused("through a transaction of 64 bytes", forged, 2, [mined[32:], hash256(COINBASE)], root)


@pytest.mark.parametrize("size", [63, 65])
def test_the_neighbouring_sizes_are_proven(size):
    assert len(prove_in([COINBASE, spend(1, script=b"\x51" * (size - 60))], 1).raw) == size


@pytest.mark.parametrize(
    ("raws", "reason"),
    [
        ([COINBASE, transaction(bytes(32) + b"\xff" * 4, b"\x01\x02")], "index 0"),
        ([spend(1)], "index 0"),
        ([COINBASE, spend(1) + b"\0"], "1 trailing"),
        ([COINBASE, spend(1)[:20]], "truncated"),
        (
            [COINBASE, b"\x02\0\0\0\0\x01" + spend(1)[4:-4] + b"\x01\x01\x07" + bytes(4)],
            "without its witnesses",
        ),
        ([COINBASE, spend(1)[:-6] + b"\xfe\x40\x42\x0f\0" + bytes(1_000_004)], "the limit is"),
    ],
)
def test_what_no_block_can_hold_is_refused_under_its_own_root(raws, reason):
    with pytest.raises(ValueError, match=reason):
        prove_in(raws, len(raws) - 1)


def test_a_branch_may_be_as_long_as_the_fullest_block_needs_and_no_longer():
    [branch] = branches([hash256(COINBASE)] + [bytes(32)] * (1_000_000 // 60), [0])
    assert len(branch) == MAX_BRANCH_HASHES
    root = hash256(COINBASE)
    for sibling in branch:
        root = hash256(root + sibling)
    assert proven_transaction(COINBASE, 0, branch, root).minted
    refused("at most 15", COINBASE, 0, (*branch, root), hash256(root + root))


@pytest.mark.parametrize("size", [0, 31, 33])
def test_a_sibling_of_another_length_is_refused(size):
    refused("32 bytes", COINBASE, 0, [bytes(size)], hash256(hash256(COINBASE) + bytes(size)))


@pytest.mark.parametrize(("size", "index"), [(0, 0), (3, 3), (3, -1)])
def test_no_branch_is_made_for_a_transaction_that_is_not_there(size, index):
    with pytest.raises(ValueError, match="has none at index"):
        branches([bytes(32)] * size, [index])


def test_no_block_is_made_from_an_unknown_header():
    with pytest.raises(ValueError, match="80 bytes"):
        raw_block(b"", [ChainTx.read(COINBASE)])
