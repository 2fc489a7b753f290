# tier: all
"""On a full disk a command prints one error line, exits with 3, and leaves nothing that blocks a retry."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

ASSENT = [sys.executable, "-c", "from assent.__main__ import main; main()"]
INIT = ["init", "--role", "node", "--name", "home", "--datadir", "home", "--kdf-memory", "19"]


def said(done: subprocess.CompletedProcess[str]) -> str:
    """Return the one-line message of a command that failed on a system error."""
    lines = done.stderr.splitlines()
    assert done.returncode == 3, done
    assert lines[-1].startswith("assent: "), done
    assert "bug" not in done.stderr
    return lines[-1]


@pytest.mark.parametrize(
    "words", [["--help"], ["policy", "lint", "home.yaml"], ["policy", "lint", "home.yaml", "--json"]]
)
def test_what_is_printed_may_meet_a_full_disk(words: list[str], tmp_path: Path) -> None:
    profile = Path(__file__).parents[3] / "configs" / "home.yaml"
    (tmp_path / "home.yaml").write_bytes(profile.read_bytes())
    with open("/dev/full", "w") as full:
        done = subprocess.run(
            [*ASSENT, *words], stdout=full, stderr=subprocess.PIPE, text=True, check=False, cwd=tmp_path
        )
    assert said(done) == "assent: standard output: no space left on device"


@pytest.mark.parametrize("blocks", [0, 1, 8])
def test_init_can_be_repeated_after_a_full_disk(blocks: int, tmp_path: Path) -> None:
    (tmp_path / "pass").write_text("correct horse\n")
    (tmp_path / "pass").chmod(0o600)
    words = [*ASSENT, *INIT, "--passphrase-file", "pass"]
    # A file size limit has the same effect on the program as a full disk.
    limited = ["sh", "-c", f'ulimit -f {blocks}; exec "$@"', "sh", *words]
    said(subprocess.run(limited, capture_output=True, text=True, check=False, cwd=tmp_path))
    assert [file for file in (tmp_path / "home").rglob("*") if file.is_file()] == []
    done = subprocess.run(words, capture_output=True, text=True, check=False, cwd=tmp_path)
    assert done.returncode == 0, done.stderr
