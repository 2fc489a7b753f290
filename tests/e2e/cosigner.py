"""Drives the process of an external cosigner."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from e2e import cosigner_process

SCRIPT = Path(cosigner_process.__file__)


class Cosigner:
    """The cosigner process, controlled through its standard streams."""

    def __init__(self) -> None:
        self._process = subprocess.Popen(
            [sys.executable, str(SCRIPT)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            cwd=SCRIPT.parent.parent,
            env={"PYTHONPATH": str(SCRIPT.parent.parent)},
        )

    def does(self, act: str, source: Path, target: Path) -> None:
        """Make the cosigner read one PSBT file and write another."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(f"{act} {source} {target}\n")
        self._process.stdin.flush()
        assert self._process.stdout.readline() == "done\n"

    def end(self) -> None:
        """Stop the process, which discards its secret nonces."""
        self._process.kill()
        self._process.communicate()
