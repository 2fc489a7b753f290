# tier: quick
"""What comes and goes is told once while it lasts, also across a restart, and most of it again when it ends."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from msgspec import json

from assent._client.settings.service_config import NotifyConfig
from assent._device.monitoring.client_store import ClientStore
from assent._device.monitoring.readings import Reading, Role
from assent._device.monitoring.service_status import ServiceStatus
from assent._device.notifications.announcer import Announcer
from assent._device.notifications.conditions import Lasting
from assent._device.notifications.deaths import Death
from assent._device.notifications.findings import conditions_of, witnesses_of
from assent._device.notifications.state import Announced
from cluster.admin.control.status_replies import Alarm, Heads, NodeStatus, PeerShown

HERE = SimpleNamespace(network="regtest")
AWAY = {"first": "connecting"}


def node(*alarms, links=None, peers=(), frozen=""):
    heads = Heads(1, True, 0, (), "", None, tuple(peers), alarms)
    wallets = (SimpleNamespace(name="vault", wallet_id="00", frozen=frozen),)
    links = links or {"first": "connected"}
    status = NodeStatus(
        "node", "home", "regtest", 0, "", False, heads, (), (), wallets, 0, (), {}, (), (), links=links
    )
    return Reading(HERE, Role.NODE, "home", status=status)


def peer(name="office", heard_s=0, frozen=()):
    return PeerShown(name, heard_s, False, "", frozen=frozen)


def standby(**store):
    return Reading(
        HERE, Role.SERVICE, "c", status=ServiceStatus({}, None), store=ClientStore("", "standby", "", **store)
    )


def down(role, failure="not-running"):
    return Reading(HERE, role, "home", failure=failure)


class Device:
    def __init__(self):
        self.known, self.lasting, self.now_s = Announced(0), Lasting(), 0

    @property
    def announcer(self):
        return Announcer(SimpleNamespace(entry=NotifyConfig()), self.known, 0)

    def restart(self):
        self.known, self.lasting = json.decode(json.encode(self.known), type=Announced), Lasting()

    def sees(self, *readings, for_s=0):
        """Look every 15 seconds, and return the types of the new messages."""
        for _ in range(1 + for_s // 15):
            self.now_s += 15
            computers = lambda names: [name for name in names if name != "phone"]  # noqa: E731
            self.lasting.note(conditions_of(readings, computers), witnesses_of(readings), self.now_s)
            self.announcer.tell_conditions(self.lasting)
        return self.taken()

    def taken(self):
        self.sent, self.known.waiting = self.known.waiting, []
        return [message.type for message in self.sent]


@pytest.fixture
def device():
    return Device()


@pytest.mark.parametrize("code", ["rollback", "chain-went-back", "of-a-later-release"])
def test_an_alarm_is_sent_at_once_and_again_only_if_it_returns(device, code):
    alarmed = node(Alarm(code, "home", ""))
    assert (device.sees(alarmed), device.sees(alarmed, for_s=3600)) == (["alarm"], [])
    assert (device.sees(node(), for_s=600), device.sees(alarmed)) == ([], ["alarm"])


def test_an_alarm_is_not_repeated_after_a_restart_although_the_node_takes_minutes_to_raise_it_again(device):
    alarmed = node(Alarm("chain-stands-still", "home", ""))
    device.sees(alarmed)
    device.restart()
    assert device.sees(down(Role.NODE), for_s=3600) == ["trouble"]
    assert device.sees(node(), for_s=180) + device.sees(alarmed) == ["trouble-ended"]


def test_each_peer_has_its_own_alarm(device):
    first, second = (Alarm("peer-rolled-back", name, "") for name in ("phone", "spare"))
    device.sees(node(first))
    assert (device.sees(node(first, second)), device.sent[0].data.about) == (["alarm"], "spare")


def test_a_restart_and_a_locked_phone_are_no_news(device):
    unproven, silent = Alarm("rollback-unproven", "home", ""), Alarm("peer-hidden", "phone", "")
    assert (
        device.sees(node(unproven, silent)) + device.sees(node(silent)) + device.sees(node(unproven, silent))
        == []
    )
    assert device.sees(node(unproven, silent), for_s=30) == ["alarm"]


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ([node(links=AWAY), standby(is_writer_silent=False)], "coordinator-unreachable"),
        ([node(), standby(is_writer_silent=True)], "writer-silent"),
        ([node(), standby(trouble="refused at /secret/path")], "state-store-failing"),
        ([node(), down(Role.SERVICE, "control-timeout")], "not-answering"),
    ],
)
def test_payouts_that_have_stopped_are_told_once_and_so_is_the_end(device, fault, code):
    well = node(), standby(is_writer_silent=False)
    assert device.sees(*fault, for_s=45) + device.sees(*well) == []
    assert (device.sees(*fault, for_s=60), device.sent[0].data["code"]) == (["trouble"], code)
    assert device.sent[0].is_urgent and "secret" not in device.sent[0].text
    device.restart()
    assert device.sees(*well) + device.sees(*fault, for_s=1800) == []
    assert device.sees(*well, for_s=75) == ["trouble-ended"]


def test_a_silent_writer_is_not_called_well_while_the_standby_cannot_see_it(device):
    assert device.sees(standby(is_writer_silent=True), for_s=60) == ["trouble"]
    assert device.sees(standby(trouble="down"), for_s=600) == ["trouble"]
    assert (device.sees(standby(), for_s=600), device.sent[0].data["code"]) == (
        ["trouble-ended"],
        "state-store-failing",
    )


@pytest.mark.parametrize("heard_s", [60, None])
def test_a_missing_computer_is_told_within_minutes_and_so_is_its_return(device, heard_s):
    silent = node(peers=[peer(name, heard_s) for name in ("office", "spare", "phone")])
    assert device.sees(silent, for_s=105) == []
    assert (device.sees(silent, for_s=3600), device.sent[0].data) == (["node-missing"], {"node": "office"})
    assert device.sees(node(links=AWAY), for_s=600) == ["trouble"]
    assert sorted(device.sees(node(peers=[peer()]), for_s=75)) == ["node-returned", "trouble-ended"]


def test_a_freeze_at_another_node_is_told_unless_this_one_is_frozen_too(device):
    there = [peer(frozen=("vault",))]
    assert device.sees(node(peers=there, frozen="by ann"), for_s=600) + device.sees(node(peers=there)) == []
    assert device.sees(node(peers=there), for_s=600) == ["freeze"]
    assert device.sees(node(peers=there, frozen="by ann"), for_s=600) == []
    assert device.sees(node(peers=[peer()]), for_s=75) == ["thaw"]


def test_each_change_of_the_writer_is_told_once(device):
    told = []
    for role in ("", "standby", "standby", "writer", "writer", "standby", ""):
        device.restart()
        device.announcer.tell_role(role)
        told.append(device.taken())
    assert told == [[], [], [], ["takeover"], [], ["takeover"], ["takeover"]]


def test_a_process_that_is_killed_again_and_again_is_told_once_an_hour(device):
    deaths = [Death("node", minute * 60_000, "was killed", True) for minute in range(0, 120, 5)]
    for _ in range(2):
        device.announcer.tell_deaths(deaths)
    assert device.taken() == ["process-ended"] * 2
