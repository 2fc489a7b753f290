"""Last month's payment is not reported as this month's, whether or not a command saw it confirm."""

import time

from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from taproot import Network, address_to_script

PAYEE = address_to_script(MINER, Network.REGTEST)
RENT = ("pay", MINER, "30_000sat", "--fee", "2sat/vB")


def test_next_months_rent_is_paid_or_the_command_fails(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(100_000, 90_000)
    assert pocket(*RENT)["state"] == "waiting"
    for _ in range(30 * 144):
        pocket.node.confirm() if pocket.node.pool else pocket.node.mine([])
    assert pocket("history")["history"][-1]["height"], "the owner has seen it in its block"
    clock = time.time
    monkeypatch.setattr(time, "time", lambda: clock() + 30 * 86_400)

    code = run([*RENT, "--wait", "1s", "--datadir", "client", "--json", *PASS])
    told = capsys.readouterr()
    pocket.node.confirm()
    paid = [
        sats for _, seen in pocket.node.made for one in seen for script, sats in one.pays if script == PAYEE
    ]
    assert code != 0 or paid == [30_000, 30_000], told
