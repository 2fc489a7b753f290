"""A node serves blocks without witnesses, which no merkle root covers: the provider's claim then shows no preimage."""

import time
from copy import deepcopy

import pytest
from btclib.p2p import BlockPayload, GetData
from btclib.script import Witness
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from worlds.homely import PASS
from worlds.paper_money import POLICY, Pocket, a_home
from worlds.paper_peer import PaperPeer, a_chain, with_block
from worlds.provider import Provider
from worlds.spends import STRANGER
from worlds.swaps import invoice, preimage

from assent.cli.commands import run
from chain.nodes import Nodes
from chain.source import ChainTx
from taproot import Network

SWAPS = POLICY.replace(
    "limits:\n", "limits:\n  swaps: {fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 30}\n"
)
SWAPS += "  - {name: invoices, when: {pays_only: [invoices]}, then: approve}\n"


def stripped(block):
    block = deepcopy(block)
    for coin in (coin for tx in block.transactions for coin in tx.vin):
        coin.script_witness = Witness([])
    return BlockPayload(block, True, check_validity=False)


@pytest.mark.parametrize("strips", [True, pytest.param(False, id="control")])
def test_coins_that_the_provider_took_are_not_said_to_be_back(strips, tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path, policy=SWAPS), monkeypatch, capsys)
    deposit = Tx(2, 0, [TxIn(OutPoint(b"\x01" * 32, 0))], [TxOut(300_000, pocket.own(0))])
    blocks, sent = with_block(a_chain([STRANGER]), deposit), []
    text = invoice(int(time.time()), label="order", expiry=86_400)

    def asking(*peers):
        places = [one.place for one in peers]
        monkeypatch.setattr(
            "assent._client.syncing.state.connect_backends",
            lambda file, *_: Nodes(file, Network.REGTEST, places),
        )

    with Provider(lambda: 2) as provider, PaperPeer(blocks) as peer:
        peer.answers["tx"] = lambda raw: sent.append(raw) or ()
        asking(peer)
        pocket("pay", text, "--provider", provider.url, "--fee", "2sat/vB", fails=5)
        claim = provider.claim(ChainTx.read(sent[0]), lambda _: preimage("order"))
    blocks = with_block(blocks, Tx.parse(sent[0]), Tx.parse(claim))
    by_hash = {block.header.hash: block for block in blocks}

    with PaperPeer(blocks) as liar, PaperPeer(blocks) as honest:
        if strips:
            liar.answers["getdata"] = lambda asked: [
                stripped(by_hash[one.hash]) for one in GetData.parse(asked).items
            ]
        asking(liar, honest)
        run(["pay", text, "--wait", "1s", "--datadir", "client", *PASS])
        said = capsys.readouterr().err
        asking(honest)
        [swap] = pocket("swap", "list")["swaps"]
    assert ("are back" in said, swap["state"]) == (False, "paid"), said
