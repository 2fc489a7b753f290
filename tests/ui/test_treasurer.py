"""A treasurer's dashboard asks for an upgrade only if a coordinator is older, and no fetch delays its freeze."""

from types import SimpleNamespace

import pytest
from worlds.world import World

from assent.ui.treasurer import Treasurer, _Link
from cluster.errors import PeerError
from cluster.protocol.messages.kinds import Kind


@pytest.mark.parametrize(
    ("revision", "greets", "code"),
    [(9, True, ""), (8, True, "upgrade-needed"), (9, False, "first-device-unreachable")],
)
def test_a_request_waits_for_the_coordinators_greeting(revision, greets, code, monkeypatch):
    monkeypatch.setattr("cluster.coordinator.coordinator.REVISION", revision.to_bytes(32, "big"))
    world = World(people={"ann": ("treasurer",)})
    world.hook = lambda envelope: [] if envelope.kind is Kind.HELLO else [envelope]
    world.restart("ann")
    link = object.__new__(_Link)
    link.person, link._fault = world.person("ann"), ""
    world.perform("ann", link.person.look(None, world.now, world.entropy()))
    assert world.run(lambda: link.person.is_loaded) and not link.person.relays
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

    link.connection = SimpleNamespace(rounds=lambda: range(2), send=lambda step: None, wait=wait)
    link._look()
    assert ended == [False, True] and not link._fault
