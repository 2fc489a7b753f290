"""A real node detects a rollback of its whole disk, through its peers or through an anchor stored elsewhere."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import cast

import pytest
from e2e.crash_cluster import NETWORK, CrashCluster, profiles
from worlds.damage import altered
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.io.storage.datadir import DataDir

FILES = ("records.sqlite3", "records.sqlite3-wal", "records.sqlite3.head")


@pytest.fixture
def cluster(enrolled: Path, tmp_path: Path) -> Iterator[CrashCluster]:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        yield cluster


def copy(cluster: CrashCluster, name: str, to: Path) -> None:
    """Copy a node's files as a disk backup would, including the write-ahead log of a killed node."""
    datadir = DataDir(cluster.datadir(name), NETWORK).path
    to.mkdir(exist_ok=True)
    for file in FILES:
        if (datadir / file).exists():
            shutil.copy2(datadir / file, to / file)


def put_back(cluster: CrashCluster, name: str, saved: Path) -> None:
    datadir = DataDir(cluster.datadir(name), NETWORK).path
    for file in FILES:
        (datadir / file).unlink(missing_ok=True)
        if (saved / file).exists():
            shutil.copy2(saved / file, datadir / file)


def heads(cluster: CrashCluster, name: str) -> dict[str, object]:
    return cast("dict[str, object]", cluster.ask(name, {"do": "status"})["heads"])


def signed(cluster: CrashCluster, label: str) -> bool:
    psbt = cluster.payment("vault", label)
    done = cluster.run(CLIENT, "sign", str(psbt), "--wallet", "vault", "--timeout", "20s", passphrase=True)
    return done.code == 0


def records(cluster: CrashCluster, name: str) -> int:
    """Return a node's current record count, which may still grow after the client has its signature."""
    return cast("int", cluster.ask(name, {"do": "status"})["records"])


def knows_of(cluster: CrashCluster, name: str, peer: str) -> object:
    """Return a peer's record count as a node knows it."""
    peers = cast("list[dict[str, object]]", heads(cluster, name)["peers"])
    return next(one.get("records") for one in peers if one["name"] == peer)


def test_a_whole_disk_put_back_is_quarantined_until_its_owner_ends_it(
    cluster: CrashCluster, tmp_path: Path
) -> None:
    cluster.make_wallet("vault", 2)
    assert signed(cluster, "one")
    cluster.stop("home", kill=True)
    copy(cluster, "home", tmp_path / "saved")
    cluster.start("home")
    eventually(lambda: heads(cluster, "home")["settled"] is True)
    assert signed(cluster, "two")
    eventually(lambda: knows_of(cluster, "phone", "home") == records(cluster, "home"))
    cluster.stop("home", kill=True)
    put_back(cluster, "home", tmp_path / "saved")
    cluster.start("home")
    eventually(lambda: heads(cluster, "home")["quarantine"] is not None)
    kept = cast("dict[str, object]", heads(cluster, "home")["quarantine"])
    assert kept["seen_by"] in {"phone", "offline"}
    assert cast("int", kept["records_here"]) < cast("int", kept["records_seen"])
    shown = cluster.run("home", "quarantine", "show").need()
    assert shown["quarantine"] == kept
    assert "code='rollback'" in cluster.log("home")
    cluster.stop("offline")
    assert not signed(cluster, "three"), "one of two is in quarantine"
    cluster.start("offline")
    eventually(lambda: heads(cluster, "offline")["settled"] is True)
    assert cluster.run("home", "quarantine", "end", "--yes", passphrase=True).need()["lineage"] != 0
    assert heads(cluster, "home")["settled"] is True
    cluster.stop("home")
    cluster.start("home")
    eventually(lambda: heads(cluster, "home")["settled"] is True)


def test_with_an_anchor_elsewhere_a_node_starts_alone_and_an_older_disk_does_not(
    cluster: CrashCluster, tmp_path: Path
) -> None:
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    anchor = elsewhere / "home.anchor"
    config = DataDir(cluster.datadir("home"), NETWORK).config_file
    with config.open("a") as file:
        file.write(f"anchor: {anchor}\n")
    cluster.stop("home")
    cluster.start("home")
    eventually(lambda: heads(cluster, "home")["settled"] is True)
    cluster.make_wallet("vault", 2)
    assert anchor.exists()  # from the first commit after the peers have confirmed the records
    assert signed(cluster, "one")
    cluster.stop("home", kill=True)
    copy(cluster, "home", tmp_path / "saved")
    cluster.stop("offline")
    cluster.start("home")
    eventually(lambda: heads(cluster, "home")["settled"] is True)
    assert heads(cluster, "home")["anchor"] == "intact at this start"
    assert signed(cluster, "two"), "alone with one peer"
    newest = records(cluster, "home")
    cluster.stop("home", "phone", COORDINATOR, kill=True)
    put_back(cluster, "home", tmp_path / "saved")
    cluster.start("home")
    kept = cast("dict[str, object]", heads(cluster, "home")["quarantine"])
    assert kept["seen_by"] == "the guard file"
    assert cast("int", kept["records_seen"]) >= newest
    cluster.stop("home")
    anchor.write_bytes(altered(altered(anchor.read_bytes(), 20), -1))  # both slots
    (tmp_path / "other").mkdir()
    put_back(cluster, "home", tmp_path / "saved")
    cluster.start("home")
    assert "belongs to another node" in str(heads(cluster, "home")["anchor"])
    assert heads(cluster, "home")["settled"] is False, "it waits for its peers"
