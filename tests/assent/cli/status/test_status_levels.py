# tier: quick
"""The colour of a line of `assent status` comes from its facts, whatever it says."""

import pytest
from msgspec import convert
from msgspec.structs import replace
from worlds.world import World

from assent.cli.status import member_status
from assent.cli.status.status import _level, _lines
from assent.events import Level
from cluster.admin.control.channel_replies import ChannelFinding, ChannelHealth
from cluster.admin.control.status_replies import NodeStatus
from cluster.admin.node_handler import NodeHandler
from cluster.protocol.messages.codec import encode


@pytest.fixture(scope="module")
def status():
    world = World()
    world.make_wallet()
    node = world.node("node0")
    handler = NodeHandler(node, encode(world.roster), node.judge)
    return convert(handler.handle({"do": "status"}, world.now, bytes(32))[0], NodeStatus)


def level_of(status, words):
    [line] = (line for line in _lines(status) if words in line)
    return _level(line)


@pytest.mark.parametrize("name", ["FROZEN", "suspended", "savings"])
def test_a_name_gives_no_colour(status, name):
    named = replace(status, wallets=[replace(status.wallets[0], name=name)])
    assert level_of(named, f"  wallet {name}:") is Level.INFO


@pytest.mark.parametrize(
    ("field", "level"),
    [("clocks_say", Level.WARNING), ("chain_trouble", Level.REFUSAL)],
)
def test_a_fact_gives_its_colour_in_any_words(status, field, level):
    assert level_of(replace(status, **{field: "in other words"}), "in other words") is level


@pytest.mark.parametrize(("pending", "level"), [(0, Level.INFO), (1, Level.WARNING)])
def test_only_a_request_that_waits_is_a_warning(status, pending, level):
    assert level_of(replace(status, pending=pending), "assent pending") is level


@pytest.mark.parametrize(
    ("changes", "level"),
    [({"hidden": False}, Level.INFO), ({"hidden": True}, Level.WARNING), ({"doubt": "why"}, Level.REFUSAL)],
)
def test_a_peer_has_the_colour_of_its_state(status, changes, level):
    heads = replace(status.heads, peers=(replace(status.heads.peers[0], name="CONFLICT", **changes),))
    assert level_of(replace(status, heads=heads), "peer CONFLICT") is level


@pytest.mark.parametrize(
    ("severity", "level"), [("critical", Level.REFUSAL), ("warning", Level.WARNING), ("info", Level.INFO)]
)
def test_a_finding_has_the_colour_of_its_severity(monkeypatch, severity, level):
    monkeypatch.setattr(member_status, "_LEADS", {})
    health = ChannelHealth("spending", 2, 3, 1, findings=(ChannelFinding("code", severity, "this", "that"),))
    assert _level(member_status.health_lines(health)[-1]) is level
