"""How record logs and heartbeats are shown to owners and clients, and the arguments of `assent quarantine`."""

from __future__ import annotations

import time
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.codes import has_code
from worlds.older_disks import lived, put_back, quarantine

from assent._client.status.cluster_status import node_report
from assent.cli.commands import run
from assent.cli.common.call import Call
from assent.cli.status.status import _node_line
from assent.cli.status.status_rows import head_lines
from cluster.admin.control.status_replies import Heads
from cluster.admin.node_handler import NodeHandler, proof_of
from cluster.admin.status.node_facts import heads_facts
from cluster.devices.client_views import NodeView
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.protocol.messages.kinds import Heartbeat
from cluster.signer.peers.heads import lineage_at


def lines(world_facts: Heads) -> str:
    return "\n".join(head_lines(world_facts))


def test_a_node_shows_its_peers_and_what_is_wrong() -> None:
    world, _, disk = lived(2)
    facts = heads_facts(world.node("node0"), world.now)
    assert (facts.settled, facts.quarantine, facts.alarms) == (True, None, ())
    assert "peer node1: heard" in lines(facts)
    put_back(world, "node0", disk[:-6])
    unproven = lines(heads_facts(world.node("node0"), world.now))
    assert (
        "records unproven: nothing is signed yet; missing answers: node1, node2 (guard file: none is"
        in unproven
    )
    assert all(way in unproven for way in ("start and connect them", "assent quarantine end", "`anchor:` in"))
    missing = lines(replace(heads_facts(world.node("node0"), world.now), anchor="/media/a is missing"))
    assert "bring back the guard file that it last wrote" in missing
    assert "for next time" not in missing
    world.run(lambda: quarantine(world) is not None, ms=1_000)
    world.run(ms=20_000)
    facts = heads_facts(world.node("node0"), world.now)
    assert "OLD COPY: " in lines(facts)
    assert f"knows of {len(disk)}" in lines(facts)
    peers = heads_facts(world.node("node1"), world.now)
    assert "DOUBTED: peer-rolled-back, nothing is signed with it" in lines(peers)
    assert [(one.code, one.about) for one in peers.alarms] == [("peer-rolled-back", "node0")]
    world.stop("node2")
    world.run(ms=90_000)
    assert "peer node2: heard" in (shown := lines(heads_facts(world.node("node1"), world.now)))
    assert "HIDDEN: off, cut off, or kept from us" in shown


def test_only_the_owner_ends_a_quarantine() -> None:
    world, _, disk = lived(1)
    handler = NodeHandler(world.node("node0"), b"", world.judge("node0"))
    now = world.now

    def end(peer: str = "", *, signer: str = "node0") -> object:
        challenge, _ = handler.handle({"do": "challenge"}, now, world.entropy())
        request = {"do": "end-quarantine", "peer": peer, "challenge": challenge.challenge}
        facts, _ = handler.handle(proof_of(request, world.seats[signer].identity.sign), now, world.entropy())
        return facts.lineage

    for wrong, said in (("", "signs already"), ("node1", "not marked as untrusted")):
        with pytest.raises(StateError, match=said, check=has_code("command-not-applicable")):
            end(wrong)
    with pytest.raises(UsageError, match="nobody", check=has_code("unknown-node")):
        end("nobody")
    put_back(world, "node0", disk[:-4])
    world.run(ms=2_000)  # until both peers have answered
    handler, now = NodeHandler(world.node("node0"), b"", world.judge("node0")), world.now
    with pytest.raises(AuthenticationError):
        end(signer="node1")
    with pytest.raises(AuthenticationError):
        handler.handle({"do": "end-quarantine", "peer": ""}, now, world.entropy())
    assert quarantine(world) is not None
    assert end() == lineage_at(now.wall_ms)
    assert quarantine(world) is None


def beat(age_ms: int) -> Heartbeat:
    now_ms = time.time_ns() // 1_000_000
    return Heartbeat(0, 7, bytes(32), 7, now_ms - age_ms, 0, bytes(32), (), ())


def test_a_client_sees_whom_the_coordinator_hides() -> None:
    fresh, old = NodeView("online", beat=beat(3_000)), NodeView("online", beat=beat(200_000))
    assert _node_line(node_report("home", fresh, time.time_ns() // 1_000_000)) == (
        "  node home: online, signed heartbeat 3 s ago"
    )
    for hidden, new in ((old, False), (NodeView("unreachable"), True)):
        line = _node_line(node_report("home", hidden, time.time_ns() // 1_000_000))
        assert "HIDDEN" in line
        assert ("just started" in line) is new


def test_a_wrong_clock_is_no_missing_peer_and_costs_no_budgets() -> None:
    world, _, disk = lived(2)
    put_back(world, "node0", disk)
    heads = heads_facts(world.node("node0"), world.now)
    for clocks in ((-9 * 86_400_000, {}), (0, {"node1": 9 * 86_400_000})):
        shown = "\n".join(head_lines(heads, *clocks))
        assert "once the clocks are right" in shown
        assert "quarantine end" not in shown
        assert "peer node1: not heard" not in shown


def test_a_client_believes_no_heartbeat_that_the_coordinator_made_up() -> None:
    world, _, _ = lived(1)
    world.restart("client")
    world.run(ms=5_000)
    beats = {
        name: world.client.cluster.nodes[world.seats[name].identity.public].beat for name in world.node_names
    }
    assert all(one is not None for one in beats.values())
    assert len({one.chain_head for one in beats.values() if one is not None}) == 3


@pytest.mark.parametrize(("settled", "code", "questions"), [([True], 3, 0), ([False, True], 0, 1)])
def test_ending_a_quarantine_that_is_over_never_fails_after_its_questions(
    settled: list[bool], code: int, questions: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    statuses = (SimpleNamespace(heads=SimpleNamespace(settled=each, lineage=7)) for each in settled)
    asked = []
    monkeypatch.setattr(Call, "locate", lambda call: None)
    monkeypatch.setattr(
        "assent.cli.emergency.quarantine.Node", lambda _: SimpleNamespace(status=statuses.__next__)
    )
    monkeypatch.setattr("assent.cli.emergency.quarantine.confirm", lambda *words, skip: asked.append(words))
    monkeypatch.setattr("assent.cli.emergency.quarantine.owner_signer", lambda call, node: None)
    assert (run(["quarantine", "end"]), len(asked)) == (code, questions)
