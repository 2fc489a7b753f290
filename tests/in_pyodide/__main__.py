"""`make test-pyodide`: run the vectors and tests in the phone's Python, under Node.

The vectors and `errands.py` run in the built page, which has only the packed modules. pytest needs the whole
standard library, so it runs on the page's sources, with the page's C library and stand-ins.
"""

from __future__ import annotations

import argparse
import difflib
import json
import os
import subprocess
import sys
import zipfile
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory

from phone.build.inputs import ROOT, Inputs, fetched, wheels
from phone.build.page import install, lay_out

PAGE = ROOT / "build" / "phone"
PYTEST = ("pytest", "pluggy", "iniconfig", "packaging", "pygments", "sortedcontainers")

FAST = (
    "tests/curve",
    "tests/musig2/test_musig2_sessions.py",
    "tests/frost/test_frost_sessions.py",
    "tests/frost/test_reshare_vectors.py",
    "tests/taproot/test_addresses_quickly.py",
    "tests/taproot/test_bip371.py",
    "tests/taproot/test_bip373.py",
    "tests/taproot/test_bip390.py",
    "tests/taproot/test_previous.py",
)
ALL = (
    "tests/curve",
    "tests/frost",
    "tests/musig2",
    "tests/taproot",
    # These try the stand-ins for PyNaCl and PyYAML.
    "tests/cluster/protocol/keys/test_sealed.py",
    "tests/cluster/io/settings/test_settings_yaml.py",
)


@dataclass(frozen=True)
class Pyodide:
    """The interpreter of the page; `beside` is a folder for what only tests import."""

    inputs: Inputs
    vectors: Path
    beside: Path

    def command(self, *words: str, is_packed: bool) -> list[str]:
        """Return the command that runs `python -m WORDS` in Pyodide."""
        how = {
            "npm": self.inputs.npm,
            "library": PAGE / "libassent.wasm",
            "page": PAGE if is_packed else None,
            "mounted": {"/clone": ROOT, "/vectors": self.vectors, "/beside": self.beside},
            "path": ["/beside", "/clone/tests"],
            "words": words,
            "environment": {
                "ASSENT_HYPOTHESIS": os.environ.get("ASSENT_HYPOTHESIS", "ci"),
                "ASSENT_BIP_VECTORS": "/vectors/official",
            },
        }
        return ["node", str(Path(__file__).with_name("run.mjs")), json.dumps(how, default=str)]


def answers_alike(pyodide: Pyodide, module: str) -> bool:
    """Return True if a program succeeds and prints the same natively and in the packed page."""
    commands = (
        [sys.executable, "-m", module, str(pyodide.vectors)],
        pyodide.command(module, "/vectors", is_packed=True),
    )
    runs = [subprocess.run(one, stdout=subprocess.PIPE, text=True, check=False) for one in commands]
    here, there = (run.stdout.splitlines() for run in runs)
    for line in islice(difflib.unified_diff(here, there, "native", "page", n=0, lineterm=""), 90):
        print(line)
    is_alike = here == there and not any(run.returncode for run in runs)
    verdict = "the same answers" if is_alike else "FAILED"
    print(f"{module} in the packed page: {verdict}; {''.join(there[-1:])}", flush=True)
    return is_alike


def tests_pass(pyodide: Pyodide, words: list[str]) -> bool:
    """Run pytest in Pyodide."""
    lay_out(pyodide.inputs, pyodide.beside)
    install(PYTEST, wheels(("hypothesis",)), pyodide.beside)
    # The suite's conftest.py needs the command line, and its settings a thread that watches the clock.
    plain = ("--noconftest", "-p", "in_pyodide.plugin", "-o", "faulthandler_timeout=0", "--capture=sys")
    command = pyodide.command("pytest", "-q", "-p", "no:cacheprovider", *plain, *words, is_packed=False)
    return subprocess.run(command, check=False).returncode == 0


def main() -> int:
    """Return 0 if everything passed."""
    parser = argparse.ArgumentParser(prog="make test-pyodide", description=__doc__, allow_abbrev=False)
    parser.add_argument("vectors", type=Path)
    parser.add_argument("--fast", action="store_true", help="all vectors and errands, and some of the tests")
    given, words = parser.parse_known_args()
    if not given.vectors.is_dir():
        parser.error(f"{given.vectors} is not a directory; say VECTORS=DIR")
    if not any(word.startswith("tests/") for word in words):
        words += FAST if given.fast else ALL
    with TemporaryDirectory() as beside:
        pyodide = Pyodide(fetched(), given.vectors.resolve(), Path(beside))
        with zipfile.ZipFile(pyodide.inputs.npm / "pyodide" / "python_stdlib.zip") as library:
            library.extractall(beside, ("csv.py", "pkgutil.py"))  # to start, and to read vectors
        passed = [answers_alike(pyodide, module) for module in ("conformance", "in_pyodide.errands")]
        passed.append(tests_pass(pyodide, words))
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
