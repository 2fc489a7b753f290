# tier: quick
"""The alarms of the first device's node reach `notify`."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from assent.service import members
from cluster.admin.status_replies import Alarm


@pytest.fixture
def look(monkeypatch):
    """Return a function that lets the service see these alarms once, and returns the notices that it sends."""
    monkeypatch.setattr(members, "_ASK_ALARMS_EVERY_S", 0)
    follower = members.MemberFollower(print, None, None, SimpleNamespace(notify=[None]))

    def sees(*alarms: Alarm) -> list[tuple[str, str]]:
        told = []
        follower._send = lambda entry, notice: told.append((notice.about.code, notice.about.about))
        status = SimpleNamespace(heads=SimpleNamespace(alarms=alarms), channels=None)
        follower._notify_alarms(SimpleNamespace(status=lambda: status))
        return told

    return sees


@pytest.mark.parametrize("code", ["spent-unheard", "rollback", "chain-went-back", "of-a-later-release"])
def test_an_alarm_is_sent_at_once_and_again_only_if_it_returns(look, code):
    alarm = Alarm(code, "home", "")
    assert [look(alarm), look(alarm), look(), look(alarm)] == [[(code, "home")], [], [], [(code, "home")]]


def test_each_peer_has_its_own_alarm(look):
    first, second = (Alarm("peer-rolled-back", name, "") for name in ("phone", "spare"))
    look(first)
    assert look(first, second) == [("peer-rolled-back", "spare")]


def test_a_restart_and_a_locked_phone_are_no_news(look):
    unproven, silent = Alarm("rollback-unproven", "home", ""), Alarm("peer-hidden", "phone", "")
    assert [look(unproven, silent), look(silent), look(unproven, silent)] == [[], [], []]
    assert look(unproven, silent) == [("rollback-unproven", "home")]
