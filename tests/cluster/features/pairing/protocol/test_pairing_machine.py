"""The pairing state machine that all three kinds of device share."""

from __future__ import annotations

import os

import pytest
from msgspec.structs import replace
from worlds.pairings import READY, fresh_invitation, party, raises_code, seat, table

from cluster.errors import ConfigError, PeerError
from cluster.features.pairing.protocol.messages import ServerReply, read_device_message
from cluster.features.pairing.protocol.pairing import (
    Abort,
    Accept,
    ApprovalsMissing,
    Compare,
    Done,
    Pairing,
    PlanNotStored,
    RepeatedOpenings,
    Send,
    ServerSilent,
    check_network,
)
from cluster.features.pairing.protocol.planning import PairingSetup, RequestedWallet
from cluster.features.pairing.protocol.progress import PROGRESS_VERSION, Progress
from cluster.io.settings.files import profile_of_text
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE


class Device:
    """A driver whose disk is a byte string. It checks that nothing is sent before it is stored."""

    def __init__(self, invitation, name, unanswered=0):
        self.me, self.setup, self.notices = party("node", name), None, []
        self.disk = encode(Progress(PROGRESS_VERSION, str(invitation), unanswered=unanswered))
        self.restart()

    @property
    def stored(self) -> Progress:
        return decode(self.disk, Progress)

    def restart(self):
        self.pairing = Pairing.begin(self.me, self.stored, os.urandom(32), profile_of_text, self.setup)

    def step(self, server):
        step = self.pairing.step()
        self.disk = self.disk if step.store is None else encode(step.store)
        self.notices += step.notices
        match step.action:
            case Send(message) | Done(_, message):
                sent = read_device_message(message)[0]
                assert not sent.opening or self.stored.unanswered or self.stored.agreed
                assert not sent.yes or self.stored.agreed.yes == sent.yes
                assert not sent.kept or self.stored.accepted
                self.pairing.receive(server.receive(message, 0))
            case Accept(_, progress):
                self.disk = encode(progress)
                self.pairing.accepted()
        return step.action

    def types_code_of(self, other) -> bool:
        return self.pairing.enter_code(other.me.part.name, " ".join(other.pairing.participant.own))


def run(server, *devices):
    """Step the devices until nothing changes, and return their last actions."""
    for _ in range(6):
        actions = [device.step(server) for device in devices]
    return actions


def comparing(unanswered=0):
    invitation = fresh_invitation()
    home, phone = Device(invitation, "home"), Device(invitation, "phone", unanswered)
    server = table(invitation, seat(invitation, "home", home.me), nodes=2)
    home.setup = PairingSetup(RequestedWallet("solo", "savings", 2), 2, 0, server.wanted.beside, READY)
    home.restart()
    assert all(isinstance(action, Compare) for action in run(server, home, phone))
    return server, home, phone


def trouble(code: str) -> bytes:
    return encode(ServerReply(RELEASE, code, "", "regtest", 2, ()))


@pytest.mark.parametrize("restarts", [False, True])
def test_two_devices_pair_and_resume_from_their_stored_progress(restarts):
    server, home, phone = comparing()
    assert home.types_code_of(phone)
    run(server, home)
    assert ApprovalsMissing(("phone",)) in home.notices
    assert not home.stored.accepted
    assert phone.types_code_of(home)
    phone.step(server)
    if restarts:
        home.restart(), phone.restart()
    assert isinstance(run(server, home)[0], Send), (
        "the first device waits until the other has stored the plan"
    )
    assert home.notices[-1] == PlanNotStored(("phone",))
    first, second = run(server, home, phone)
    assert isinstance(first, Done)
    assert first.plan.exact == second.plan.exact
    assert server.is_done


def test_only_an_approval_resets_the_count_of_openings():
    """Otherwise a server could let the codes through once, abort, and keep guessing without a warning."""
    server, home, phone = comparing(unanswered=3)
    assert RepeatedOpenings(3) in phone.notices
    assert (phone.stored.unanswered, phone.step(server).suspicious_openings) == (4, 4)
    assert home.step(server).suspicious_openings == 0
    phone.types_code_of(home)
    phone.step(server)
    assert phone.stored.unanswered == 0


def test_a_second_wrong_code_rejects_for_all_and_discards_the_invitation():
    server, home, phone = comparing()
    home.types_code_of(phone)
    assert not phone.pairing.enter_code("home", "x y")
    assert isinstance(phone.step(server), Compare)
    assert not phone.pairing.enter_code("home", "x y")
    assert not phone.types_code_of(home), "the right code comes too late"
    for device, action in zip((home, phone), run(server, home, phone), strict=True):
        assert action.error.code == "pairing-rejected"
        assert (device.stored.invitation, device.stored.agreed) == ("", None)


def test_only_the_first_device_believes_that_a_restart_explains_its_rejection():
    server, home, phone = comparing()
    for device, code in ((home, "device-restarted"), (phone, "pairing-rejected")):
        device.pairing.reject()
        device.pairing.receive(trouble("began-anew"))
        assert device.step(server).error.code == code
        assert bool(device.stored.invitation) == (device is home)


def test_a_rejection_is_stored_even_if_the_server_is_silent():
    server, _, phone = comparing()
    phone.pairing.reject()
    phone.pairing.no_reply(PeerError("no reply"))
    assert isinstance(phone.step(server), Abort)
    assert phone.stored.invitation == ""


def test_neither_the_server_nor_a_late_rejection_undoes_a_stored_plan():
    server, home, phone = comparing()
    home.types_code_of(phone), phone.types_code_of(home)
    run(server, home, phone)
    before = phone.disk
    phone.pairing.reject()
    assert isinstance(phone.step(server), Done)
    phone.pairing.receive(trouble("words-differ"))
    assert isinstance(phone.step(server), Abort)
    assert phone.disk == before


def test_misbehaviour_ends_the_pairing_for_good():
    server, home, phone = comparing()
    phone.pairing.receive(encode(replace(phone.pairing.participant.heard, plan=b"another")))
    assert not phone.types_code_of(home)
    assert run(server, phone)[0].error.code == "plan-changed"


def test_silence_is_an_error_at_first_and_later_is_reported_once():
    with pytest.raises(PeerError):
        Device(fresh_invitation(), "phone").pairing.no_reply(PeerError("no reply"))
    _, _, phone = comparing()
    phone.pairing.no_reply(PeerError("no reply")), phone.pairing.no_reply(PeerError("no reply"))
    assert phone.pairing.step().notices == (ServerSilent(),)


def test_a_device_may_be_renamed_only_before_it_has_a_plan():
    assert Device(fresh_invitation(), "phone").pairing.may_rename
    assert not comparing()[2].pairing.may_rename


@pytest.mark.parametrize(
    ("network", "requested", "code"),
    [
        ("moon", None, "wrong-network"),
        ("signet", "regtest", "wrong-network"),
    ],
)
def test_unusable_networks_are_refused(network, requested, code):
    with raises_code(ConfigError, code):
        check_network(network, requested)
