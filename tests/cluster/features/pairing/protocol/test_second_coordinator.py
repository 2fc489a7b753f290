"""The first computer that joins and stays on runs a second coordinator, and the first device cannot run that too."""

from __future__ import annotations

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.pairings import computer, fresh_invitation, meet, party, raises_code, seat, table, treasurer

from cluster.errors import Misbehaviour
from cluster.features.pairing.protocol.participant import Participant
from cluster.io.settings.files import profile_of_text
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.public_part import entry_of
from cluster.protocol.roster.roster import Roster

ELSEWHERE = "tcp://127.0.0.1:7811"


def offering(joiner, name="", endpoint=ELSEWHERE):
    coordinator = party("coordinator", name or f"{joiner.me.part.name}-coordinator", endpoint)
    joiner.me = dataclasses.replace(joiner.me, coordinator_file=coordinator.file)
    return joiner


def coordinators(device):
    return [entry.name for entry in device.read.roster.coordinators]


def test_the_first_computer_to_offer_one_runs_it_and_the_first_devices_comes_first():
    invitation = fresh_invitation()
    home, phone = seat(invitation, "home"), seat(invitation, "phone")
    desk, attic, spare = (offering(computer(invitation, name)) for name in ("desk", "attic", "spare"))
    meet(table(invitation, home, nodes=5), home, phone, desk, attic, spare)
    assert coordinators(phone) == ["home-coordinator", "desk-coordinator"]
    assert phone.read.second_host == "desk"
    assert phone.read.roster.coordinators[1] == entry_of(desk.me.coordinator)
    resumed = Participant.again(desk.meeting, desk.me, profile_of_text, desk.agree())
    assert resumed.read.digest == home.read.digest


def test_the_spare_runs_none():
    invitation = fresh_invitation()
    home, phone = seat(invitation, "home"), seat(invitation, "phone")
    meet(table(invitation, home), home, phone, offering(computer(invitation, "spare")))
    assert (coordinators(phone), phone.read.second_host) == (["home-coordinator"], "")


def test_the_other_of_two_computers_is_no_spare():
    invitation = fresh_invitation()
    home = seat(invitation, "home")
    meet(table(invitation, home, nodes=2), home, offering(computer(invitation, "desk")))
    assert home.read.second_host == "desk"


@pytest.mark.parametrize("offer", [{"name": "phone-coordinator"}, {"endpoint": "tcp://127.0.0.1:7711"}])
def test_an_offer_under_another_name_or_at_the_first_devices_address_is_left_out(offer):
    invitation = fresh_invitation()
    home, desk = seat(invitation, "home"), offering(computer(invitation, "desk"), **offer)
    meet(table(invitation, home, nodes=4), home, desk, seat(invitation, "phone"), seat(invitation, "spare"))
    assert coordinators(home) == ["home-coordinator"]


def test_a_treasurer_runs_none():
    invitation = fresh_invitation()
    home, people = (
        seat(invitation, "home"),
        [offering(treasurer(invitation, name)) for name in ("tara", "theo")],
    )
    meet(
        table(invitation, home, nodes=2, people=2, set_up="company"), home, *people, seat(invitation, "desk")
    )
    assert coordinators(home) == ["home-coordinator"]


def thiefs(name):
    return entry_of(party("coordinator", name, ELSEWHERE).part)


@pytest.mark.parametrize(
    ("change", "victim"),
    [
        (lambda second: (thiefs("desk-coordinator"),), 1),
        (lambda second: (replace(second, endpoint="tcp://127.0.0.1:7911"),), 1),
        (lambda second: (thiefs("phone-coordinator"),), 2),
        (lambda second: (thiefs("thief-coordinator"),), 2),
        (lambda second: (second, thiefs("home2-coordinator")), 2),
    ],
    ids=["other-keys", "other-address", "not-offered", "no-such-node", "a-third"],
)
def test_a_coordinator_that_its_device_did_not_offer_is_refused(change, victim):
    invitation = fresh_invitation()
    seats = seat(invitation, "home"), offering(computer(invitation, "desk")), seat(invitation, "phone")
    server = table(invitation, seats[0])
    make = server.make

    def changed(*devices):
        plan = make(*devices)
        roster = decode(plan.roster, Roster)
        first, second = roster.coordinators
        return replace(plan, roster=encode(replace(roster, coordinators=(first, *change(second)))))

    server.make = changed
    for device in seats:
        server.receive(device.send(), 0)
    with raises_code(Misbehaviour, "invalid-plan"):
        meet(server, seats[victim])
