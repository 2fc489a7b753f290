"""Devices of two releases do not pair, and what an unfinished pairing stored before an upgrade still opens."""

import pytest
from msgspec.structs import astuple, replace
from worlds.pairings import fresh_invitation, meet, raises_code, table, three

from assent._device.joining import relay
from cluster.errors import PeerError
from cluster.features.pairing.protocol.messages import ServerReply, Signed, read_device_message
from cluster.features.pairing.protocol.pairing_server import PairingServer
from cluster.features.pairing.protocol.participant import Participant, read_server_reply
from cluster.features.pairing.protocol.releases import PROBE
from cluster.io.settings.files import profile_of_text
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE, UNNUMBERED, mismatch_text

NEWER = RELEASE + 1


def devices():
    invitation = fresh_invitation()
    seats = three(invitation)
    return table(invitation, seats[0]), *seats


@pytest.mark.parametrize(
    ("reply", "release"), [((2, "", "", "regtest", 3, ()), UNNUMBERED), ((NEWER, {"any": "form"}), NEWER)]
)
def test_a_joining_device_names_the_release_of_the_first(reply, release):
    with raises_code(PeerError, "pairing-version") as refusal:
        read_server_reply(encode(reply))
    assert str(refusal.value) == mismatch_text("the first device", release, "this device")


def test_the_server_admits_no_device_of_another_release_and_goes_on():
    server, home, offline, phone = devices()
    meet(server, home, rounds=1)
    server.receive(encode(replace(decode(phone.send(), Signed), release=NEWER)), 0)
    assert server.refused_release == NEWER
    assert read_server_reply(server.receive(PROBE, 0)).names == ("home",)
    meet(server, home, offline, phone)
    assert home.words == phone.words is not None


def test_a_device_that_states_no_release_can_read_that_the_servers_is_another():
    server, *_ = devices()
    assert decode(server.receive(b"", 0), ServerReply).release == RELEASE
    assert server.refused_release == UNNUMBERED


def test_a_stored_pairing_of_an_earlier_release_is_finished():
    server, *seats = devices()
    make = server.make
    server.make = lambda *joined: replace(make(*joined), version=1)
    meet(server, *seats)
    resumed = [Participant.again(seat.meeting, seat.me, profile_of_text, seat.agree()) for seat in seats]
    meet(server, seats[0], rounds=1)
    marked = tuple(replace(device, file=device.file + b"\t\t\n\t\n") for device in server.to_keep.sitting)
    server = PairingServer.again(server.meeting, server.wanted, make, replace(server.to_keep, sitting=marked))
    meet(server, *resumed)
    assert server.is_agreed


def test_a_signers_stored_answer_of_an_earlier_release_is_passed_on(tmp_path, monkeypatch):
    server, home, offline, _ = devices()
    meet(server, home, rounds=1)
    said = encode((1, *astuple(read_device_message(offline.send())[0])))
    signature = offline.me.identity.sign(b"assent/joining/said/v1\x00" + said)
    datadir = DataDir.locate(tmp_path, "regtest")
    datadir.path.mkdir(parents=True, mode=0o700)
    write_private(datadir.path / "offline-said", encode((said, signature)))
    monkeypatch.setattr(relay, "_pairing_id", lambda _: server.meeting)
    reply = server.receive(relay._last_message(datadir), 0)
    assert read_server_reply(reply).names == ("home", "offline")
