"""A phone shows the alarms of the first device's node."""

from worlds.phone_app import PhoneApp

from cluster.protocol.records.signer.sources import UnrequestedSpend


def test_a_spend_without_a_request_reaches_the_phone(tmp_path, monkeypatch, capsys):
    app = PhoneApp.make(tmp_path, monkeypatch, capsys)
    home = app.pocket.home
    monkeypatch.setattr("assent.phone.wallet_service.node_beside", lambda client: home.datadir)
    with home.running():
        assert app.act("node-alarms", fresh=True) == {"alarms": []}
        home.world.node("node0").chain.apply(
            UnrequestedSpend(home.world.now.wall_ms, b"t" * 32, 0, 50_000, 200, (), (), 100)
        )
        assert app.act("node-alarms", fresh=True) == {"alarms": [{"code": "spent-unheard", "about": "node0"}]}
    assert app.act("node-alarms")["alarms"][0]["code"] == "spent-unheard"
