"""An Electrum server cannot prove a deposit below a mined transaction of 64 bytes."""

from itertools import count
from types import SimpleNamespace

import pytest
from btclib.hashes import hash256

from chain.electrum import Electrum
from chain.source import ChainFault


def spend(number, script=b"\x51"):
    coin = b"\x07" * 32 + number.to_bytes(4, "little") + b"\0" + b"\xff" * 4
    return b"\x02\0\0\0\x01" + coin + b"\x01" + bytes(8) + bytes([len(script)]) + script + bytes(4)


def server_with(raw, sibling):
    source, coinbase = Electrum.__new__(Electrum), bytes(range(32))
    proof = {"pos": 2, "merkle": [sibling[::-1].hex(), coinbase[::-1].hex()]}
    root = hash256(coinbase + hash256(hash256(raw) + sibling))
    vars(source).update(
        where="double",
        _header_store=SimpleNamespace(merkle_root_at=lambda height: root, height=1),
        _session=SimpleNamespace(results=lambda asked: [raw.hex(), proof]),
        _histories=SimpleNamespace(of=lambda scripts: [(1, hash256(raw))]),
        _reporter=SimpleNamespace(progress=lambda *_: None),
    )
    return source


def test_a_branch_through_a_transaction_of_64_bytes_proves_nothing():
    raw = next(raw for raw in map(spend, count()) if hash256(raw)[4] == 1)
    assert len(list(server_with(raw, b"\xee" * 32).blocks([b"\x51"], 1, 1))) == 1
    hostile = server_with(raw, spend(1, b"\x51" * 4)[32:])
    with pytest.raises(ChainFault):
        list(hostile.blocks([b"\x51"], 1, 1))
    with pytest.raises(ChainFault):
        hostile.merkle_proof(1, hash256(raw))
