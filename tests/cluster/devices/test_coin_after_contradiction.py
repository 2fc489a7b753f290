# tier: quick
"""A request ends if the second library rejects its PSBT, and another request can still spend its coin."""

from __future__ import annotations

import pytest
from worlds.spends import payment
from worlds.world import World

from cluster.devices.asked import requests_spending
from cluster.devices.client_wallets import ClientWallets
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import CharterRecord, ClosedRecord, RequestRecord, WalletRecord
from cluster.protocol.records.table import note
from cluster.protocol.requests import subject
from taproot import PsbtRefused


@pytest.mark.parametrize("is_closed", [True, False])  # the command may be killed before the second check
def test_what_the_second_reading_refused_does_not_lock_its_coin(
    is_closed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = World()
    wallet = world.make_wallet()
    [plan] = world.client.keygen.values()
    exact, bad = encode(wallet.charter), payment(wallet)
    read = subject.signing_tasks

    def second(psbt: bytes, *args):
        if psbt == bad:
            raise PsbtRefused("sighash-failed", "psbt", "the second library cannot read it")
        return read(psbt, *args)

    monkeypatch.setattr(subject, "signing_tasks", second)
    view = world.request(wallet, bad)  # as `assent sign` does: send, store, then check again
    assert not view.read_again()
    bodies = [CharterRecord(1, plan.request, exact), WalletRecord(1, exact, wallet.recovery_data)]
    bodies += [RequestRecord(2, view.request)]
    bodies += [ClosedRecord(3, view.subject.request_id, "sighash-failed")] if is_closed else []
    records = [note(body, wallet.wallet_id) for body in bodies]
    coin = view.subject.spend.inputs[0].outpoint.txid
    [found] = requests_spending(records, ClientWallets.of(records).by_id, coin).values()
    assert bool(found.closed) is is_closed
