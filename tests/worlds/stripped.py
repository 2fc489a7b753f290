"""Leaves a client only what a standby has, or puts old files beside its newest log."""

from __future__ import annotations

import shutil
from pathlib import Path

from assent._client.takeover.derived import reset_derived
from cluster.io.storage.datadir import DataDir
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened

_KEPT = ("records.sqlite3", "seed.sealed", "config.yaml", "public.json")


def strip(datadir: DataDir) -> None:
    """Store a snapshot, and delete every file but the log, the seed and the settings that name the client."""
    with opened(datadir) as party:
        write_snapshot(party.store, NEEDED["client"])
    for file in datadir.path.iterdir():
        if file.is_file() and not file.name.startswith(_KEPT):
            file.unlink(missing_ok=True)


def copy_of(datadir: DataDir, name: str = "copy") -> Path:
    return shutil.copytree(datadir.path, datadir.root.parent / name)


def restore_all_but_log(datadir: DataDir, copy: Path) -> None:
    strip(datadir)
    shutil.copytree(copy, datadir.path, ignore=shutil.ignore_patterns("records.*"), dirs_exist_ok=True)
    reset(datadir)


def replace_log(datadir: DataDir, copy: Path) -> None:
    for file in datadir.path.glob("records.*"):
        file.unlink()
    for file in copy.glob("records.*"):
        shutil.copy(file, datadir.path)
    reset(datadir)


def reset(datadir: DataDir) -> None:
    """Reset twice, as after a crash, and check that the log and the lock are as before."""
    with opened(datadir) as party:
        head = party.store.head
        reset_derived(party)
        reset_derived(party)
        assert (party.store.head, party.left) == (head, None)


def count_records(datadir: DataDir, kind: str) -> int:
    with opened(datadir) as party:
        return sum(record.kind == kind for record in party.records)
