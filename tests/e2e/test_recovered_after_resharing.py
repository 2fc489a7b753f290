"""A real process that was recovered after a change of nodes exports evidence."""

import json

import pytest
from e2e.test_new_nodes import until
from e2e.test_rescue_after_resharing import recover
from e2e.tour import free_port
from e2e.warm import WarmCluster
from worlds.liars import Liar
from worlds.members import DAY_MS
from worlds.nodes import OPEN
from worlds.seeded import SeededNodeWorld

from assent.cli.commands import run
from cluster.admin.member_files import write_members_file

pytestmark = pytest.mark.slow


def test_a_running_node_exports_a_dealers_lie_and_anybody_verifies_it(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(SeededNodeWorld, "listen", f"tcp://127.0.0.1:{free_port()}")
    world = SeededNodeWorld()
    backup, members, proof = (tmp_path / name for name in ("backup", "members", "proof"))
    backup.write_bytes(world.backup("node0"))
    liar = Liar(world, "node2")
    world.suspend("node2", "node1")  # so that the liar must deal
    world.vote(world.propose_members("node0", world.node_edits("node0", world.new_node("office"))), "node1")
    world.wait(15 * DAY_MS)
    [attempt] = world.board("node0").dealings.attempts.values()
    liar.says(liar.wrong_share(attempt, "node1"))
    members.write_text(write_members_file(world.board("node1")))

    cluster = WarmCluster(tmp_path / "new", {"node1": OPEN}, kdf_memory_mib=19)
    cluster.root.mkdir()
    with cluster:
        recover(cluster, "node1", "node1", backup, "--name", "node1")
        cluster.start("node1")
        assert cluster.run("node1", "evidence", "list").need()["evidence"] == []
        cluster.run("node1", "member", "import", str(members)).need()
        until(lambda: cluster.node("node1").evidence())
        [lie] = cluster.run("node1", "evidence", "list").need()["evidence"]
        assert (lie["about"], lie["code"]) == ("node2", "share-wrong")
        assert cluster.run("node1", "evidence", "show", lie["id"]).need()["proven"]
        cluster.run("node1", "evidence", "export", lie["id"], "--out", str(proof)).need()

    verify = ["evidence", "verify", str(proof), "--roster", str(backup), "--json"]
    assert run(verify) == 0 and json.loads(capsys.readouterr().out)["identity"] == world.key("node2").hex()
    for honest in ("node0", "node1", "coord"):
        proof.write_text(json.dumps(json.loads(proof.read_text()) | {"accused": world.key(honest).hex()}))
        assert run(verify) == 7
