"""Each joining computer adds a client to the roster, and nobody can add another."""

from __future__ import annotations

import dataclasses
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from worlds.pairings import (
    READY,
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
from cluster.features.pairing.protocol.messages import ServerReply, read_device_message
from cluster.features.pairing.protocol.pairing_server import PairingServer
from cluster.features.pairing.protocol.participant import Participant
from cluster.features.pairing.protocol.set_ups import built_in_name, for_release
from cluster.io.settings.files import profile_of_text
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.public_part import entry_of
from cluster.protocol.roster.roster import Roster


def devices():
    invitation = fresh_invitation()
    seats = seat(invitation, "home"), computer(invitation, "desk"), seat(invitation, "phone")
    return table(invitation, seats[0]), *seats


def changing_clients(server, change, version=2):
    make = server.make

    def changed(*devices):
        plan = make(*devices)
        roster = decode(plan.roster, Roster)
        return replace(plan, version=version, roster=encode(replace(roster, clients=change(roster.clients))))

    server.make = changed


@pytest.mark.parametrize("has_older", [False, True])
def test_a_wallet_gets_todays_policies_unless_a_device_cannot_read_them(has_older):
    server, home, desk, phone = devices()
    if has_older:
        server.wanted = dataclasses.replace(server.wanted, air_gapped=("phone",))

        class Older:
            receive = staticmethod(phone.receive)

            def send(self):
                with patch("cluster.features.pairing.protocol.participant.CURRENT", b""):
                    return phone.send()

    meet(server, home, desk, Older() if has_older else phone)
    assert home.words is not None
    assert ("counts: unasked" in home.read.plan.policies[0]) != has_older
    for node, text in zip(home.read.roster.nodes, home.read.plan.policies, strict=True):
        assert built_in_name("solo", node, text, home.read.roster, READY)


@pytest.mark.parametrize("has_older", [False, True])
def test_a_company_gets_change_amounts_unless_a_device_is_of_release_14(has_older):
    server, home, desk, phone = devices()
    make, releases = server.make, []
    server.make = lambda *arguments: releases.append(arguments[-1]) or make(*arguments)
    meet(server, home, desk, rounds=1)
    with patch("cluster.features.pairing.protocol.participant.SINCE_15", b"" if has_older else b"\t\t"):
        meet(server, phone, rounds=1)
    [release] = releases
    assert profile_of_text(for_release(READY, release)["company"]).change.amounts != has_older


def test_a_device_of_release_13_is_refused_at_once_and_joins_after_its_upgrade():
    server, home, desk, phone = devices()
    meet(server, home, phone, rounds=1)
    with (
        patch("cluster.features.pairing.protocol.participant.CURRENT", b""),
        raises_code(Refused, "pairing-version"),
    ):
        meet(server, desk, rounds=1)
    meet(server, home, desk, phone)
    assert desk.words == home.words is not None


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


def test_a_computer_joins_an_older_first_device_without_a_client():
    server, home, desk, phone = devices()
    changing_clients(server, lambda clients: clients, version=1)

    class Older:
        def receive(self, message, now_ms):
            try:
                read_device_message(message)
            except ValueError:
                message = b"unreadable"
            return encode(replace(decode(server.receive(message, now_ms), ServerReply), version=1))

    meet(Older(), home, desk, phone, rounds=5)
    assert desk.words == home.words is not None
    assert len(desk.read.roster.clients) == 1


def test_older_devices_see_another_version_unless_they_are_finishing_an_older_plan():
    server, home, _, phone = devices()
    assert decode(server.receive(b"", 0), ServerReply).version == 2
    changing_clients(server, lambda clients: clients, version=1)
    meet(server, home, phone, seat(home, "desk"))
    home.agree()
    meet(server, home, rounds=1)
    resumed = PairingServer.again(server.meeting, server.wanted, server.make, server.to_keep)
    assert decode(resumed.receive(phone.send(), 0), ServerReply).version == 1
