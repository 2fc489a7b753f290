# tier: all
"""Each command that tightens names first what it ends, and gives that in its result."""

import json
from pathlib import Path

import pytest
from btclib.b32 import address_from_witness
from worlds.homely import AT_NODE, PASS, Home

from assent.cli.commands import run
from assent.node import Node

LISTED, NEW = (address_from_witness(0, bytes([number]) * 32, "regtest") for number in (1, 2))
POLICY = f"""\
schema: 1
name: shop
network: regtest
change: {{nodes: [node0, role1], cooldown: 24h, payees: suppliers}}
limits: {{amount: {{sent: 50_000sat}}, velocity: unlimited}}
lists: {{suppliers: [{LISTED}]}}
tiers:
  - {{name: suppliers, when: {{pays_only: [suppliers, own]}}, then: approve}}
"""
WARNING = "this ends what waits"


class Shop:
    """A node at which a payee and a higher limit wait."""

    def __init__(self, home, capsys):
        self.home, self.capsys = home, capsys
        with home.running():
            self.policy("allow", NEW, "--name", "mill", "--yes", "--timeout", "1s")
            assert WARNING not in self.set("50_000sat", "60_000sat")[0]
            [self.payee], [self.change] = Node(home.datadir).payees(), Node(home.datadir).changes()

    def policy(self, *words, passphrase=PASS):
        self.capsys.readouterr()
        run(["policy", *words, "--json", *AT_NODE, *passphrase])
        out, err = self.capsys.readouterr()
        return err, json.loads(out)

    def set(self, old, new, **options):
        Path("new.yaml").write_text(POLICY.replace(old, new))
        return self.policy("set", "new.yaml", **options)


@pytest.fixture
def shop(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, POLICY)
    home.world.run(ms=10_000)
    return Shop(home, capsys)


def test_set_names_what_it_ends_before_the_passphrase_and_what_still_waits(shop):
    with shop.home.running():
        said, result = shop.set("24h", "25h", passphrase=("--passphrase-file", "bad"))
        assert "error" in result
        assert f"{shop.payee.id[:16]}, “mill”" in said
        assert shop.change.id[:16] in said
        said, result = shop.set("50_000sat}", "50_000sat}, fee: {max: 900sat}")
        assert (WARNING in said, result["ended"]) == (False, [])
        assert f"{shop.change.id[:16]} still waits" in said
        said, result = shop.set("50_000sat}", "40_000sat}, fee: {max: 900sat}")
        assert (WARNING in said, result["ended"]) == (True, [shop.change.id])
        assert f"{shop.payee.id[:16]} still waits" in said


def test_set_names_it_at_a_stopped_node_too(shop):
    shop.home.lay_down()
    said, result = shop.set("24h", "25h", passphrase=("--passphrase-file", "bad"))
    assert f"{shop.payee.id[:16]}, “mill”" in said
    said, result = shop.set("50_000sat", "40_000sat")
    assert (WARNING in said, result["ended"]) == (True, [shop.change.id])


def test_amounts_and_disallow_name_what_they_end(shop):
    with shop.home.running():
        said, result = shop.policy("amounts", "amount.sent=40_000sat", "--yes")
        assert (WARNING in said, result["ended"]) == (True, [shop.change.id])
        said, result = shop.policy("disallow", NEW, "--yes")
        assert (WARNING in said, result["ended"]) == (True, [shop.payee.id])
