"""Real processes that were recovered after a change of nodes: drills, `wallet take`, payments, evidence."""

import json
from contextlib import ExitStack

from e2e.test_air_gapped_nodes import Carrier
from e2e.test_new_nodes import until
from e2e.test_rescue_after_resharing import recover
from e2e.tour import free_port
from e2e.warm import WarmCluster
from worlds.bitcoin_rules import core_accepts
from worlds.liars import Liar
from worlds.members import DAY_MS
from worlds.nodes import OPEN
from worlds.reshared import ResharedWorld
from worlds.seeded import SeededNodeWorld
from worlds.spends import STRANGER, payment

from assent.cli.commands import run
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.admin.members.member_files import write_members_file
from taproot import read_spend

SEATS = {"node0": "node0", "node1": "new1", "node2": "node2", "office": "office"}
"""The seats by name. `node1` is a successor, and `office` was added."""


def recover_party(cluster, party, role, seat, *source):
    """Recover a client or coordinator under its seat's name, from a roster or a backup."""
    recover(cluster, party, seat, None, "--role", role, "--name", seat, *map(str, source))


def test_clients_that_are_behind_drill_take_and_pay_with_a_successor_and_an_air_gapped_signer(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(ResharedWorld, "listen", f"tcp://127.0.0.1:{free_port()}")
    world = ResharedWorld(tmp_path)
    first, final, policy = world.files["first"], world.files["final"], tmp_path / "policy.yaml"
    policy.write_text(OPEN)
    cluster = WarmCluster(tmp_path / "new", dict.fromkeys(SEATS, OPEN), kdf_memory_mib=19)
    cluster.root.mkdir()
    with cluster, ExitStack() as stack:
        recover_party(cluster, COORDINATOR, "coordinator", "coord", "--roster", final)
        for name, seat in SEATS.items():
            recover(cluster, name, seat, final, "--name", name)
            cluster.run(name, "policy", "set", str(policy), passphrase=True).need()
        cluster.start(COORDINATOR, "node0", "node1", "node2")
        for name in ("node0", "node1", "node2"):
            ended = cluster.run(name, "quarantine", "end", "--yes", passphrase=True)
            assert ended.code == 0 or "not in quarantine" in str(ended.facts)
        carrier = Carrier(cluster, stack)

        recover_party(cluster, "old", "client", "client", "--backup", first)
        assert "assent member list" in cluster.run("old", "backup", "show").talk
        drilled = cluster.run("old", "drill", "--backup", str(first), "--timeout", "30s", passphrase=True)
        assert drilled.facts.get("nodes") == dict.fromkeys(SEATS, "signs") | {"office": "silent"}, drilled
        assert "restores only earlier shares" in drilled.talk

        recover_party(cluster, CLIENT, "client", "client", "--roster", first)
        taken = cluster.run(CLIENT, "wallet", "take", "--yes", passphrase=True)
        assert [wallet["name"] for wallet in taken.need()["taken"]] == ["vault"]
        assert "3 of 4: node0, node1, node2, office" in taken.talk
        shown = cluster.run(CLIENT, "backup", "show").need()
        assert shown["shares"] == json.loads(final.read_bytes())["shares"]

        cluster.stop("node0")
        psbt = payment(world.wallet, script=STRANGER)
        (tmp_path / "psbt").write_bytes(psbt)
        asking = cluster.begin(CLIENT, "sign", str(tmp_path / "psbt"), "--expires", "7d", "--timeout", "150s")
        until(lambda: cluster.node("node1").open_requests() and cluster.node("node2").open_requests())
        request = cluster.node("node1").open_requests()[-1].id
        carrier.export(request, "--to", "office", at="node1")
        at = carrier.types("office", "offline", "sign", carrier.there, "--out", carrier.back)
        at.answer("Passphrase[^\n]*: ", "another")
        amount, address = at.see(r"([\d_,]+) sat.*?(bcrt1\w+)").groups()
        at.answer("The amount: ", amount)
        at.answer("characters of the address: ", address[-6:])
        assert at.end() == 0, at.screen
        cluster.run("node1", "offline", "import", carrier.back).need()
        coins = read_spend(psbt, world.wallet.public).inputs
        spent = [(world.wallet.public.script(coin.path), coin.amount_sats) for coin in coins]
        assert core_accepts(bytes.fromhex(cluster.finish(asking).need()["transaction"]), spent)


def test_a_running_node_exports_a_dealers_lie_and_anybody_verifies_it(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(SeededNodeWorld, "listen", f"tcp://127.0.0.1:{free_port()}")
    world = SeededNodeWorld()
    backup, members, proof = (tmp_path / name for name in ("backup", "members", "proof"))
    backup.write_bytes(world.backup("node0"))
    liar = Liar(world, "node2")
    world.suspend("node2", "node1")  # so that the liar must deal
    world.vote(world.propose_members("node0", world.node_edits("node0", world.new_node("office"))), "node1")
    world.wait(15 * DAY_MS)
    [attempt] = world.roster_store("node0").dealings.attempts.values()
    liar.says(liar.wrong_share(attempt, "node1"))
    members.write_text(write_members_file(world.roster_store("node1")))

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
