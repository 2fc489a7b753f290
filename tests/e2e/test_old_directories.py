"""Processes with a long record log take snapshots by themselves, start from them, and lose nothing."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing
from functools import partial
from pathlib import Path

from e2e.crash_cluster import NETWORK, CrashCluster, profiles
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.records.snapshots import EVERY
from cluster.protocol.records.table import note

ALL = ("home", "phone", "offline", COORDINATOR, CLIENT)


FILLER = note(ComplaintRecord(1, bytes(32), "letter-late", ()))
OTHER = note(ComplaintRecord(2, bytes(32), "letter-late", ()))


def database(cluster: CrashCluster, name: str) -> Path:
    return DataDir(cluster.datadir(name), NETWORK).database


def grow_old(cluster: CrashCluster, name: str) -> None:
    """Add the records of months of operation."""
    with Store.open(database(cluster, name)) as store:
        store.append([FILLER] * EVERY)


def passed_over(cluster: CrashCluster, name: str) -> int:
    """Return the number of records that a start skips."""
    with Store.open(database(cluster, name)) as store:
        return store.height - sum(1 for _ in store.standing())


def await_snapshots(cluster: CrashCluster, *names: str) -> None:
    for name in names:
        eventually(
            lambda name=name: any("snapshot" in event.get("record", ()) for event in cluster.events(name)),
            partial(cluster.log, name),
        )


def test_a_long_past_is_put_away_and_nothing_is_forgotten(enrolled: Path, tmp_path: Path) -> None:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        assert cluster.keygen("vault", 2).code == 0
        first = cluster.payment("vault", "a")
        signed = cluster.run(CLIENT, "sign", str(first), passphrase=True).need()
        cluster.stop(COORDINATOR, *cluster.nodes)
        for name in ALL:
            grow_old(cluster, name)

        cluster.start(COORDINATOR, *cluster.nodes)
        assert cluster.run(CLIENT, "wallets").need()["wallets"]
        await_snapshots(cluster, COORDINATOR, *cluster.nodes)
        cluster.stop(COORDINATOR, *cluster.nodes)
        assert all(passed_over(cluster, name) >= EVERY for name in ALL)

        cluster.start(COORDINATOR, *cluster.nodes)
        out = str(tmp_path / "again.psbt")
        again = cluster.run(CLIENT, "sign", str(first), "--out", out, passphrase=True).need()
        assert again["transaction"] == signed["transaction"]
        assert cluster.run(CLIENT, "sign", str(cluster.payment("vault", "b")), passphrase=True).code == 0
        cluster.close()
        code, report = cluster.judged()
        assert code == 0, report


def test_what_was_altered_before_a_snapshot_is_found_and_nothing_is_signed(
    enrolled: Path, tmp_path: Path
) -> None:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        assert cluster.keygen("vault", 2).code == 0
        cluster.stop("home")
        grow_old(cluster, "home")
        cluster.start("home")
        await_snapshots(cluster, "home")
        cluster.stop("home")
        assert passed_over(cluster, "home") >= EVERY
        with closing(sqlite3.connect(database(cluster, "home"), isolation_level=None)) as records:
            query = "SELECT sql FROM sqlite_master WHERE name = 'record_is_never_changed'"
            [trigger] = records.execute(query).fetchone()
            [last] = records.execute(
                "SELECT max(height) FROM record WHERE body = ?", (FILLER.body,)
            ).fetchone()
            records.execute("DROP TRIGGER record_is_never_changed")
            records.execute("UPDATE record SET body = ? WHERE height = ?", (OTHER.body, last))
            records.execute(trigger)
        cluster.start("home")
        eventually(
            lambda: cluster.run("home", "status").need()["heads"]["quarantine"],
            lambda: cluster.log("home"),
            pause_s=0.2,
        )
        assert f"record {last} does not follow" in cluster.log("home")
        cluster.stop("phone")
        refused = cluster.run(
            CLIENT, "sign", str(cluster.payment("vault", "a")), "--timeout", "5s", passphrase=True
        )
        assert refused.code != 0
