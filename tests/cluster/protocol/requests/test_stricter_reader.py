"""If an upgrade parses requests more strictly, only the stored requests that it rejects are lost."""

from __future__ import annotations

import pytest
from worlds.cosigned import SCHEMES, CosignedWorld
from worlds.outside import Outsiderly
from worlds.spends import payment
from worlds.world import World

from cluster.devices.asked import requests_spending

OLD_NOTE = "a note that was short enough once"


def upgrade(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.protocol.requests.subject.MAX_NOTE_CHARS", len(OLD_NOTE) - 1)
    for name in ("coord", *world.node_names):
        world.restart(name)
    world.run(ms=10_000)


def test_an_open_request_stops_no_start_and_locks_no_coin(monkeypatch) -> None:
    world = World()
    wallet = world.make_wallet()
    first, *others = world.node_names
    for name in others:
        world.stop(name)
    old = world.request(wallet, payment(wallet), OLD_NOTE).subject
    assert world.run(lambda: world.node(first).ticket(old.request_id) is not None)
    upgrade(world, monkeypatch)
    trace = world.node(first).signing.tickets.trace(old.request_id)
    assert (trace.state, trace.codes) == ("refused", ("note",))
    new = world.request(wallet, payment(wallet))
    assert world.run(lambda: new.final is not None)
    coin = old.spend.inputs[0].outpoint.txid
    found = requests_spending(world.seats["client"].disk, {wallet.wallet_id: wallet}, coin)
    assert list(found) == [new.subject.request_id]


def test_what_was_signed_in_part_stays_so_and_its_nonces_stay_used(monkeypatch) -> None:
    cosigned = CosignedWorld(SCHEMES[0])
    world, psbt = cosigned.world, cosigned.committed()
    old = cosigned.gets_file(psbt, OLD_NOTE).subject
    upgrade(world, monkeypatch)
    states = {world.node(name).signing.tickets.trace(old.request_id).state for name in world.node_names}
    assert states == {"may-be-signed"}
    world.advance(8 * 86_400_000)
    for name in ("coord", *world.node_names):
        world.snapshot(name)
    upgrade(world, monkeypatch)
    again = cosigned.asks(psbt)
    assert not world.run(lambda: bool(again.parts), ms=20_000)
    cosigned.gets_file(cosigned.committed(core=Outsiderly("core", life=9)))
