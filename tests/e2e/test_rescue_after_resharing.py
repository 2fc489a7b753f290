"""After a change of nodes every disk burns, and real processes rescue the coins from seed phrases and backups."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from e2e.test_worst_day import PLACE, POLICY, approve_rescue, scan
from e2e.tour import free_port
from e2e.warm import WarmCluster
from worlds.bitcoin_rules import core_accepts
from worlds.reshared import ResharedWorld
from worlds.seeded import seed_of

from assent._client.backups.copies import store_copy
from assent._device.checks.doctor import _check_backups
from assent.demo.local_cluster import CLIENT, NETWORK
from assent.node import Node
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.wallets.backup_channels import rules_in

SEATS = {"node1": "new1", "node2": "node2", "office": "office"}
"""The nodes that are recovered, by name: a successor, a first member and an added node."""


def recover(cluster, party, seat, backup, *more):
    words, passphrase = (cluster.root / f"{party}.{kind}" for kind in ("words", "passphrase"))
    for file, text in ((words, " ".join(seed_of(seat).words())), (passphrase, "another\n")):
        file.write_text(text)
        file.chmod(0o600)
    source = ("--backup", str(backup)) if backup else ()
    done = cluster.run(
        party, "recover", "--network", NETWORK, *source, "--yes", "--words-file", str(words),
        "--kdf-memory", "19", *more, passphrase=True,
    )  # fmt: skip
    done.need()
    return done.talk


def test_a_client_from_the_first_backup_rescues_with_the_present_holders(tmp_path):
    world = ResharedWorld(tmp_path)
    first, final = world.files["first"], world.files["final"]
    coins = scan(first, tmp_path / "scan.json")
    cluster = WarmCluster(tmp_path / "new", dict.fromkeys(SEATS, POLICY), kdf_memory_mib=19)
    cluster.root.mkdir()
    with cluster:
        recover(cluster, CLIENT, "client", first, "--role", "client", "--name", "client")
        for name, seat in SEATS.items():
            assert f"assent member replace {name} --new-words" in recover(
                cluster, name, seat, final, "--name", name
            )
        where = f"tcp://127.0.0.1:{free_port()}"
        cluster.start(*SEATS, more=("--rescue", f"client={where}"))
        for name in SEATS:
            (cluster.root / "policy.yaml").write_text(POLICY)
            cluster.run(name, "policy", "set", str(cluster.root / "policy.yaml"), passphrase=True).need()
            ended = cluster.run(name, "quarantine", "end", "--yes", passphrase=True)
            assert ended.code == 0 or "not in quarantine" in str(ended.facts)
        shown = cluster.run("office", "backup", "show")
        assert json.loads(shown.need()["backup"])["shares"]["epoch"] == 2 and LIMIT not in shown.talk
        assert cluster.run("office", "backup", "check", str(final)).need()["shares"]["final"]
        assert "restores only earlier shares" in cluster.run("office", "backup", "check", str(first)).talk
        datadir, wallet_id = DataDir(cluster.datadir("office"), NETWORK), world.wallet.wallet_id.hex()
        present = world.current(world.wallet).holders
        rival = replace(present, id=bytes(32))
        for holders, expected in ((None, ["copy-outdated"]), (rival, ["copy-outdated"]), (present, [])):
            notes = rules_in(Node(datadir).backup("").file.encode()).notes
            store_copy(datadir, wallet_id, Path("/dev/null"), is_complete=True, holders=holders, notes=notes)
            status = SimpleNamespace(wallets=Node(datadir).wallets(), channels=())
            assert [problem.code for problem in _check_backups(datadir, status)] == expected
        asking = cluster.begin(
            CLIENT, "rescue", "--coins", str(tmp_path / "scan.json"), "--fee-rate", "5sat/vB", "--to", PLACE,
            "--listen", where, "--timeout", "90s",
        )  # fmt: skip
        approve_rescue(cluster, *SEATS)
        done = cluster.finish(asking)
        assert core_accepts(bytes.fromhex(done.need()["transaction"]), coins)
    files = [file for file in cluster.root.rglob("*") if file.is_file()]
    everything = b"".join(file.read_bytes() for file in files)
    assert sum(file.suffix == ".log" for file in files) >= 3
    for seat in SEATS.values():
        share = world.seats[seat].vault._shares[world.wallet.wallet_id][""].key_share.secshare.expose()
        assert share not in everything and share.hex().encode() not in everything
