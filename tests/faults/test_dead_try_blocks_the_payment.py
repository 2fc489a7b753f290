"""An unsigned payment is still paid after the payment whose change it spent was bumped and mined."""

from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from cluster.errors import Waiting
from taproot import Network, address_to_script

PAYEE = address_to_script(MINER, Network.REGTEST)
SECOND = ("pay", MINER, "300_000sat", "--fee", "2sat/vB")


def test_it_is_paid_once_the_bump_is_buried(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(1_000_000)
    pocket("pay", MINER, "10_000sat", "--fee", "2sat/vB")
    pocket.fault = Waiting("waiting for phone")
    pocket(*SECOND, fails=5)
    pocket.fault = None
    pocket("bump", "--fee", "9sat/vB")
    for _ in range(3):
        for _ in range(6):
            pocket.node.confirm()
        run([*SECOND, "--wait", "1s", "--datadir", "client", *PASS])
        if pocket.node.pool:
            break
    sent = [one for tx in pocket.node.pool.values() for one in tx.pays]
    assert (PAYEE, 300_000) in sent, capsys.readouterr().err.splitlines()[-1]
