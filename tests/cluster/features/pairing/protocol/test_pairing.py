# tier: ci
"""Pairing: what each screen shows, which devices are admitted, and the effect of an interruption."""

import pytest
from worlds.pairings import DAY, fresh_invitation, meet, party, raises_code, seat, table, three, treasurer

from cluster.errors import Misbehaviour, Refused
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.features.pairing.protocol.pairing_server import PairingServer
from cluster.features.pairing.protocol.participant import Participant, read_server_reply
from cluster.features.pairing.protocol.releases import PROBE
from cluster.io.settings.files import profile_of_text
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE


@pytest.fixture
def invitation():
    return fresh_invitation()


def test_every_screen_shows_the_common_words_and_its_own(invitation):
    seats = three(invitation)
    meet(table(invitation, seats[0]), *seats)
    assert len({one.words.common for one in seats}) == 1
    shown = {one.me.part.name: one.own for one in seats}
    assert len(set(shown.values())) == 3
    assert {one.asked[0][0] for one in seats} == set(shown), "each screen is looked at by somebody"
    assert all(shown[name] == words for one in seats for name, words in one.asked)


@pytest.mark.parametrize("set_up", ["solo", "couple"])
def test_each_owner_looks_at_two_screens(invitation, set_up):
    seats = three(invitation)
    meet(table(invitation, seats[0], set_up=set_up), *seats)
    assert [[name for name, _ in one.asked] for one in seats] == [
        ["offline", "phone"],
        ["phone", "home"],
        ["home", "offline"],
    ]


def test_treasurers_sit_at_the_same_table(invitation):
    seats = [*three(invitation), treasurer(invitation, "anna"), treasurer(invitation, "ben")]
    at = table(invitation, seats[0], people=2, set_up="company")
    meet(at, *seats)
    assert len({one.words.common for one in seats}) == 1
    for one in seats:
        one.agree()
    meet(at, *seats)
    assert not any(one.missing for one in seats)


def test_all_yeses_are_needed_and_then_all_have_them(invitation):
    seats = three(invitation)
    at = table(invitation, seats[0])
    meet(at, *seats)
    for one in seats[:2]:
        one.agree()
    meet(at, *seats)
    assert [one.missing for one in seats] == [("phone",)] * 3
    seats[2].agree()
    meet(at, *seats)
    assert [one.missing for one in seats] == [()] * 3
    assert at.is_agreed
    assert not at.is_done


def test_who_is_not_let_in(invitation):
    home, phone, thief = (seat(invitation, name) for name in ("home", "phone", "thief"))
    at = table(invitation, home, nodes=2)
    with raises_code(Refused, "pairing-not-ready"):
        phone.receive(at.receive(phone.send(), 0))
    home.receive(at.receive(home.send(), 0))
    other = seat(fresh_invitation(), "phone")
    with raises_code(Refused, "pairing-unreadable"):
        other.receive(at.receive(other.send(), 0))
    with raises_code(Refused, "name-taken", match="home is"):
        phone.receive(at.receive(seat(invitation, "home").send(), 0))
    with raises_code(Refused, "name-taken", match="home-coordinator"):
        phone.receive(at.receive(seat(invitation, "home-coordinator").send(), 0))
    with raises_code(Refused, "invitation-expired"):
        phone.receive(at.receive(phone.send(), DAY))
    elsewhere = seat(invitation, "phone", party("node", "phone", network="signet"))
    with raises_code(Refused, "pairing-conflict"):
        phone.receive(at.receive(elsewhere.send(), 0))
    with raises_code(Refused, "pairing-full"):
        phone.receive(at.receive(treasurer(invitation, "anna").send(), 0))
    phone.receive(at.receive(phone.send(), DAY - 1))
    with raises_code(Refused, "pairing-full"):
        thief.receive(at.receive(thief.send(), 1))
    with raises_code(Refused, "pairing-full"):
        read_server_reply(at.receive(PROBE, 1))


def test_altered_messages_change_nothing(invitation):
    home, phone = seat(invitation, "home"), seat(invitation, "phone")
    at = table(invitation, home, nodes=2)
    home.receive(at.receive(home.send(), 0))
    message = phone.send()
    for place in range(0, len(message), 97):
        bad = bytearray(message)
        bad[place] ^= 1
        assert decode(at.receive(bytes(bad), 0), ServerReply).trouble == "unreadable"
    for rubbish in (b"\x00", b"\xff" * 100, b"\x92\xc4\x00\xc4\x00", message[:-1], message * 2):
        assert decode(at.receive(rubbish, 0), ServerReply).trouble == "unreadable"
    assert decode(at.receive(PROBE, 0), ServerReply).names == ("home",)


def test_a_look_shows_who_is_there_and_no_plan(invitation):
    seats = three(invitation)
    at = table(invitation, seats[0])
    meet(at, seats[0], rounds=1)
    found = read_server_reply(at.receive(PROBE, 0))
    assert (found.names, found.wanted, found.network, found.plan) == (("home",), 3, "regtest", b"")
    meet(at, *seats)
    assert decode(at.receive(PROBE, 0), ServerReply).plan == b""


def test_messages_may_be_lost_repeated_and_come_late(invitation):
    seats = three(invitation)
    at = table(invitation, seats[0])
    old = [one.send() for one in seats]
    meet(at, *seats)
    words = seats[0].words
    for one in seats:
        one.agree()
    meet(at, *seats, rounds=1)
    for message in old * 2:
        at.receive(message, 0)
    meet(at, *seats, rounds=1)
    assert not any(one.missing for one in seats)
    assert seats[0].words == words


def test_a_device_that_dies_before_the_plan_takes_its_place_again(invitation):
    home, offline, phone = three(invitation)
    at = table(invitation, home)
    meet(at, home, phone, rounds=1)
    again = seat(invitation, "phone", phone.me)
    meet(at, home, again, offline)
    assert home.words == again.words


def test_a_device_that_dies_after_the_plan_ends_it_for_all_with_a_way_on(invitation):
    home, offline, phone = three(invitation)
    at = table(invitation, home)
    meet(at, home, offline, phone)
    again = seat(invitation, "phone", phone.me)
    with raises_code(Refused, "device-restarted", match="phone"):
        again.receive(at.receive(again.send(), 0))
    with raises_code(Refused, "device-restarted"):
        home.receive(at.receive(home.send(), 0))


def test_a_device_that_dies_after_its_yes_only_waits_for_the_others(invitation):
    home, offline, phone = three(invitation)
    at = table(invitation, home)
    meet(at, home, offline, phone)
    agreed = phone.agree()
    phone.receive(at.receive(phone.send(), 0))
    again = Participant.again(invitation.meeting, phone.me, profile_of_text, agreed)
    assert phone.opening not in again.send()
    home.agree(), offline.agree()
    meet(at, home, offline, again)
    assert not again.missing


def test_a_server_that_dies_after_an_approval_resumes(invitation):
    home, offline, phone = three(invitation)
    at = table(invitation, home)
    assert at.to_keep is None
    meet(at, home, offline, phone)
    assert at.to_keep is None
    for one in (home, offline, phone):
        one.agree()
    meet(at, offline, home, rounds=1)
    again = PairingServer.again(
        invitation.meeting, at.wanted, at.make, decode(encode(at.to_keep), type(at.to_keep))
    )
    meet(again, home, offline, phone)
    assert not any(one.missing for one in (home, offline, phone))
    for one in (home, offline, phone):
        one.kept = True
        assert not again.is_done
        one.receive(again.receive(one.send(), 0))
    assert again.is_done


def test_a_table_that_begins_anew_says_so(invitation):
    home, offline, phone = three(invitation)
    meet(table(invitation, home), home, offline, phone)
    anew = table(invitation, home)
    with raises_code(Refused, "pairing-restarted"):
        phone.receive(anew.receive(phone.send(), 0))


def test_a_rejection_ends_it_for_all_but_not_once_all_have_approved(invitation):
    seats = three(invitation)
    at = table(invitation, seats[0])
    meet(at, *seats)
    for one in seats:
        one.agree()
    meet(at, *seats)
    seats[1].refuses = True
    at.receive(seats[1].send(), 0)
    seats[0].receive(at.receive(seats[0].send(), 0))

    seats = three(invitation)
    at = table(invitation, seats[0])
    meet(at, *seats)
    seats[1].refuses = True
    at.receive(seats[1].send(), 0)
    with raises_code(Refused, "pairing-rejected", match="offline"):
        seats[0].receive(at.receive(seats[0].send(), 0))


def test_the_count_of_devices_does_not_change_on_the_way(invitation):
    home, phone = seat(invitation, "home"), seat(invitation, "phone")
    meet(table(invitation, home), home, rounds=1)
    phone.receive(encode(ServerReply(RELEASE, "", "", "regtest", 3, ("home",))))
    with raises_code(Misbehaviour, "device-count-changed"):
        phone.receive(encode(ServerReply(RELEASE, "", "", "regtest", 2, ("home",))))


def test_openings_are_never_stored(invitation):
    seats = three(invitation)
    meet(table(invitation, seats[0]), *seats)
    agreed = seats[0].agree()
    assert seats[0].opening not in encode(agreed)
