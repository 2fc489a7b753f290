"""A payment that was mined while the wallet database was lost is not paid again."""

from pathlib import Path

from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from taproot import Network, address_to_script

PAYEE = address_to_script(MINER, Network.REGTEST)
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB")


def test_the_same_command_finds_the_payment_in_its_block(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(100_000, 90_000)
    send = pocket.node.send

    def killed(raw):
        send(raw)
        raise KeyboardInterrupt

    pocket.node.send = killed
    pocket(*PAY, fails=130)
    pocket.node.send = send
    for known in Path("client/regtest").glob("coins-*"):
        known.unlink()
    pocket.node.confirm()
    run([*PAY, "--wait", "1s", "--datadir", "client", *PASS])
    pocket.node.confirm()
    paid = [
        sats for _, seen in pocket.node.made for one in seen for script, sats in one.pays if script == PAYEE
    ]
    assert paid == [30_000]
