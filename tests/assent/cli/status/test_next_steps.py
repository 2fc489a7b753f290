# tier: quick
"""Every alarm in `assent status` and `assent doctor` names its next step."""

import ast
import re
from pathlib import Path

import pytest
from msgspec import convert
from msgspec.structs import replace
from worlds.world import World

from assent._client.status.node_alarms import _HAPPENED, alarm_text, plain_alarms
from assent._device.checks.doctor import alarm_problems
from assent.cli.status import status as status_command
from assent.cli.status.status import _level, _lines
from assent.events import Level
from cluster.admin.control.status_replies import (
    Alarm,
    ChainShown,
    NodeStatus,
    Quarantined,
    StoreFinding,
    StoreShown,
)
from cluster.admin.node_handler import NodeHandler
from cluster.protocol.messages.codec import encode
from cluster.signer.node.deciding.chain import _TEXTS as CHAIN_FAULTS

COMMAND = re.compile(r"`assent [a-z]+")
PLAIN = [alarm.code for alarm in plain_alarms(Alarm(code, "", "") for code in _HAPPENED)]


@pytest.fixture(scope="module")
def status():
    world = World()
    world.make_wallet()
    node = world.node("node0")
    handler = NodeHandler(node, encode(world.roster), node.judge)
    return convert(handler.handle({"do": "status"}, world.now, bytes(32))[0], NodeStatus)


def raising(status, code):
    """Return a node's status as it is under one alarm."""
    peer = status.heads.peers[0]
    heads = replace(status.heads, alarms=(Alarm.of(code, peer.name if "peer" in code else status.name),))
    if code.startswith("peer-"):
        heads = replace(heads, peers=(replace(peer, doubt=code),))
    elif code.startswith("rollback"):
        old_copy = Quarantined(0, 1, 2, 0, peer.name) if code == "rollback" else None
        heads = replace(heads, settled=False, waits_for=1, waits_of=(peer.name,), quarantine=old_copy)
    return replace(status, heads=heads, chain=ChainShown("x", 1, 1, code) if code in CHAIN_FAULTS else None)


@pytest.mark.parametrize("code", PLAIN)
def test_status_and_doctor_show_each_alarm_with_a_command(status, code):
    raised = raising(status, code)
    assert COMMAND.search("\n".join(line for line in _lines(raised) if line not in _lines(status)))
    [problem] = alarm_problems(raised.heads)
    assert code in problem.text and COMMAND.search(problem.do)


def test_a_node_that_ran_twice_is_named_in_the_command_that_ends_the_doubt(status):
    raised = raising(status, "peer-two-lives")
    command = f"`assent quarantine end --peer {status.heads.peers[0].name}`"
    [problem] = alarm_problems(raised.heads)
    assert command in "\n".join(_lines(raised)) and command in alarm_text(raised.heads.alarms[0])
    assert command in problem.do and not problem.is_reminder


def test_each_red_line_of_a_node_in_every_trouble_ends_with_a_command(status):
    frozen = replace(status.wallets[0], frozen="why")
    peers = (replace(status.heads.peers[0], frozen=("savings",)),)
    troubled = replace(
        status,
        wallets=(frozen, replace(frozen, frozen_by_owner=True)),
        heads=replace(status.heads, peers=peers, holds_trouble="why"),
        policies=(),
        chain_trouble="why",
        is_replaced=True,
        state_store=StoreShown("there", "", "", 0, 0, "", 0, StoreFinding("code", "why")),
    )
    red = [line for line in _lines(troubled) if _level(line) is Level.REFUSAL]
    assert len(red) == 8
    assert [line for line in red if not COMMAND.search(line.rpartition("; ")[2])] == []


def test_no_line_can_be_an_alarm_without_its_step():
    files = Path(status_command.__file__).parent.glob("*status*.py")
    calls = [it for file in files for it in ast.walk(ast.parse(file.read_text())) if isinstance(it, ast.Call)]
    alarms = [call for call in calls if any(keyword.arg == "is_alarm" for keyword in call.keywords)]
    assert alarms and [ast.unparse(call) for call in alarms if len(call.args) < 2] == []
