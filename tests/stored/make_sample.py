"""`make sample`: write the sample of the current version (releases/README.md)."""

from __future__ import annotations

import argparse
import json
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

from stored.archives import RELEASE, STORED, VERSION
from stored.port_lock import alone_at
from stored.record_examples import record_examples
from stored.sample_cluster import make_cluster
from stored.sample_devices import make_devices

FIRST_PORT = 29_700 + 10 * RELEASE
"""A roster fixes its coordinator's port. Each release has its own, above `worlds.ports` and below the system's."""

CLUSTERS = {"release": make_cluster, "devices": make_devices}

RECORDERS = (
    ["channels/record.py"],
    ["channels/record_routing.py"],
    ["-m", "pytest", "-q", "-n0", "client_stores/record.py"],
)
"""Python's arguments for the recorders that patch the program, and so need a process each. They write in place."""


def write_sample(out: Path) -> None:
    """Write the clusters and the examples of records below `out`."""
    for folder in ("releases", "records"):
        (out / folder).mkdir()
    for port, (name, make) in enumerate(CLUSTERS.items(), FIRST_PORT):
        # A folder in /tmp keeps the paths of control sockets short.
        with TemporaryDirectory(dir="/tmp") as scratch, alone_at(f"127.0.0.1:{port}"):
            folder = Path(scratch) / f"{name}-{RELEASE}"
            folder.mkdir(mode=0o700)
            facts = make(folder, port)
            (folder / "facts.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
            with tarfile.open(out / "releases" / f"{folder.name}.tar.gz", "w:gz") as tar:
                tar.add(folder, folder.name, filter=packed)
    (out / "records" / f"release-{RELEASE}.txt").write_text(
        "".join(f"{line}\n" for line in record_examples())
    )


def packed(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Leave out the logs of processes (not those of the chain's database), and who made the sample."""
    path = Path(member.name)
    if path.suffix == ".log" and "chain-for-trying" not in path.parts:
        return None
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def main(arguments: list[str]) -> int:
    """Return 2 if the version has a sample already, and leave no file half written."""
    parser = argparse.ArgumentParser(prog="make sample", description=__doc__)
    parser.add_argument("--replace", action="store_true", help="the version is not released yet")
    parser.add_argument("--out", type=Path, default=STORED.parent)
    given = parser.parse_args(arguments)
    if not given.replace and (given.out / "releases" / f"release-{RELEASE}.tar.gz").exists():
        print(
            f"version {VERSION} has a sample already: raise the version in pyproject.toml, "
            "or give REPLACE=1 if this one is not released yet",
            file=sys.stderr,
        )
        return 2
    with TemporaryDirectory() as made:
        write_sample(Path(made))
        for file in Path(made).glob("*/*"):
            shutil.copyfile(file, given.out / file.relative_to(made))
    for *options, script in RECORDERS:
        subprocess.run([sys.executable, *options, STORED.parent / script], check=True)
    print(
        f"wrote the sample of version {VERSION} to {given.out}; now run: make test PYTEST_ARGS=tests/stored"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
