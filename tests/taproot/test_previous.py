# tier: ci
"""Previous transactions in a PSBT are checked against the inputs and then stripped. Mismatches are refused."""

from __future__ import annotations

import hashlib

import pytest
from signers.lone_signer import LoneSigner
from worlds.psbt_mutations import draft

from taproot import (
    MAX_PSBT_BYTES,
    Coin,
    OutPoint,
    Payment,
    PsbtRefused,
    WalletPath,
    build_psbt,
    read_spend,
    signing_tasks,
    without_previous,
)
from taproot.framing import MAX_FIELDS, sized
from taproot.previous import MAX_WITH_PREVIOUS_BYTES

WALLET = LoneSigner("previous").wallet
NON_WITNESS, WITNESS = b"\x00", b"\x01"


def made_by(path: WalletPath, *, others: int, segwit: bool) -> Coin:
    """Return a UTXO that is the last of a transaction's many outputs."""
    spent = b"\x01" + path.index.to_bytes(32, "big") + bytes(4) + b"\x00" + b"\xff" * 4
    outputs = [(1_000 + i, b"\x00\x14" + bytes(20)) for i in range(others)] + [(70_000, WALLET.script(path))]
    count = len(outputs)
    paid = bytes([count]) if count < 253 else b"\xfd" + count.to_bytes(2, "little")
    paid += b"".join(sats.to_bytes(8, "little") + sized(script) for sats, script in outputs)
    bare = b"\x02\0\0\0" + spent + paid + bytes(4)
    whole = b"\x02\0\0\0\x00\x01" + spent + paid + b"\x01" + sized(b"\x07" * 64) + bytes(4)
    txid = hashlib.sha256(hashlib.sha256(bare).digest()).digest()
    return Coin(OutPoint(txid, others), 70_000, path, previous_tx=whole if segwit else bare)


def spending(*coins: Coin, version: int = 0) -> bytes:
    payments = [Payment(b"\x00\x14" + bytes(20), 70_000 * len(coins) - 900)]
    return build_psbt(WALLET, coins=coins, payments=payments, fee_sats=900, psbt_version=version)


@pytest.mark.parametrize("version", [0, 2])
@pytest.mark.parametrize("segwit", [False, True])
def test_a_previous_transaction_alone_says_what_is_spent(version: int, segwit: bool) -> None:
    coins = [made_by(WalletPath(0, i), others=3, segwit=segwit) for i in range(2)]
    both = spending(*coins, version=version)
    alone = draft(both)
    for one in alone.inputs:
        del one.fields[WITNESS]
    with pytest.raises(PsbtRefused, match="missing-prevout"):
        read_spend(alone.write(), WALLET)
    lean = without_previous(alone.write())
    assert all(NON_WITNESS not in one.fields and WITNESS in one.fields for one in draft(lean).inputs)
    spend = read_spend(lean, WALLET)
    assert spend == read_spend(both, WALLET)
    assert [coin.amount_sats for coin in spend.inputs] == [70_000, 70_000]
    assert signing_tasks(lean, spend, WALLET) == signing_tasks(both, spend, WALLET)
    assert without_previous(both) == without_previous(lean) == lean


def test_coins_of_large_payments_are_read() -> None:
    psbt = spending(*(made_by(WalletPath(0, i), others=1_900, segwit=True) for i in range(10)))
    with pytest.raises(PsbtRefused, match="too-large"):
        read_spend(psbt, WALLET)
    assert len(psbt) > MAX_PSBT_BYTES
    assert len(read_spend(without_previous(psbt), WALLET).inputs) == 10


def test_a_previous_transaction_that_lies_stays_and_is_refused() -> None:
    coin, other = (made_by(WalletPath(0, i), others=2, segwit=False) for i in range(2))
    honest = spending(coin)
    assert coin.previous_tx is not None
    assert other.previous_tx is not None
    raised = coin.previous_tx.replace((70_000).to_bytes(8, "little"), (90_000).to_bytes(8, "little"))
    for false in (other.previous_tx, raised, b"", b"\x02\0\0\0", coin.previous_tx[:-1]):
        for beside in (True, False):
            altered = draft(honest)
            altered.inputs[0].fields[NON_WITNESS] = false
            if not beside:
                del altered.inputs[0].fields[WITNESS]
            psbt = altered.write()
            assert without_previous(psbt) == psbt
            with pytest.raises(PsbtRefused):
                read_spend(psbt, WALLET)
    altered = draft(honest)
    utxo = altered.inputs[0].fields[WITNESS]
    altered.inputs[0].fields[WITNESS] = (90_000).to_bytes(8, "little") + utxo[8:]
    assert without_previous(altered.write()) == altered.write()
    with pytest.raises(PsbtRefused, match="prevout-mismatch"):
        read_spend(altered.write(), WALLET)


def test_what_is_no_previous_transaction_is_bounded_as_before() -> None:
    psbt = spending(made_by(WalletPath(0, 0), others=2, segwit=False))
    heavy, crowded = draft(psbt), draft(psbt)
    heavy.inputs[0].fields[b"\xfc\x01x"] = bytes(MAX_PSBT_BYTES)
    with pytest.raises(PsbtRefused, match="too-large"):
        read_spend(without_previous(heavy.write()), WALLET)
    crowded.inputs[0].fields |= {b"\xfc" + i.to_bytes(3, "big"): b"" for i in range(MAX_FIELDS)}
    with pytest.raises(PsbtRefused, match="too-large"):
        without_previous(crowded.write())
    with pytest.raises(PsbtRefused, match="too-large"):
        without_previous(psbt + bytes(MAX_WITH_PREVIOUS_BYTES))
