"""A device at the table, as `assent start` and `assent join` sit there: what it counts, and what it forgets."""

from __future__ import annotations

import dataclasses
import io
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from e2e.tour import free_port
from msgspec.structs import replace
from worlds.pairings import fresh_invitation, seat, table

from assent._device.datadir import kdf_cost
from assent._device.joining.awaited import awaited
from assent._device.joining.device import Device
from assent._device.joining.progress import PROGRESS_VERSION, Invited, Progress, keep, kept
from assent.cli.call import Call
from assent.cli.joining.join import _agreed, _seated
from assent.cli.joining.pairing import OFTEN, Pairing
from assent.cli.output import Output
from cluster.errors import Refused
from cluster.joining.invitation import Invitation
from cluster.joining.messages import Heard
from cluster.joining.participant import PairingOver
from cluster.keys.seed import Seed
from cluster.messages.codec import encode
from cluster.process.config import read_config
from cluster.storage.datadir import DataDir
from cluster.transport.pairing import PairingListener

CALL = Call(Output(as_json=False), None, None)


class Line:
    """A line to a table, which hears and says whatever a test wants."""

    def __init__(self, receive):
        self.receive = receive

    def ask(self, message, patience_s):
        return self.receive(message)


@pytest.fixture
def phone(tmp_path: Path) -> Device:
    datadir = DataDir(tmp_path / "phone", "regtest")
    datadir.create()
    device = Device(datadir, "node", "phone", Seed(os.urandom(32)), b"a passphrase", kdf_cost(19))
    device.make()
    return device


def test_each_opening_is_counted_however_early_the_plan_comes(phone, capsys):
    """A liar answers the first message with the plan, hides the words, and tries until they fit."""
    invitation = fresh_invitation()
    progress = Progress(PROGRESS_VERSION, str(invitation))
    for tried in range(1, OFTEN + 2):
        home = seat(invitation, "home")
        at = table(invitation, home, nodes=2)
        at.receive(home.send(), 0)

        def silent(message, at=at):
            answer = at.receive(message, 0)
            if any(one.opening for one in at._sitting.values()):
                raise KeyboardInterrupt  # nothing comes any more, and the owner gives up
            return answer

        pairing = Pairing.of(CALL, phone, Line(silent), progress)
        pairing.sit()
        with pytest.raises(KeyboardInterrupt):
            pairing.agree()
        progress = kept(phone.datadir, "node", Progress)
        assert progress.unanswered == tried
    assert "somebody may be trying until the words fit" in capsys.readouterr().err


def agreed(phone: Device) -> Progress:
    """The phone's owner has said yes, and the command was interrupted."""
    invitation = fresh_invitation()
    home, own = seat(invitation, "home"), seat(invitation, "phone", phone.me)
    at = table(invitation, home, nodes=2)
    for _ in range(3):
        for one in (home, own):
            one.receive(at.receive(one.send(), 0))
    return Progress(PROGRESS_VERSION, str(invitation), agreed=own.agree())


def over(message: bytes) -> bytes:
    return encode(Heard(1, "other-plan", "", "regtest", 2, ()))


def test_a_yes_to_what_is_over_does_not_stand_in_the_way(phone):
    """The first device began anew meanwhile, and says: the same command again."""
    progress = agreed(phone)
    with pytest.raises(PairingOver):
        Pairing.of(CALL, phone, Line(over), progress).sit()
    progress = kept(phone.datadir, "node", Progress)
    assert progress.agreed is None
    assert Pairing.of(CALL, phone, Line(over), progress).seat.opening, "it can sit down as a new one"


def test_no_table_ends_what_stands_on_the_disk(phone):
    progress = replace(agreed(phone), accepted=True)
    pairing = Pairing.of(CALL, phone, Line(over), progress)
    with pytest.raises(Refused):
        pairing.agree()
    assert pairing.progress == progress


def test_where_the_first_device_was_reached_is_not_forgotten(phone, monkeypatch):
    """A kill between the last yes and that line: else this device dials for ever where nobody can reach it."""
    monkeypatch.setattr("assent.cli.joining.pairing.TOLD_S", 0.1)
    progress, port = agreed(phone), free_port()
    corrected = Invitation(f"127.0.0.1:{port}", Invitation.read(progress.invitation).secret)
    progress = replace(progress, accepted=True, invitation=str(corrected))
    with PairingListener(corrected.endpoint, corrected.line_key.secret):
        _agreed(CALL, phone, progress)
    assert read_config(phone.datadir).coordinators == {"home-coordinator": corrected.endpoint}


@pytest.mark.parametrize("is_half_renamed", [False, True])
def test_a_name_that_was_taken_meanwhile_costs_no_seed_phrase(phone, monkeypatch, is_half_renamed):
    """Two owners join at once, and both take the name that is proposed."""
    invitation, identity = fresh_invitation(), phone.part().identity
    home = seat(invitation, "home")
    at = table(invitation, home)
    for one in (home, seat(invitation, "phone")):
        at.receive(one.send(), 0)
    if is_half_renamed:
        phone.name = "offline"
        phone.settle(lambda config: dataclasses.replace(config, name="offline"))
    else:
        monkeypatch.setattr("sys.stdin", io.StringIO("home\n\n"))
    line = Line(lambda message: at.receive(message, 0))
    pairing = _seated(CALL, phone, line, Progress(PROGRESS_VERSION, str(invitation)))
    assert pairing.seat.heard.names == ("home", "phone", "offline")
    assert (read_config(phone.datadir).name, phone.part().identity) == ("offline", identity)


def test_no_table_renames_a_device_after_its_yes(phone):
    line = Line(lambda message: encode(Heard(1, "name", "phone", "regtest", 2, ())))
    with pytest.raises(Refused, match="there is a phone already"):
        _seated(CALL, phone, line, agreed(phone))


@pytest.mark.parametrize(
    ("others", "says"),
    [
        (["laptop"], "here: phone, laptop\n  waiting for 1 more"),
        (["laptop", "offline"], "waiting for the yes at phone, laptop, offline"),
    ],
)
def test_status_counts_those_who_have_come(phone, others, says):
    invitation = Invitation(f"127.0.0.1:{free_port()}", os.urandom(16))
    first, beside = seat(invitation, "phone", phone.me), phone.datadir_of("coordinator")
    at = table(invitation, first)
    for one in (first, *(seat(invitation, name) for name in others)):
        at.receive(one.send(), 0)
    beside.create()
    keep(phone.datadir, "node", Progress(PROGRESS_VERSION))
    invited = Invited(PROGRESS_VERSION, str(invitation), "", "solo", "savings", 2, 3, 0, 1, bytes(32))
    keep(beside, "coordinator", invited)
    with (
        PairingListener(invitation.endpoint, invitation.line_key.secret) as gateway,
        ThreadPoolExecutor() as pool,
    ):
        status = pool.submit(awaited, phone.datadir)
        while not status.done():
            gateway.answer(lambda message: at.receive(message, 0), 20)
    assert says in status.result()[1]
