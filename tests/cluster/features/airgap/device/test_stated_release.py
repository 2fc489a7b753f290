"""An air-gapped signer states its release in its signed note, which reaches every node with any answer."""

import pytest
from worlds.air_gapped import SafeWorld, body, forged

from cluster.features.airgap.device.envelope import AnswerEnvelope, unwrap, wrap
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.device_notes import Device, DeviceNote, SignedNote
from cluster.protocol.messages.release import RELEASE, UNNUMBERED

SIGNER = "node2"


@pytest.fixture
def world(monkeypatch):
    """A cluster whose signer last answered under the release before."""
    with monkeypatch.context() as patch:
        patch.setattr("cluster.signer.node.recovery.device_notes.RELEASE", RELEASE - 1)
        world = SafeWorld().with_wallet()
        world.old_answer = world.visit(world.export(drill=bytes(32)))
    return world


def stated(world):
    world.later(1_000)
    return {world.node(name).notes.by_node[world.key(SIGNER)].note.release for name in world.online}


def test_a_new_signer_has_stated_it_once_its_wallet_exists():
    assert stated(SafeWorld().with_wallet()) == {RELEASE}


def test_one_trip_without_a_payment_states_it_for_good(world):
    assert stated(world) == {RELEASE - 1}
    world.visit(world.export())  # this answer is lost
    world.round_trip()
    for name in ("coord", *world.online):
        world.restart(name)
    world.later(6_000)
    world.hand_in(world.old_answer)
    assert stated(world) == {RELEASE}
    assert world.visit(world.export()) is None


def test_a_payments_answer_states_it_too(world):
    world.visit(world.export())  # this answer is lost
    world.switch_off("node1")
    world.round_trip(world.asks())
    world.restart("node1")
    world.later(6_000)
    assert stated(world) == {RELEASE}


def test_neither_an_old_answer_nor_an_unsigned_note_states_it(world):
    world.hand_in(world.old_answer)
    answer = unwrap(world.visit(world.export())).answer
    unsigned = SignedNote(world.key(SIGNER), body(answer).note.body, bytes(64))
    world.hand_in(wrap(AnswerEnvelope(forged(world, answer, note=unsigned))))
    assert stated(world) == {RELEASE - 1}


def test_a_stored_note_without_a_release_opens():
    note = decode(encode((7, "offline", "air-gapped", None, (), b"sealed")), DeviceNote)
    assert note == DeviceNote(7, "offline", Device.AIR_GAPPED, None, (), b"sealed", UNNUMBERED)
