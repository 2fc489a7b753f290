# tier: all
"""`assent policy set` names the waiting proposals that a tightening cancels."""

from pathlib import Path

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


def test_a_tightening_names_what_it_cancels(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, POLICY)
    home.world.run(ms=10_000)

    def set_limit(limit: str, code: int = 0) -> str:
        Path("new.yaml").write_text(POLICY.replace("50_000sat", limit))
        capsys.readouterr()
        assert run(["policy", "set", "new.yaml", *AT_NODE, *PASS]) == code
        return capsys.readouterr().err

    with home.running():
        run(["policy", "allow", NEW, "--name", "mill", "--yes", "--timeout", "1s", *AT_NODE, *PASS])
        [payee] = Node(home.datadir).payees()
        assert "cancelled" not in set_limit("60_000sat", code=5)
        [change] = Node(home.datadir).changes()
        said = set_limit("40_000sat").partition("cancelled at this node")[2]
        assert f"{payee.id[:16]}, “mill”" in said
        assert change.id[:16] in said
        assert "cancelled" not in set_limit("30_000sat")
        assert "still waits" not in set_limit("60_000sat", code=5)
        [change] = (it for it in Node(home.datadir).changes() if it.own)
        said = set_limit("30_000sat}, fee: {max: 900sat")
        assert f"{change.id[:16]} still waits" in said and "cancelled" not in said
