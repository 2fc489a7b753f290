"""Helpers to audit a simulator run, with or without tampering."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest
from worlds.world import TestIdentity

from assent.cli.commands import run
from cluster.io.storage.reading import read_chain
from cluster.io.storage.store import Store
from cluster.protocol.records.log import Record
from cluster.protocol.roster.public_part import PublicPart, write_public_part

SEED = 12
"""The seed of a run with many signatures, faults and drills, and no dishonest party."""

Edit = Callable[[list[Record]], list[Record]]


def files(place: Path, *suffixes: str) -> list[str]:
    return [str(f) for f in sorted(place.iterdir()) if f.suffix in (suffixes or (".sqlite3", ".transcript"))]


def audited(paths: list[str], capsys: pytest.CaptureFixture[str]) -> tuple[int, dict[str, str], str]:
    """Run `assent audit` and return its exit code, each rule's outcome and its full output."""
    capsys.readouterr()
    code = run(["audit", "--json", *paths])
    out, err = capsys.readouterr()
    facts = json.loads(out)
    return code, {rule["rule"]: rule["outcome"] for rule in facts["rules"]}, out + err


def rewritten(place: Path, name: str, edit: Edit) -> None:
    """Edit a database as an attacker with disk access would, recomputing all hashes and the stored head."""
    file = place / f"{name}.sqlite3"
    records = edit([row.record for row in read_chain(file).rows])
    for old in place.glob(f"{name}.sqlite3*"):
        old.unlink()
    store = Store.create(file)
    store.append(records)
    store.close()


def datadirs(place: Path) -> list[str]:
    """Copy each database into a data directory with its public part, and return the directories."""
    found = []
    for file in sorted(place.glob("*.sqlite3")):
        folder, identity = place / file.stem, TestIdentity(file.stem)
        folder.mkdir()
        shutil.copy(file, folder / "records.sqlite3")
        is_node = file.stem.startswith("node")
        keys = (bytes([2]) + bytes([i]) * 32 for i in (1, 2)) if is_node else ()
        host, signing = ((key,) for key in keys) if is_node else ((), ())
        part = PublicPart(
            1, "regtest", "node" if is_node else "coordinator", file.stem, identity.public, bytes(32),
            host, signing, ("role",) if is_node else (), "" if is_node else "tcp://127.0.0.1:5555", "",
        )  # fmt: skip
        (folder / "public.json").write_bytes(write_public_part(part, identity))
        found.append(str(folder))
    return found
