"""Which computer offers to run the second coordinator, and where."""

from __future__ import annotations

import os
from dataclasses import replace

import pytest
from worlds.pairings import fresh_invitation, meet, raises_code, seat, table

from assent._device.directory.datadir import kdf_cost
from assent._device.directory.setup_progress import PROGRESS_VERSION, Progress
from assent._device.joining import join
from assent._device.joining.device import Device
from assent._device.joining.events import HostsCoordinator, OfferNotTaken
from assent._device.joining.join import CoordinatorOffer
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.own_address import address_towards
from cluster.process.party import opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.roster.public_part import read_public_part

INVITATION = fresh_invitation()
INVITED = Progress(PROGRESS_VERSION, str(INVITATION))


@pytest.fixture
def desk(tmp_path):
    datadir = DataDir(tmp_path / "desk", "regtest")
    datadir.create()
    device = Device(datadir, "node", "desk", Seed(os.urandom(32)), b"a passphrase", kdf_cost(19))
    device.make()
    return device


def endpoint(offer, device, progress=INVITED):
    file = offer.file(device, progress)
    return read_public_part(file).endpoint if file else ""


def paired(device, offer, *, is_last=False):
    home, phone = seat(INVITATION, "home"), seat(INVITATION, "phone")
    desk = seat(INVITATION, "desk", replace(device.me, coordinator_file=offer.file(device, INVITED)))
    meet(table(INVITATION, home), home, *((phone, desk) if is_last else (desk, phone)))
    return desk


def test_another_computer_on_the_local_network_offers_one_unless_its_owner_declines(desk, monkeypatch):
    monkeypatch.setattr(join, "address_towards", lambda host: "127.0.0.2")
    assert endpoint(CoordinatorOffer("", ""), desk) == "tcp://127.0.0.2:7711"
    assert endpoint(CoordinatorOffer("none", ""), desk) == ""
    desk.name = "x" * 20  # too long for a coordinator's name
    assert endpoint(CoordinatorOffer("", ""), desk) == ""


def test_the_first_devices_own_machine_offers_none(desk):
    assert endpoint(CoordinatorOffer("", ""), desk) == ""
    assert address_towards("localhost") == ""


def test_the_coordinator_gets_the_roster_and_a_repeated_join_keeps_the_approved_address(desk):
    offer, events = CoordinatorOffer("127.0.0.1:7811", ""), []
    participant = paired(desk, offer)
    for _ in range(2):
        offer.take_up(desk, participant.read, events.append)
    assert events == [HostsCoordinator("tcp://127.0.0.1:7811")] * 2
    with opened(desk.datadir_of("coordinator"), "coordinator") as party:
        assert party.roster == participant.read.roster
    approved = Progress(PROGRESS_VERSION, str(INVITATION), agreed=participant.agree())
    assert endpoint(CoordinatorOffer("", ""), desk, approved) == "tcp://127.0.0.1:7811"


def test_an_owner_is_told_that_the_offer_was_not_taken(desk):
    offer, events = CoordinatorOffer("127.0.0.1:7811", ""), []
    offer.take_up(desk, paired(desk, offer, is_last=True).read, events.append)
    assert events == [OfferNotTaken()]
    assert not desk.datadir_of("coordinator").path.exists()


def test_a_treasurer_cannot_offer_one():
    with raises_code(UsageError, "conflicting-options"):
        CoordinatorOffer("127.0.0.1:7811", "").check(is_treasurer=True)
