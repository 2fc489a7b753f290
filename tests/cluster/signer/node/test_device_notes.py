"""Every machine gets each node's newest note, and nobody can sign or replay one in its place."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.bereft import SPARE, BereftWorld
from worlds.boards import board_messages
from worlds.noting import ACME, HOME, PHONE, SIGNER, THIEF, NotingWorld
from worlds.spends import STRANGER, payment

from cluster.features.pairing.protocol.tiers import Tiers
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.changes.device_notes import MAX_NOTE_BYTES, Device
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.subject import request_number
from cluster.signer.judge.always_asking import AlwaysAskingJudge
from cluster.signer.node.owner_commands import Answer
from taproot import Network, script_to_address

EVERYBODY = (HOME, PHONE, SIGNER, "coord")


def stored(world, seat):
    return sum(record.kind == "statement" for record in world.seats[seat].disk)


def test_every_machine_gets_every_note_and_then_nothing_more_is_sent_or_stored():
    world = NotingWorld()
    notes = world.notes("coord")
    assert all(world.notes(seat) == notes for seat in EVERYBODY) and len(notes) == 3
    assert (notes[PHONE].device, notes[PHONE].policy.amounts) == (Device.PHONE, (50_000, 7_000_000))
    before = stored(world, HOME)
    world.restart(HOME)
    world.settle(12_000)
    assert not board_messages(world, 30_000) and stored(world, HOME) == before


def test_a_node_that_was_off_and_a_coordinator_that_lost_its_disk_get_the_newest():
    world = NotingWorld()
    world.stop(SIGNER)
    world.set(HOME, world.ready(HOME, "tiers", tiers=Tiers(20_000, 7_000_000, SIGNER)))
    world.stop(HOME)
    world.seats["coord"].disk.clear()
    world.restart("coord")
    world.restart(SIGNER)
    world.settle(20_000)
    assert world.notes(SIGNER)[HOME].policy.amounts == (20_000, 7_000_000)


def test_an_older_note_never_displaces_a_newer_one_also_after_a_snapshot():
    world = NotingWorld()
    older = world.coordinator.notes.by_node[world.key(HOME)].signed
    world.set(HOME, world.ready(HOME, "tiers", tiers=Tiers(20_000, 7_000_000, SIGNER)))
    for seat in ("coord", PHONE):
        world.snapshot(seat)
        world.restart(seat)
    before = stored(world, "coord")
    world.spread(older)
    assert stored(world, "coord") == before  # the peers would soon repair a displaced note
    assert all(world.notes(seat)[HOME].policy.amounts[0] == 20_000 for seat in EVERYBODY)


def test_a_stolen_home_cannot_sign_the_phones_note():
    world = NotingWorld()
    before = world.notes("coord")
    forged = world.forged(PHONE, world.ready(PHONE, "tiers", rescue=THIEF), by=HOME)
    world.spread(forged)
    world.spread(replace(forged, node=world.key(HOME)))  # its own signature, under the phone's name
    assert all(world.notes(seat) == before for seat in EVERYBODY)


def test_a_flood_of_notes_is_not_stored():
    world = NotingWorld()
    world.stop(HOME)
    before, text = stored(world, "coord"), world.ready(HOME, "tiers")
    for _ in range(100):
        world.hand_over(world.forged(HOME, text))
    assert 0 < stored(world, "coord") - before <= 64


def test_a_note_leaves_out_payees_that_do_not_fit_and_lists_that_may_be_traps():
    many = [script_to_address(b"\x00\x14" + n.to_bytes(20), Network.REGTEST) for n in range(600)]
    world = NotingWorld("solo", many)
    note = world.notes("coord")[HOME]
    assert note.policy.payees is None and len(encode(note)) < MAX_NOTE_BYTES
    world.set(
        HOME,
        world.ready(HOME, "solo", payees=[ACME]).replace(", payees: friends", "").replace("friends", "trap"),
    )
    assert world.notes("coord")[HOME].policy.payees is None


def test_an_air_gapped_signer_sends_its_note_with_a_payment_and_gets_the_others_without_one():
    world = BereftWorld("tiers", air_gapped=True)
    for name in world.running:
        world.node(name).notes.device = Device.COMPUTER
    world.settle(6_000)
    assert world.key(SPARE) not in world.coordinator.air_gapped | world.node("home").notes.by_node.keys()
    world.stop("phone")
    assert world.is_signed(world.request_everything())
    world.settle(6_000)
    assert world.node("home").notes.by_node[world.key(SPARE)].note.device is Device.AIR_GAPPED
    assert len(world.premises(SPARE).node.notes.by_node) == 1
    assert world.visit(world.export(None, SPARE)) is None  # notes alone need no trip back
    assert len(world.premises(SPARE).node.notes.by_node) == 3
    world.seats["coord"].disk = [it for it in world.seats["coord"].disk if it.kind != "offline-heard"]
    world.restart("coord")
    assert world.key(SPARE) in world.coordinator.air_gapped


class Asking(NotingWorld):
    def judge(self, name):
        if name != PHONE:
            return super().judge(name)
        return AlwaysAskingJudge(self.roster, self.key(name), profile_of_texts, self.seats[name].chain)


@pytest.mark.parametrize(("kind", "asks"), [(NotingWorld, False), (Asking, True)])
def test_a_computer_with_always_ask_signs_a_small_payment_only_for_its_owner(kind, asks):
    world = kind()
    world.stop(SIGNER)
    view = world.request(world.wallet, payment(world.wallet, script=STRANGER, amount_sats=20_000))
    assert world.run(lambda: view.final is not None, ms=5_000) != asks
    if asks:
        world.answer(
            PHONE, Answer(view.asked.subject.request_id, True, request_number(view.asked.subject.request_id))
        )
        assert world.run(lambda: view.final is not None, ms=5_000)
