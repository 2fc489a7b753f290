"""The networked driver of a pairing: what it stores, when it renames a device, and what `assent status` shows."""

from __future__ import annotations

import dataclasses
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
from e2e.tour import free_port
from msgspec.structs import replace
from worlds.pairings import fresh_invitation, seat, table

from assent._device.directory.datadir import kdf_cost
from assent._device.directory.setup_progress import (
    PROGRESS_VERSION,
    Invited,
    Progress,
    load_progress,
    store_progress,
)
from assent._device.joining import join
from assent._device.joining.device import Device
from assent._device.joining.driver import Driver, begin_pairing
from assent._device.joining.events import InvitationReused, RepeatedAttempts
from assent._device.joining.join import CoordinatorOffer
from assent.cli.joining.status import awaited
from assent.events import ignore
from cluster.errors import PeerError, Refused
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.features.pairing.protocol.pairing import SUSPICIOUS_OPENINGS
from cluster.features.pairing.protocol.participant import PairingOver
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.pairing import PairingListener
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.release import RELEASE

DEFAULT_OFFER = CoordinatorOffer("", "")


def connection(receive):
    """Return a connection whose replies come from `receive`."""
    return SimpleNamespace(ask=lambda message, patience_s: receive(message))


@pytest.fixture
def phone(tmp_path: Path) -> Device:
    datadir = DataDir(tmp_path / "phone", "regtest")
    datadir.create()
    device = Device(datadir, "node", "phone", Seed(os.urandom(32)), b"a passphrase", kdf_cost(19))
    device.make()
    return device


def test_each_opening_is_stored_as_counted_before_it_is_sent(phone):
    """A malicious server answers the first message with the plan, withholds the codes, and retries."""
    invitation, events = fresh_invitation(), []
    progress = Progress(PROGRESS_VERSION, str(invitation))
    for attempt in range(1, SUSPICIOUS_OPENINGS + 2):
        home = seat(invitation, "home")
        server = table(invitation, home, nodes=2)
        server.receive(home.send(), 0)

        def withholding(message, server=server):
            reply = server.receive(message, 0)
            if any(device.opening for device in server._devices.values()):
                raise KeyboardInterrupt  # no reply comes, and the owner gives up
            return reply

        with pytest.raises(KeyboardInterrupt):
            Driver(phone, connection(withholding), None, events.append).run(begin_pairing(phone, progress))
        progress = load_progress(phone.datadir, "node", Progress)
        assert progress.unanswered == attempt
    assert [event for event in events if isinstance(event, RepeatedAttempts)] == [RepeatedAttempts(3)]


def approved(phone: Device) -> Progress:
    """Return the progress of a phone whose command was interrupted after its owner approved."""
    invitation = fresh_invitation()
    home, own = seat(invitation, "home"), seat(invitation, "phone", phone.me)
    server = table(invitation, home, nodes=2)
    for _ in range(3):
        for participant in (home, own):
            participant.receive(server.receive(participant.send(), 0))
    return Progress(PROGRESS_VERSION, str(invitation), on_paper=True, agreed=own.agree())


def restarted(message: bytes) -> bytes:
    return encode(ServerReply(RELEASE, "other-plan", "", "regtest", 2, ()))


def test_an_approval_of_an_aborted_pairing_is_forgotten(phone):
    with pytest.raises(PairingOver):
        Driver(phone, connection(restarted), None, ignore).run(begin_pairing(phone, approved(phone)))
    progress = load_progress(phone.datadir, "node", Progress)
    assert progress.agreed is None
    assert begin_pairing(phone, progress).participant.opening, "it can join again with a new opening"


def test_a_new_invitation_replaces_an_approved_one_only_once_its_server_answers(phone, monkeypatch):
    """The device missed the rejection of its pairing, and the first device now has another invitation."""
    progress, invitation = approved(phone), fresh_invitation()
    store_progress(phone.datadir, "node", progress)
    owner = SimpleNamespace(unlock=lambda datadir: (phone.passphrase, phone.seed))
    options = join.JoinOptions(phone.datadir.root, "regtest", str(invitation))

    def silent(message):
        raise PeerError("no reply")

    def serving(receive):
        return lambda to, socks: nullcontext(connection(receive if to == invitation else silent))

    monkeypatch.setattr(join, "connect", serving(silent))
    with pytest.raises(PeerError, match="if it shows a new invitation"):
        join.join_wallet(options, owner, ignore, pytest.fail)
    events = []
    join._find_pairing(join.JoinOptions(options.root, options.network), owner, events.append)
    assert events == [InvitationReused(Invitation.read(progress.invitation).where)]
    assert load_progress(phone.datadir, "node", Progress) == progress
    monkeypatch.setattr(join, "connect", serving(restarted))
    with pytest.raises(PairingOver):
        join.join_wallet(options, owner, ignore, pytest.fail)
    assert load_progress(phone.datadir, "node", Progress) == replace(
        progress, invitation=str(invitation), agreed=None
    )


def test_where_the_first_device_was_reached_is_not_forgotten(phone, monkeypatch):
    """Otherwise a device killed just after the last approval would keep connecting to an unreachable address."""
    monkeypatch.setattr("cluster.io.transport.pairing.LARGEST_MESSAGE_S", 0.1)
    progress, port = approved(phone), free_port()
    corrected = Invitation(f"127.0.0.1:{port}", Invitation.read(progress.invitation).secret)
    progress = replace(progress, accepted=True, invitation=str(corrected))
    with PairingListener(corrected.endpoint, corrected.line_key.secret):
        join._pair(phone, progress, None, ignore, DEFAULT_OFFER)
    assert read_config(phone.datadir).coordinators == {"home-coordinator": corrected.endpoint}


@pytest.mark.parametrize("is_half_renamed", [False, True])
def test_a_name_that_was_taken_meanwhile_costs_no_seed_phrase(phone, is_half_renamed):
    """Two owners join at once, and both accept the suggested name."""
    invitation, identity = fresh_invitation(), phone.part().identity
    home = seat(invitation, "home")
    server = table(invitation, home)
    for participant in (home, seat(invitation, "phone")):
        server.receive(participant.send(), 0)
    answers = [] if is_half_renamed else ["home", ""]
    if is_half_renamed:
        phone.name = "offline"
        phone.settle(lambda config: dataclasses.replace(config, name="offline"))

    def interrupt():
        raise KeyboardInterrupt

    owner = SimpleNamespace(device_name=lambda suggestion: answers.pop(0) or suggestion)
    driver = Driver(phone, connection(lambda message: server.receive(message, 0)), owner, ignore, interrupt)
    with pytest.raises(KeyboardInterrupt):
        join._run_under_free_name(driver, Progress(PROGRESS_VERSION, str(invitation)), DEFAULT_OFFER)
    assert [part.name for part in server._parts.values()] == ["home", "phone", "offline"]
    assert (read_config(phone.datadir).name, phone.part().identity, answers) == ("offline", identity, [])


def test_no_server_renames_a_device_after_its_approval(phone):
    taken = connection(lambda message: encode(ServerReply(RELEASE, "name", "phone", "regtest", 2, ())))
    with pytest.raises(Refused) as caught:
        join._run_under_free_name(Driver(phone, taken, None, ignore), approved(phone), DEFAULT_OFFER)
    assert caught.value.code == "name-taken"


@pytest.mark.parametrize(
    ("others", "says"),
    [
        (["laptop"], "here: phone, laptop\n  waiting for 1 more"),
        (["laptop", "offline"], "waiting for the approval at phone, laptop, offline"),
    ],
)
def test_status_counts_those_who_have_come(phone, others, says):
    invitation = Invitation(f"127.0.0.1:{free_port()}", os.urandom(16))
    first, beside = seat(invitation, "phone", phone.me), phone.datadir_of("coordinator")
    at = table(invitation, first)
    for one in (first, *(seat(invitation, name) for name in others)):
        at.receive(one.send(), 0)
    beside.create()
    store_progress(phone.datadir, "node", Progress(PROGRESS_VERSION))
    invited = Invited(PROGRESS_VERSION, str(invitation), "", "solo", "savings", 2, 3, 0, 1, bytes(32))
    store_progress(beside, "coordinator", invited)
    with (
        PairingListener(invitation.endpoint, invitation.line_key.secret) as gateway,
        ThreadPoolExecutor() as pool,
    ):
        status = pool.submit(awaited, phone.datadir)
        while not status.done():
            gateway.answer(lambda message: at.receive(message, 0), 20)
    assert says in status.result()[1]
