"""No alteration of a block's proof leaves a spent coin unspent, or invents a coin. `ASSENT_PROOFS` sets how many."""

import os
from collections import Counter
from dataclasses import dataclass
from random import Random

import pytest
from msgspec.structs import replace
from worlds.mined_chain import MinedChain

from bench.blocks import transaction
from chain.blocks import without_witness
from chain.branches import branches
from chain.spend_filters import spend_filter
from cluster.features.oracles.signer.proven_coins import ProvenCoin, ProvenCoins
from cluster.protocol.messages.blocks import BlockProof, ProvenTx
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.oracles.attestations import hash256
from cluster.protocol.oracles.proofs import AttestedBlock, check_proof, coin_tag, make_proof
from taproot import OutPoint, WalletPath

COUNT = int(os.environ.get("ASSENT_PROOFS", "600"))
OURS, THEIRS = b"\x51\x20" + bytes(32), b"\x51\x20" + b"\x01" * 32
SCRIPTS = {OURS: WalletPath(0, 0)}


@dataclass
class Case:
    """A block with the wallet's coins before it, the amounts of those after it, and every transaction's branch."""

    proof: BlockProof
    block: AttestedBlock
    before: dict
    after: dict
    provable: list
    inputs: list


def case_of(draw):
    """Return a random block that spends old coins, and coins that it makes itself."""
    before = {(draw.randbytes(32), draw.randrange(3)): 1_000 for _ in range(draw.randint(2, 8))}
    unspent, included = dict(before), []
    for number in range(draw.randint(1, 14)):
        ours = draw.sample(list(unspent), min(len(unspent), draw.choice([0, 0, 1, 1, 2]) if number else 1))
        outputs = [(draw.choice([OURS, THEIRS]), draw.randint(1, 999)) for _ in range(draw.randint(1, 3))]
        tx = transaction(ours or [(draw.randbytes(32), 0)], outputs)
        included.append(tx)
        unspent = {coin: sats for coin, sats in unspent.items() if coin not in ours}
        unspent |= {(tx.txid, vout): sats for vout, (script, sats) in enumerate(outputs) if script == OURS}
    chain = MinedChain(1_800_000_000)
    chain.mine(*included)
    parsed, data = chain.transactions_at(1), chain.filter_at(1)
    coins = {OutPoint(*coin): ProvenCoin(sats, OURS, 0, 0) for coin, sats in before.items()}
    paths = branches([tx.txid for tx in parsed], range(len(parsed)))
    return Case(
        make_proof(chain.header_at(1), data, parsed, set(map(coin_tag, coins)), SCRIPTS),
        AttestedBlock(chain.hash_of(1), hash256(data)),
        coins,
        {OutPoint(*coin): sats for coin, sats in unspent.items()},
        [ProvenTx(without_witness(tx), index, paths[index]) for index, tx in enumerate(parsed)],
        [spent for tx in parsed for spent in tx.spends],
    )


def mangled(draw, data):
    at = draw.randrange(len(data) or 1)
    flipped = bytes([byte ^ 1 << draw.randrange(8) for byte in data[at : at + 1]])
    middle = draw.choice([flipped, flipped, flipped, b"", draw.randbytes(2)])
    return data[:at] + middle + data[at + 1 :] * (draw.random() < 0.9)


def altered(draw, proof, case, other):
    """Return the proof with one alteration. `other` is another block of the same wallet's scripts."""
    txs = list(proof.transactions) or [draw.choice(case.provable)]
    at = draw.randrange(len(txs))
    tx = txs[at]
    match draw.randrange(14):
        case 0 | 1:
            del txs[at]
        case 2:
            txs = [item for item in case.provable if draw.random() < 0.7]
        case 3:
            txs.insert(draw.choice([at, len(txs)]), tx)
        case 4:
            draw.shuffle(txs)
        case 5:
            txs[at] = replace(tx, raw=mangled(draw, tx.raw))
        case 6:  # with an odd number of nodes, the last one also stands at the next index
            moved = replace(tx, index=tx.index ^ 1 << draw.randrange(6))
            txs[at : at + 1] = draw.choice([[moved], [tx, moved]])
        case 7:
            branch = draw.choice([tx.branch[1:], tx.branch[:-1], tx.branch[::-1], (*tx.branch, bytes(32))])
            txs[at] = replace(tx, branch=branch)
        case 8:
            txs[at] = replace(draw.choice(other.provable), index=tx.index)
        case 9:  # a well-formed filter that hides the spends of the omitted transactions
            hiding = [spent for spent in case.inputs if spent not in case.before]
            return replace(proof, spend_filter=spend_filter(case.block.block_hash, hiding), transactions=())
        case 10:
            return replace(proof, spend_filter=mangled(draw, proof.spend_filter))
        case 11:
            header = proof.header[:36] + other.proof.header[36:68] + proof.header[68:]
            return replace(proof, header=header, transactions=(*other.proof.transactions,))
        case 12:
            return draw.choice([other.proof, replace(other.proof, header=proof.header)])
        case _:
            return decode(mangled(draw, encode(proof)), BlockProof)
    return replace(proof, transactions=tuple(txs))


def coins_after(case, proof):
    """Return the amounts of the coins that a node would have after this proof, or None if it needs the block."""
    found = check_proof(decode(encode(proof), BlockProof), case.block, case.before, SCRIPTS)
    if found is None:
        return None
    proven = ProvenCoins(1, 0, (1, 1), dict(case.before))
    proven.add(proof.header, case.block, 0, found, SCRIPTS)
    return {coin: held.amount_sats for coin, held in proven.coins.items()}


def test_no_spent_coin_passes_as_unspent():
    draw, outcomes = Random(1), Counter()
    case = case_of(draw)
    while outcomes.total() < COUNT:
        case, other = case_of(draw), case
        assert coins_after(case, case.proof) in (case.after, None)
        for _ in range(20):
            try:
                proof = case.proof
                for _ in range(draw.choice([1, 1, 2, 3])):
                    proof = altered(draw, proof, case, other)
                decode(encode(proof), BlockProof)
            except ValueError:
                continue  # only alterations that get past the decoder count
            if proof == case.proof:
                continue
            try:
                coins = coins_after(case, proof)
            except ValueError:
                outcomes["refused"] += 1
                continue
            assert coins is None or coins.items() <= case.after.items()
            outcomes["whole block" if coins is None else "accepted"] += 1
    print(dict(outcomes))
    assert min(outcomes[name] for name in ("refused", "whole block", "accepted")) > COUNT // 50


def test_a_proof_with_another_merkle_root_invents_no_coin():
    case, other = case_of(Random(1)), case_of(Random(2))
    header = case.proof.header[:36] + other.proof.header[36:68] + case.proof.header[68:]
    forged = BlockProof(header, case.proof.spend_filter, other.proof.transactions)
    with pytest.raises(ValueError, match="another block"):
        check_proof(forged, case.block, (), SCRIPTS)
