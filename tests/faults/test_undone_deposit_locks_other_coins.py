"""A coin is free again if the deposit that was spent together with it is replaced in a reorg."""

from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home
from worlds.spends import STRANGER

from assent.cli.commands import run
from taproot import OutPoint


def test_the_old_coin_can_be_spent_again(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    node = pocket.node
    pocket.earn(100_000_000)
    theirs = node.tx([], [(STRANGER, 21_000)])
    node.confirm(theirs)
    node.confirm(node.tx([OutPoint(theirs.txid, 0)], [(pocket.own(1), 20_000)]))
    pocket("consolidate", "--below", "2BTC", "--fee", "2sat/vB")

    node.undo(1)
    node.confirm(node.tx([OutPoint(theirs.txid, 0)], [(STRANGER, 20_000)]))
    for _ in range(2_100):
        node.mine([])
    assert node.pool == {}

    for words in (
        ("cancel",),
        ("bump",),
        ("consolidate",),
        ("pay", "--all", MINER),
    ):  # all that an owner can try
        run([*words, "--fee", "9sat/vB", "--wait", "1s", "--datadir", "client", *PASS])
    told = capsys.readouterr().err
    assert node.pool, (pocket("balance"), told.splitlines()[-1])
