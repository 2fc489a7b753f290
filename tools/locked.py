"""`python -m tools.locked LOCK [OPTION...]` installs a lock into the running environment, and shows its progress."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

PIP_INSTALL = ("-I", "-m", "pip", "install", "--disable-pip-version-check", "--no-input")


def say(text: str, end: str = "\n") -> None:
    print(text, end=end, file=sys.stderr, flush=True)


def install_lock(python: Path, lock: Path, *options: str) -> None:
    """Install the lock's packages, with a dot for each. Exit if pip fails."""
    # Building a source archive would fetch tools that no hash covers.
    command = [
        str(python),
        *PIP_INSTALL,
        *options,
        "--only-binary",
        ":all:",
        "--require-hashes",
        "-r",
        str(lock),
    ]
    say(f"fetching the packages of {lock.name} ", end="")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as pip:
        for line in pip.stdout or ():
            if line.startswith(b"Collecting "):
                say(".", end="")
            elif line.startswith(b"Installing collected packages"):
                say(f"\nthe hashes match; installing {line.count(b',') + 1} packages", end="")
    say("")
    if pip.returncode:
        sys.exit(f"cannot install {lock.name}; fix what pip reports above, and run the same command again")


if __name__ == "__main__":
    try:
        install_lock(Path(sys.executable), Path(sys.argv[1]), *sys.argv[2:])
    except KeyboardInterrupt:
        sys.exit(130)
