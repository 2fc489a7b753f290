"""A bump pays the same amount, even through a recovery leaf whose name begins with "all"."""

import pytest
from worlds.btcd import MINER
from worlds.paper_money import POLICY, Pocket, a_home

from cluster.protocol.wallets.charter import LeafPlan
from taproot import Network, address_to_script

PAYEE = address_to_script(MINER, Network.REGTEST)


@pytest.mark.parametrize("leaf", ["allison", pytest.param("bob", id="control")])
def test_a_bump_pays_the_same_amount(leaf, tmp_path, monkeypatch, capsys):
    policy = POLICY.replace("leaves: [blocks]", f"leaves: [{leaf}]")
    home = a_home(tmp_path, LeafPlan(leaf, "multi", (0, 1, 2), 2, older=1), policy=policy)
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000_000)
    pocket("pay", MINER, "30_000sat", "--fee", "2sat/vB", "--leaf", leaf)
    pocket("bump", "--fee", "9sat/vB")
    [waits] = pocket.node.pool.values()
    assert [sats for script, sats in waits.pays if script == PAYEE] == [30_000]
