"""Run the Lightning demo once, and verify its claims from the invoices and the chain."""

import hashlib
import re

import pytest
from e2e.warm import Warm

from assent.demo.lightning import CHANNEL_SATS, PAID_SATS, STOLEN_SATS, LightningDemo
from assent.demo.regtest import RegtestChain
from chain.source import ChainTx
from taproot.invoices import read_invoice

pytestmark = pytest.mark.slow


def test_two_clusters_pay_through_a_mined_channel_and_refuse_a_theft(tmp_path):
    root, lines = tmp_path / "demo", []
    facts = LightningDemo(root, lambda line: (lines.append(line), print(line)), Warm).run()
    paid, stolen = read_invoice(facts["paid"]["invoice"]), read_invoice(facts["refused"]["invoice"])
    assert hashlib.sha256(bytes.fromhex(facts["paid"]["preimage"])).digest() == paid.payment_hash
    assert (paid.amount_sats, stolen.amount_sats) == (PAID_SATS, STOLEN_SATS)
    assert paid.payee.hex() == facts["channel"]["peer"]
    assert (facts["refused"]["exit_code"], facts["refused"]["left_sats"]) == (4, CHANNEL_SATS - PAID_SATS)
    with RegtestChain(root / "chain") as chain:
        [funding] = [
            ChainTx.read(raw) for at in range(100, chain.height) for raw in chain.transactions(at)[1:]
        ]
    assert funding.txid[::-1].hex() == facts["channel"]["funding_txid"]
    assert CHANNEL_SATS in [sats for _, sats in funding.pays]
    assert re.findall(r"^\[(\d)/6\] ", "\n".join(lines), re.MULTILINE) == list("123456")
