"""An air-gapped signer gets the board by bundles, and knows when it lacks a stop."""

import pytest
from worlds.air_gapped import unwrap
from worlds.bereft import SPARE, BereftWorld
from worlds.boards import sign

from cluster.features.airgap.coordinator import packing
from cluster.features.airgap.device.attend import BEHIND
from cluster.features.airgap.protocol import bundled_board
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import stored_message

STOP = StatementKind.REVOCATION


@pytest.fixture
def world():
    return BereftWorld("tiers", air_gapped=True)


def carried(bundle):
    return stored_message(unwrap(bundle).bundle).body.board.statements


def held(world):
    return len(world.premises(SPARE).node.board.of_kind(STOP))


def is_told_behind(world):
    screen = world.keepers[SPARE].screen
    is_told = BEHIND in screen
    screen.clear()
    return is_told


def test_a_stop_is_carried_until_the_signers_receipt_is_back(world):
    (kept,) = sign(world, "client", STOP)
    world.settle()
    assert kept.signed in carried(world.export(None, SPARE))
    world.hand_in(world.visit(world.export(None, SPARE, drill=bytes(32))))
    world.settle()
    assert world.key(SPARE) in world.client.board.receipts(kept.id)
    assert kept.signed not in carried(world.export(None, SPARE))
    assert held(world) == 1 and not is_told_behind(world)


def test_a_signer_whose_stops_do_not_fit_is_behind_until_further_bundles_have_brought_them(
    world, monkeypatch
):
    sign(world, "client", STOP, 100)
    world.settle()
    monkeypatch.setattr(packing, "_MAX_MESSAGES_BYTES", 24_000)
    world.round_trip(None, SPARE)
    assert is_told_behind(world) and not world.keepers[SPARE].visit.node.catch_up.may_ripen()
    assert 0 < held(world) < 100
    world.round_trip(None, SPARE)
    assert held(world) == 100
    assert not is_told_behind(world) and world.keepers[SPARE].visit.node.catch_up.may_ripen()


def test_a_signer_that_has_more_stops_than_a_bundle_can_list_is_not_behind(world, monkeypatch):
    monkeypatch.setattr(bundled_board, "MAX_OMITTED", 20)
    sign(world, "client", STOP, 30)
    world.settle()
    world.hand_in(world.visit(world.export(None, SPARE, drill=bytes(32))))
    world.round_trip(None, SPARE)
    assert not is_told_behind(world) and world.keepers[SPARE].visit.node.catch_up.may_ripen()


def test_a_flood_hides_no_other_stop_from_the_list_of_a_bundle(world, monkeypatch):
    monkeypatch.setattr(bundled_board, "MAX_OMITTED", 20)
    (unsent,) = sign(world, "client", StatementKind.TAG_WITHDRAWAL)
    (older,) = sign(world, "client", STOP)
    sign(world, "client", StatementKind.TAG_WITHDRAWAL, 30)
    world.settle()
    board, spare = world.coordinator.board, world.key(SPARE)
    monkeypatch.setattr(board, "receipts", lambda key: set() if key == unsent.id else {spare})
    listed = bundled_board.for_bundle(board, spare, bytes(32), b"", world.now.wall_ms, 0).omitted_stops
    assert unsent.id[:8] in listed and older.id[:8] in listed


def test_a_restored_signer_asks_for_what_it_has_confirmed_before(world):
    sign(world, "client", STOP)
    world.settle()
    copied = len(world.seats[SPARE].disk)
    world.hand_in(world.visit(world.export(None, SPARE, drill=bytes(32))))
    del world.seats[SPARE].disk[copied:]
    world.keepers[SPARE].accepts_loss = lambda reason: True
    world.round_trip(None, SPARE)
    assert is_told_behind(world) and held(world) == 0
    world.restart("coord")
    world.settle(12_000)
    world.round_trip(None, SPARE)
    assert not is_told_behind(world) and held(world) == 1


def test_a_signer_hands_back_a_stop_that_only_it_still_has(world):
    others = [name for name, seat in world.seats.items() if seat.machine]
    copied = {name: len(world.seats[name].disk) for name in others}
    (kept,) = sign(world, "client", STOP)
    world.settle()
    world.visit(world.export(None, SPARE))
    for name in others:
        del world.seats[name].disk[copied[name] :]
        world.restart(name)
    world.settle(12_000)
    world.round_trip(None, SPARE)
    assert world.coordinator.board.get(kept.id)
