"""The commands that report two final rivals, and that free a node which has acknowledged a loser."""

import json
from types import SimpleNamespace

import pytest
from worlds.controlled import call, shown
from worlds.forging import Forger
from worlds.rivals import rival_links
from worlds.seeded import SeededNodeWorld, datadir_in, recovered

from assent.cli.commands import run
from assent.node import Node
from cluster.admin.members.member_files import write_members_file
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.members import LinkRecord


@pytest.fixture
def device(tmp_path, capsys):
    """Return a world, and node1's data directory on which commands run."""
    world = SeededNodeWorld()
    (tmp_path / "backup.json").write_bytes(world.backup())
    (tmp_path / "passphrase").touch(mode=0o600)
    (tmp_path / "passphrase").write_text("horse")
    recovered(tmp_path, "node", "node1", tmp_path / "backup.json")

    def command(*words):
        code = run([*words, "--json", "--datadir", str(datadir_in(tmp_path).root)])
        return code, json.loads(capsys.readouterr().out or "{}")

    def take(link):
        roster_store = RosterStore(world.roster, b"")
        roster_store.apply(LinkRecord(0, link))
        (tmp_path / "members.json").write_text(write_members_file(roster_store))
        return command("member", "import", str(tmp_path / "members.json"))

    unlock = "--passphrase-file", str(tmp_path / "passphrase")
    return SimpleNamespace(world=world, command=command, take=take, unlock=unlock)


def test_a_members_file_from_the_other_side_of_a_split_fails_the_doctor(device, monkeypatch):
    monkeypatch.setattr("assent._device.checks.doctor._check_backend", lambda *_: ())
    world = device.world
    forger, first = Forger(world, world.node_names), world.roster_store("coord").history.current
    edits = [world.edits(world.newcomer(name, "viewer")) for name in "ab"]
    ours, theirs = (forger.link(forger.proposal("node0", change), first) for change in edits)
    _, before = device.take(ours)
    code, after = device.take(theirs)
    assert (code, before["split"], after["split"], after["epoch_id"]) == (0, False, True, before["epoch_id"])
    code, report = device.command("doctor")
    assert code == 3 and "roster-split" in [problem["code"] for problem in report["found"]]


def test_an_air_gapped_signers_owner_frees_it(device):
    for link in rival_links(device.world, ["node0", "node2"]):
        device.take(link)
        _, listed = device.command("offline", "members", *device.unlock)
    assert listed["bound_to_rival"] == ["node1"]
    code, listed = device.command("offline", "acknowledge", *device.unlock)
    assert (code, listed["unacknowledged"]) == (0, ["node0", "node2"])
    assert device.command("offline", "acknowledge", *device.unlock)[0] == 3


def test_a_running_nodes_owner_frees_it(device, monkeypatch):
    world = device.world
    monkeypatch.setattr(Node, "require_running", lambda _: None)
    monkeypatch.setattr(Node, "members", lambda _: shown(world, "node1"))
    monkeypatch.setattr(
        Node, "_call_as_owner", lambda _, request, __: call(world, "node1", request, as_owner=True)
    )
    world.hook = lambda message: [] if message.kind is Kind.MEMBERS else [message]
    for link in rival_links(world, ["node0", "node2"]):
        assert device.command("member", "acknowledge", *device.unlock)[0] == 3
        Forger(world, []).deliver("node1", [link])
    code, after = device.command("member", "acknowledge", *device.unlock)
    assert (code, after["unacknowledged"]) == (0, ["node0", "node2"])
