"""`assent psbt export` needs only a wallet's public data, so it works on a node that has no client."""

from worlds.homely import AT_NODE, Home
from worlds.paper_money import POLICY
from worlds.spends import payment

from assent.cli.commands import run


def test_a_node_exports_a_psbt_for_a_cosigner(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, POLICY)
    (tmp_path / "pay.psbt").write_bytes(payment(home.wallet))
    with home.running():
        assert run(["psbt", "export", "pay.psbt", "--out", "out.psbt", *AT_NODE]) == 0
    assert (tmp_path / "out.psbt").read_bytes().startswith(b"psbt\xff")
