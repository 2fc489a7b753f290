# tier: quick
"""On a computer without a client, `assent pay` asks only about the transaction that it has checked."""

from __future__ import annotations

from types import SimpleNamespace

from assent._client.relayed import paying
from assent._client.relayed.paying import RelayedCommand


def request_for(txid):
    return SimpleNamespace(txid=txid, channel_payment=None)


def test_the_first_device_cannot_put_another_request_in_the_place_of_the_payment(monkeypatch):
    command = RelayedCommand(None, print, lambda: None, payment=SimpleNamespace(id="ab" * 16))
    assert not command.has_confirmed(request_for(""))
    checked = SimpleNamespace(spend=SimpleNamespace(txid_hex="11" * 32))
    for name, result in (("_transfer", None), ("_instruct", checked), ("_follow", None)):
        monkeypatch.setattr(paying.RelayedCommand, name, lambda *_, result=result: result)
    command.pay(SimpleNamespace(swapped=None))
    assert command.has_confirmed(request_for("11" * 32))
    assert not command.has_confirmed(request_for("22" * 32))
