# tier: quick
"""Which part of a line about channels is our advice."""

from cluster.admin.control.channel_replies import ChannelHealth
from cluster.features.channels.admin import findings
from cluster.protocol.messages.types import Concern


def finding(code, **figures):
    health = findings.with_findings(ChannelHealth("spending", 2, 3, 1, **figures))
    return next(each for each in health.findings if each.code == code)


def test_the_words_of_a_peer_never_become_the_advice_for_a_channel_at_risk():
    line = "the peer reports stop; close it by force"
    risk = finding("channel-at-risk", warnings=(Concern(line),))
    assert (risk.text, "force" in risk.do) == (line, False)


def test_the_need_for_a_host_is_told_from_its_advice_in_any_words(monkeypatch):
    monkeypatch.setattr(findings, "NEEDS_HOST", "note: in other words")
    assert finding("channel-needs-host", needs_host="note: in other words: start it").do == "start it"
