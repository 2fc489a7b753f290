"""`python -m tools.locked LOCK [OPTION...]` installs a lock into the running environment, and shows its progress."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tools import retag

PIP = ("-I", "-m", "pip", "--disable-pip-version-check", "--no-input")
# Building a source archive would fetch tools that no hash covers.
_LOCKED = ("--only-binary", ":all:", "--require-hashes", "-r")


def say(text: str, end: str = "\n") -> None:
    print(text, end=end, file=sys.stderr, flush=True)


def install_lock(python: Path, lock: Path, *options: str) -> None:
    """Install the lock's packages for `python`, which has this process's version. Exit if pip fails."""
    say(f"fetching the packages of {lock.name} ", end="")
    entries = re.split(r"^(?=\w)", lock.read_text(encoding="utf-8"), flags=re.MULTILINE)
    lagging = [
        it for it in entries if sys.version_info[:2] > retag.PYTHON and it.partition(" ")[0] in retag.PINS
    ]
    with TemporaryDirectory() as scratch:
        listed = Path(scratch, lock.name)
        if lagging:
            listed.write_text("".join(lagging), encoding="utf-8")
            older = "--python-version", ".".join(map(str, retag.PYTHON))
            _pip(python, lock, "download", "--no-deps", *older, "--dest", scratch, *_LOCKED, listed)
            wheels = [retag.retag(wheel) for wheel in sorted(Path(scratch).glob("*.whl"))]
            _pip(python, lock, "install", "--quiet", "--no-index", "--no-deps", *options, *wheels)
        listed.write_text("".join(it for it in entries if it not in lagging), encoding="utf-8")
        _pip(python, lock, "install", *options, *_LOCKED, listed)
    say("")


def _pip(python: Path, lock: Path, *arguments: str | Path) -> None:
    """Run pip, with a dot for each package that it fetches."""
    with subprocess.Popen([python, *PIP, *arguments], stdout=subprocess.PIPE) as pip:
        for line in pip.stdout or ():
            if line.startswith(b"Collecting "):
                say(".", end="")
            elif line.startswith(b"Installing collected packages"):
                say("\nthe hashes match; installing", end="")
    if pip.returncode:
        sys.exit(f"\ncannot install {lock.name}; fix what pip reports above, and run the same command again")


if __name__ == "__main__":
    try:
        install_lock(Path(sys.executable), Path(sys.argv[1]), *sys.argv[2:])
    except KeyboardInterrupt:
        sys.exit(130)
