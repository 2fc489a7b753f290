"""`make sample`: write the sample of the current version into `releases/` (see the README there)."""

from __future__ import annotations

import argparse
import json
import shutil
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from stored import command_table, offered_names
from stored.archives import FILES, RELEASE, STORED, VERSION
from stored.formats import formats
from stored.port_lock import alone_at
from stored.sample_cluster import make_cluster
from stored.sample_devices import make_devices

from assent.cli.commands import _assent

FIRST_PORT = 29_700 + 10 * RELEASE
"""A roster fixes its coordinator's port. Each release has its own, above `worlds.ports` and below the system's."""


def write_sample(out: Path) -> None:
    """Write every one of `FILES` into `out`."""
    cluster, devices, commands, names, described = (out / name.format(RELEASE) for name in FILES)
    # A folder in /tmp keeps the paths of control sockets short.
    with TemporaryDirectory(dir="/tmp") as scratch:
        for port, (archive, make) in enumerate(
            ((cluster, make_cluster), (devices, make_devices)), FIRST_PORT
        ):
            folder = Path(scratch) / archive.name.partition(".")[0]
            folder.mkdir(mode=0o700)
            with alone_at(f"127.0.0.1:{port}"):
                facts = make(folder, port)
            (folder / "facts.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
            with tarfile.open(archive, "w:gz") as tar:
                tar.add(folder, folder.name, filter=packed)
    _write_table(commands, command_table.table_of(_assent, "assent"))
    _write_table(names, offered_names.table_of(offered_names.offered()))
    described.write_text("".join(f"{line}\n" for line in formats()))


def packed(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Leave out the logs of processes (not those of the chain's database), and who made the sample."""
    path = Path(member.name)
    if path.suffix == ".log" and "chain-for-trying" not in path.parts:
        return None
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def _write_table(file: Path, table: dict[str, Any]) -> None:
    lines = (f" {json.dumps(name)}: {json.dumps(entry)}" for name, entry in table.items())
    file.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def main(arguments: list[str]) -> int:
    """Return 2 if the version has a sample already, and change no file unless the whole sample was made."""
    parser = argparse.ArgumentParser(prog="make sample", description=__doc__)
    parser.add_argument("--replace", action="store_true", help="the version is not released yet")
    parser.add_argument("--out", type=Path, default=STORED)
    given = parser.parse_args(arguments)
    if not given.replace and any((given.out / name.format(RELEASE)).exists() for name in FILES):
        print(
            f"version {VERSION} has a sample already: raise the version in pyproject.toml, "
            "or give REPLACE=1 if this one is not released yet",
            file=sys.stderr,
        )
        return 2
    with TemporaryDirectory() as made:
        write_sample(Path(made))
        for file in Path(made).iterdir():
            shutil.copyfile(file, given.out / file.name)
    print(
        f"wrote the sample of version {VERSION} to {given.out}; now run: make test PYTEST_ARGS=tests/stored"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
