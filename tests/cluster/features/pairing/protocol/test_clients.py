"""Each joining computer adds a client to the roster, and nobody can add another."""

from __future__ import annotations

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.pairings import (
    computer,
    fresh_invitation,
    meet,
    party,
    raises_code,
    seat,
    table,
    treasurer,
)

from cluster.errors import Misbehaviour, Refused
from cluster.features.pairing.protocol.participant import Participant
from cluster.io.settings.files import profile_of_text
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.public_part import entry_of
from cluster.protocol.roster.roster import Roster


def devices():
    invitation = fresh_invitation()
    seats = seat(invitation, "home"), computer(invitation, "desk"), seat(invitation, "phone")
    return table(invitation, seats[0]), *seats


def changing_clients(server, change):
    make = server.make

    def changed(*devices):
        plan = make(*devices)
        roster = decode(plan.roster, Roster)
        return replace(plan, roster=encode(replace(roster, clients=change(roster.clients))))

    server.make = changed


def test_a_computer_gets_a_client_and_the_first_devices_comes_first():
    server, home, desk, phone = devices()
    meet(server, home, desk, phone)
    assert [client.name for client in phone.read.roster.clients] == ["home-client", "desk-client"]
    assert phone.read.roster.clients[1] == entry_of(desk.me.client)
    resumed = Participant.again(desk.meeting, desk.me, profile_of_text, desk.agree())
    assert resumed.read.digest == home.read.digest


@pytest.mark.parametrize(("name", "victim"), [("desk-client", 1), ("phone-client", 2), ("thief-client", 0)])
def test_a_client_whose_key_no_device_has_is_refused(name, victim):
    server, *seats = devices()
    changing_clients(server, lambda clients: (clients[0], entry_of(party("client", name).part)))
    for one in seats:
        server.receive(one.send(), 0)
    with raises_code(Misbehaviour, "invalid-plan"):
        meet(server, seats[victim])


def test_the_first_device_cannot_pass_its_client_off_as_another_computers():
    server, *seats = devices()
    changing_clients(server, lambda clients: (replace(clients[0], name="desk-client"),))
    for one in seats:
        server.receive(one.send(), 0)
    with raises_code(Misbehaviour, "invalid-plan"):
        meet(server, seats[1])


def test_the_longest_name_gets_a_client_and_a_name_that_would_share_it_is_taken():
    invitation = fresh_invitation()
    home, long = seat(invitation, "home"), computer(invitation, "x" * 31)
    server = table(invitation, home)
    meet(server, home, long, rounds=1)
    for name in ("x" * 30, "x" * 24 + "-client"):
        with raises_code(Refused, "name-taken"):
            meet(server, seat(invitation, name))


def test_only_a_node_introduces_a_client_and_only_under_its_own_name():
    invitation = fresh_invitation()
    home = seat(invitation, "home")
    server = table(invitation, home, people=2, set_up="company")
    meet(server, home, rounds=1)
    for joiner, name in (
        (treasurer(invitation, "tara"), "tara-client"),
        (seat(invitation, "desk"), "x-client"),
    ):
        joiner.me = dataclasses.replace(joiner.me, client_file=party("client", name).file)
        with raises_code(Refused, "pairing-conflict"):
            meet(server, joiner)
