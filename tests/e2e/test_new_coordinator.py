"""A coordinator destroyed during a request is restored from its seed phrase and the roster, and the request
completes.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from e2e.crash_cluster import NETWORK, CrashCluster, audit, profiles
from e2e.seed_phrases import seed_phrase
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.journal import RequestRecord
from cluster.protocol.records.table import read


def requests_of(cluster: CrashCluster, name: str) -> set[bytes]:
    """Return the ids of all requests in a party's database."""
    with Store.open(DataDir(cluster.datadir(name), NETWORK).database) as store:
        entries = [read(record) for record in store.read()]
    kept = [entry for entry in entries if isinstance(entry, RequestRecord)]
    return {open_inner(entry.request, Kind.REQUEST).header.request_id for entry in kept}


def test_a_new_coordinator_with_an_empty_database_ends_the_same_request(
    enrolled: Path, tmp_path: Path
) -> None:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        assert cluster.keygen("vault", 2).code == 0
        cluster.stop("phone", "offline")
        process = cluster.begin(CLIENT, "sign", str(cluster.payment("vault", "a")), "--timeout", "100s")
        eventually(
            lambda: any("request" in line for line in cluster.trace("home").read_text().splitlines()),
            lambda: cluster.log("home"),
            pause_s=0.05,
        )
        words = seed_phrase(cluster, COORDINATOR)
        cluster.stop(COORDINATOR, kill=True)
        shutil.rmtree(cluster.datadir(COORDINATOR))

        # The command that the owner runs on the new machine.
        rebuilt = cluster.run(
            COORDINATOR,
            *("recover", "--role", "coordinator", "--name", COORDINATOR, "--yes", "--kdf-memory", "19"),
            *("--roster", str(root / "roster.json"), "--words-file", str(words)),
            passphrase=True,
        )
        assert rebuilt.need()["role"] == "coordinator"
        cluster.start(COORDINATOR, "phone", "offline")
        done = cluster.finish(process)
        assert done.code == 0, (done.talk, cluster.log(COORDINATOR))
        assert done.need()["state"] == "final"
        assert cluster.run("home", "evidence", "list").need() == {"evidence": []}
        assert cluster.run(COORDINATOR, "evidence", "list").need() == {"evidence": []}
        status = cluster.run(CLIENT, "status", passphrase=True).need()
        assert json.loads(json.dumps(status["coordinators"]))[0]["link"] == "connected"
        cluster.close()
        [asked] = requests_of(cluster, CLIENT)
        assert requests_of(cluster, COORDINATOR) == {asked}
        assert asked.hex() == done.facts["request_id"]
        print(audit(cluster, whole=False))
        code, report = cluster.judged()
        rules = {one["rule"]: one for one in report["rules"]}  # type: ignore[attr-defined]
        assert (code, report["violated"]) == (3, False), report
        assert "its database was lost and rebuilt" in rules["N5"]["not_proven"][0]


def test_a_spare_coordinator_ends_what_the_first_began(tmp_path: Path) -> None:
    """With two coordinators, killing the first during a request needs no action from anybody."""
    with CrashCluster(tmp_path / "c", profiles(), kdf_memory_mib=19, spares=("spare",)) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, "spare", *cluster.nodes)
        assert cluster.keygen("vault", 2).code == 0
        psbt = cluster.payment("vault", "a")
        cluster.stop("phone", "offline")
        process = cluster.begin(CLIENT, "sign", str(psbt), "--timeout", "100s")
        eventually(
            lambda: any("request" in line for line in cluster.trace("home").read_text().splitlines()),
            lambda: cluster.log("home"),
            pause_s=0.05,
        )
        cluster.stop(COORDINATOR, kill=True)
        cluster.start("phone", "offline")
        done = cluster.finish(process)
        assert done.code == 0, (done.talk, cluster.log("spare"))
        links = cluster.run(CLIENT, "status", passphrase=True).need()["coordinators"]
        assert {one["name"]: one["link"] for one in links} == {  # type: ignore[attr-defined]
            COORDINATOR: "connecting",
            "spare": "connected",
        }
        cluster.close()
        assert requests_of(cluster, "spare") == requests_of(cluster, CLIENT)


def test_what_makes_no_coordinator_is_said_in_one_line(enrolled: Path, tmp_path: Path) -> None:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19) as cluster:
        words = seed_phrase(cluster, COORDINATOR)
        roster = str(root / "roster.json")
        base = ("recover", "--role", "coordinator", "--yes", "--kdf-memory", "19", "--words-file", str(words))
        for name, more, code, said in (
            (COORDINATOR, ("--name", COORDINATOR, "--roster", roster), 3, "datadir-exists"),
            ("new", ("--name", "home", "--roster", roster), 2, "no coordinator home"),
            ("new", ("--name", COORDINATOR), 2, "--roster"),
            ("new", ("--name", COORDINATOR, "--roster", str(words)), 3, "words"),
        ):
            if name == "new":
                shutil.copy(root / "home.passphrase", root / "new.passphrase")
            done = cluster.run(name, *base, *more, passphrase=True)
            assert (done.code, said in done.talk + json.dumps(done.facts)) == (code, True), done
        others = seed_phrase(cluster, "home")
        base = (*base[:-1], str(others))
        done = cluster.run("new", *base, "--name", COORDINATOR, "--roster", roster, passphrase=True)
        assert done.code == 3
        assert done.facts["error"]["code"] == "wrong-seed"
        assert not cluster.datadir("new").exists()
