# tier: all
"""The crate txoo makes the same filters and filter headers as we do, and accepts our attestations."""

from __future__ import annotations

import lzma
import random
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from worlds.btcd import FAUCET, MINER, Btcd
from worlds.btcd import program as btcd_program
from worlds.outside import outside_data

from bench.blocks import ANYONE, Blocks, transaction
from chain.blocks import transactions
from chain.spend_filters import spend_filter
from cluster.features.oracles.process.attester import Attester
from cluster.io.walletdb.backend_config import NodeBackend
from cluster.io.walletdb.backends import connect_backends
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.oracles import AttestationsQuery
from cluster.protocol.oracles.attestations import Attestation, attest, hash256
from curve import SecretScalar

BUILD = Path(__file__).parents[1] / "peers" / "txoo" / "build"
NOW_S = 1_798_000_000


@pytest.fixture(scope="module")
def txoo():
    """Return a function that sends requests to one process of `tests/peers/txoo`, and returns its answers."""
    program = subprocess.run([BUILD, "--path"], capture_output=True, text=True, check=True).stdout.strip()
    if not Path(program).exists():
        pytest.skip("needs txoo: install cargo, and run make peers")

    def ask(requests):
        lines = "".join(f"{word} {' '.join(part.hex() for part in parts)}\n" for word, *parts in requests)
        answers = subprocess.run([program], input=lines, stdout=subprocess.PIPE, text=True, check=True)
        return answers.stdout.splitlines()

    return ask


def blocks_with(input_counts):
    """Return a chain of blocks with these numbers of inputs, the coinbase's included."""
    draw, chain = random.Random(33), Blocks(NOW_S - 100_000)
    for count in input_counts:
        spent = [(draw.randbytes(32), draw.getrandbits(draw.choice([1, 8, 32]))) for _ in range(count - 1)]
        step = draw.randint(1 + count // 500, 20 + count // 500)
        chain.mine(
            [transaction(spent[at : at + step], [(ANYONE, 1)], b"") for at in range(0, count - 1, step)]
        )
    return chain.raw


def filter_of(block):
    block_hash = hash256(block[:80])
    spent = (outpoint for tx in transactions(block, block_hash[::-1]) for outpoint in tx.spends)
    return spend_filter(block_hash, spent)


def assert_same_filters(txoo, blocks, header):
    _, *answers = txoo([("start", header), *(("block", block) for block in blocks)])
    for height, (block, answer) in enumerate(zip(blocks, answers, strict=True)):
        data = filter_of(block)
        header = Attestation(hash256(block[:80]), height, hash256(data), header, 0).filter_header
        assert answer.split() == [data.hex(), header.hex()]


def test_a_chain_of_1000_blocks_has_the_same_filters_and_filter_headers(txoo):
    draw = random.Random(1)
    counts = [1, 1, 2, 251, 252, 253, 254, 255, 256, 257, 2_000, 7_000, 23_000]
    counts += [int(2 ** draw.uniform(0, 9)) for _ in range(1_000 - len(counts))]
    blocks = blocks_with(counts)
    assert len(set(blocks)) == 1_000
    assert_same_filters(txoo, blocks, bytes(32))


def test_a_full_mainnet_block_has_the_same_filter_and_filter_header(txoo):
    block = lzma.decompress(outside_data("mainnet-866342.bin.xz").read_bytes())
    assert_same_filters(txoo, [block], bytes(range(32)))


@pytest.mark.skipif(not btcd_program().exists(), reason="needs btcd: make peers")
def test_what_an_oracle_attests_on_btcd_is_accepted_and_has_the_filter_headers_of_txoo(txoo, tmp_path):
    first, tip, now = 430, 443, Now(NOW_S * 1000, 0, 0)
    oracle = Attester(tmp_path / "oracle", "regtest", SecretScalar.from_bytes(b"\x07" * 32), first)
    with Btcd(tmp_path / "btcd", FAUCET) as btcd:
        btcd.mine(tip - 3)  # segwit is active by then
        for _ in range(3):
            btcd.give(MINER, 10_000)
            btcd.mine(1)
        with closing(connect_backends(tmp_path / "headers", "regtest", [NodeBackend(btcd.where)])) as source:
            list(oracle.follow(source, now))
        blocks = {
            at: bytes.fromhex(btcd("getblock", btcd("getblockhash", at), 0)) for at in range(first, tip + 1)
        }
    assert blocks[tip][80] == 2
    filters = txoo(("block", block) for block in blocks.values())
    claims = [
        f"{hash256(block[:80]).hex()} {height} {answer.split()[1]}"
        for (height, block), answer in zip(blocks.items(), filters, strict=True)
    ]
    answer = oracle.answer(AttestationsQuery(bytes(32), (oracle.key,), first, len(blocks)), now)
    accepted = txoo(("verify", oracle.key, signed.attestation) for signed in (*answer.blocks, answer.tip))
    assert accepted == [*(f"{claim} 0" for claim in claims), f"{claims[-1]} {NOW_S}"]


def test_attestations_are_accepted_and_read_alike_for_keys_of_either_parity(txoo):
    draw, requests, expected, parities = random.Random(2), [], [], set()
    for height, time_s in [(0, 0), (866_342, NOW_S), (2**32 - 1, 2**64 - 1)] * 5:
        secret = SecretScalar.from_bytes(draw.randbytes(32))
        claim = Attestation(draw.randbytes(32), height, draw.randbytes(32), draw.randbytes(32), time_s)
        requests.append(
            ("verify", secret.point().xonly(), attest(secret, claim, draw.randbytes(32)).attestation)
        )
        expected.append(f"{claim.block_hash.hex()} {height} {claim.filter_header.hex()} {time_s}")
        parities.add(secret.point().to_bytes()[0])
    assert txoo(requests) == expected
    assert parities == {2, 3}


def test_an_attestation_with_any_byte_altered_or_under_another_key_is_refused(txoo):
    secret, other = (SecretScalar.from_bytes(bytes([byte]) * 32) for byte in (1, 2))
    key, claim = secret.point().xonly(), Attestation(b"b" * 32, 7, b"f" * 32, bytes(32), NOW_S)
    signed = attest(secret, claim, bytes(32)).attestation
    altered = [signed[:at] + bytes([signed[at] ^ 1]) + signed[at + 1 :] for at in range(140)]
    requests = [("verify", key, data) for data in (signed, *altered, signed[:-1], signed + b"\0")]
    first, *rest = txoo([*requests, ("verify", other.point().xonly(), signed)])
    assert first != "refused"
    assert rest == ["refused"] * 143
