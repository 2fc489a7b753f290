"""An air-gapped signer states its release in its signed note, which reaches every node with any answer."""

import pytest
from worlds.air_gapped import SafeWorld, body, forged

from assent._client.members.news import member_news
from cluster.admin.members.member_verbs import members_at
from cluster.features.airgap.device.envelope import unwrap
from cluster.protocol.messages.changes.board import SignedStatement
from cluster.protocol.messages.changes.device_notes import Device, DeviceNote
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE, UNNUMBERED
from cluster.protocol.messages.spending.offline import BundleAsk
from cluster.signer.node.recovery.device_notes import NoteKeeper

SIGNER = "node2"


@pytest.fixture
def world(monkeypatch):
    """A cluster whose signer last answered under the release before."""
    with monkeypatch.context() as patch:
        patch.setattr("cluster.signer.node.recovery.device_notes.RELEASE", RELEASE - 1)
        world = SafeWorld().with_wallet()
        world.old_answer = world.visit(world.export(drill=bytes(32)))
    return world


def warned(world):
    """Return the online nodes at which `doctor` and `status` name the signer."""
    world.later(1_000)
    shown = (members_at(world.node(name), world.watch.judges[name], world.now) for name in world.online)
    return {members.me for members in shown for news in member_news(members) if f"--to {SIGNER} " in news.do}


def test_a_new_signer_has_stated_it_once_its_wallet_exists():
    assert not warned(SafeWorld().with_wallet())


def test_one_trip_without_a_payment_states_it_for_good(world):
    assert warned(world) == {"node0", "node1"}
    world.visit(world.export())  # this answer is lost
    world.round_trip()
    for name in ("coord", *world.online):
        world.restart(name)
    world.later(6_000)
    world.hand_in(world.old_answer)
    assert not warned(world)
    assert world.visit(world.export()) is None


def test_a_payments_answer_states_it_too(world):
    world.visit(world.export())  # this answer is lost
    world.switch_off("node1")
    world.round_trip(world.asks())
    world.restart("node1")
    world.later(6_000)
    assert not warned(world)


def test_neither_an_old_answer_nor_an_unsigned_note_states_it(world):
    world.hand_in(world.old_answer)
    answer = unwrap(world.visit(world.export())).answer
    unsigned = tuple(SignedStatement(signed.data, bytes(64)) for signed in body(answer).board)
    assert unsigned
    world.perform(
        "client",
        world.client.carry(
            BundleAsk(answer=forged(world, answer, board=unsigned)), world.now, world.entropy()
        ),
    )
    world.later(6_000)
    assert warned(world) == {"node0", "node1"}


def test_a_signer_that_has_never_signed_a_note_is_known_from_the_coordinator(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(NoteKeeper, "_renew", lambda *_: None)
        world = SafeWorld().with_wallet()
        assert warned(world) == {"node0", "node1"}
    world.round_trip()
    assert not warned(world)


def test_a_stored_note_without_a_release_opens():
    note = decode(encode((7, "offline", "air-gapped", None, (), b"sealed")), DeviceNote)
    assert note == DeviceNote(7, "offline", Device.AIR_GAPPED, None, (), b"sealed", UNNUMBERED)
