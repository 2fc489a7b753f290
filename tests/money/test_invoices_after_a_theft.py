# tier: all
"""No front end invites a payment to a channel wallet of which a stolen node has a share."""

from types import SimpleNamespace

import pytest
from worlds.channel_client import Purse, lay_down

from assent.phone.lightning import DeviceLightning
from cluster.errors import Refused
from cluster.protocol.requests.service.invoice_payloads import MakeInvoice


def test_new_and_repeated_invoices_warn_and_a_phone_gets_none(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch)
    purse, node = Purse(cluster, tmp_path, monkeypatch, capsys), cluster.roster.nodes[0]
    create = ("invoice", "create", "5sat", "--key")
    assert purse(*create, "before")["warnings"] == []
    link = SimpleNamespace(edits=SimpleNamespace(stolen=[node.identity]))
    history = SimpleNamespace(epochs={b"": link}, shares={}, nodes={node.identity: node})
    monkeypatch.setattr(
        "assent._client.channels.receivable.stored_history", lambda party: history, raising=False
    )
    for key in ("before", "after"):
        made = purse(*create, key)
        assert [warning["code"] for warning in made["warnings"]] == ["theft"]
        assert node.name in made["theft"] and "do not pay" in purse.said
    with pytest.raises(Refused) as error:
        DeviceLightning(purse.datadir, purse.keys).answer(
            "vault", MakeInvoice("channels", bytes(16), 5_000, "")
        )
    assert error.value.code == "wallet-unsafe"
