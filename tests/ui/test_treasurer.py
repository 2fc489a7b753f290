"""A treasurer's dashboard asks for an upgrade only if a coordinator is refused, and no fetch delays its freeze."""

from types import SimpleNamespace

import pytest
from worlds.office import Office
from worlds.world import World

from assent.ui.treasurer import Treasurer, _Link
from cluster.admin.signing.request_details import approvals_at_approver
from cluster.errors import PeerError
from cluster.process.device_connection import PersonConnection
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.release import RELEASE


@pytest.mark.parametrize(
    ("release", "greets", "code"),
    [
        (RELEASE, True, ""),
        (RELEASE + 1, True, "upgrade-needed"),
        (RELEASE, False, "first-device-unreachable"),
    ],
)
def test_a_request_waits_for_the_coordinators_greeting(release, greets, code, monkeypatch):
    monkeypatch.setattr("cluster.coordinator.coordinator.RELEASE_ID", release.to_bytes(32, "big"))
    world = World(people={"ann": ("treasurer",)})
    world.hook = lambda envelope: [] if envelope.kind is Kind.HELLO else [envelope]
    world.restart("ann")
    link = object.__new__(_Link)
    link.person, link._fault = world.person("ann"), ""
    world.perform("ann", link.person.look(None, world.now, world.entropy()))
    assert not world.run(lambda: link.person.relays, ms=3_000)
    if greets:
        world.hook = lambda envelope: [envelope]
    link.connection = SimpleNamespace(
        wait=lambda until, timeout_s: world.run(until, ms=int(timeout_s * 1000))
    )
    try:
        link._await_relay()
    except PeerError as error:
        failed = error.code
    else:
        failed = ""
    assert failed == code


def test_a_freeze_ends_a_running_fetch():
    treasurer, link, ended = Treasurer(None, None, None), object.__new__(_Link), []
    treasurer._link, treasurer._run = link, lambda task: None
    link.person, link._fault, link._look_at_s = World(people={"ann": ("treasurer",)}).person("ann"), "", 0

    def wait(until, timeout_s):
        ended.append(until())
        treasurer.ask({"do": "freeze"}, None)
        ended.append(until())

    link.connection = SimpleNamespace(rounds=lambda until: range(2), send=lambda step: None, wait=wait)
    link._look()
    assert ended == [False, True] and not link._fault


def test_a_freeze_ends_the_wait_for_a_spare_coordinator_that_is_off():
    link, connection, ended = object.__new__(_Link), object.__new__(PersonConnection), []
    link.person = connection.person = World(people={"ann": ("treasurer",)}).person("ann")
    link.connection, link._fault, link._look_at_s, link._catch_up = connection, "", 0, lambda: None

    def connected():
        link.has_freeze_waiting = True
        return False

    def wait(until, timeout_s=None):
        until()
        if link.has_freeze_waiting:
            ended.append(until())

    connection._endpoints = {
        b"spare": SimpleNamespace(connected=connected, is_dialling=lambda: True, state=None)
    }
    connection._driver, connection.wait, connection.send = SimpleNamespace(run=wait), wait, lambda step: None
    connection.meanwhile, connection._meanwhile_s = None, 0.0
    link._look()
    assert ended == [True, True]


def test_a_payment_that_others_have_approved_stays_before_her_while_she_can_object():
    office = Office().pays("wed 10:00")
    office.reply("ann", "ben")
    link = object.__new__(_Link)
    link.person = office.person("sue")
    office.perform("sue", link.person.look(None, office.now, office.entropy()))
    office.run(ms=1_000)
    [view] = link.person.views.values()
    assert not approvals_at_approver(link.person, view).wait_for("sue")
    assert link._concerns_her(view)
