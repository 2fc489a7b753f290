# tier: all
"""Commands and the wallet service read a state that comes in pieces."""

from money.test_channel_money import cluster, made, purse  # noqa: F401

from cluster.features.channels.protocol.members import transfer

# ruff: noqa: F811 -- fixtures


def test_a_client_pays_and_its_service_learns_the_capacity(purse, cluster, monkeypatch):
    monkeypatch.setattr(transfer, "WHOLE_BYTES", 0)
    purse("pay", cluster.peer_invoice(5_000)[0])
    assert [end.preimage is not None for end in cluster.ends.values()] == [True]
    since_ms = cluster.now.wall_ms
    purse.serve(lambda wallet: (wallet.channels_asked_ms or 0) > since_ms, ms=5_000)
