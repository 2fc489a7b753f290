"""A drill and a dry run name the node that runs another release, and blame no other."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.other_release import restart_as
from worlds.two_offices import Offices

from assent._client.session import ClientSession
from assent.cli.commands import run
from cluster.protocol.messages.release import mismatch_text

LINE = mismatch_text("node2", 15, "relay")


@pytest.fixture
def offices(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    offices = Offices(tmp_path, monkeypatch, capsys, clients=("client",))
    restart_as(offices.world, "node2", release=15)
    offices.world.restart("client")  # a command starts without knowing of any refusal
    return offices


def test_a_dry_run_says_why_the_node_does_not_answer(offices):
    preview = offices.pocket("pay", MINER, "30000sat", "--fee", "2sat/vB", "--dry-run")
    assert [verdict["other_release"] for verdict in preview["verdicts"]] == ["", "", LINE]
    assert f"node2: no answer ({LINE})" in offices.pocket.said


def test_a_drill_names_the_release_and_not_the_node_that_lacked_a_quorum(offices, monkeypatch, capsys):
    world = offices.world
    connection = SimpleNamespace(
        client=world.client,
        where="coord",
        send=lambda step: world.perform("client", step),
        wait=lambda until, timeout_s: world.run(until, ms=timeout_s * 1000),
    )
    monkeypatch.setattr(ClientSession, "line", lambda _: nullcontext(connection))
    monkeypatch.setattr("assent._client.drill.drill.with_newest_roster", lambda client: client)
    monkeypatch.setattr("assent._client.drill.drill.now", lambda: world.now)
    monkeypatch.setattr("assent.cli.emergency.drill.require_coordinator", lambda *_: None)
    world.stop("node1")
    assert run(["drill", "--datadir", "client", *PASS]) == 6
    shown = capsys.readouterr().err
    assert f"node2: NO ANSWER; {LINE}" in shown
    assert "node0: is ready" in shown and "failed for node1, node2;" in shown
