"""Which Python `make` takes for the environment, and what it says when none fits."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


def find_python(tmp_path: Path, *, found: dict[str, str], python: str | None = None) -> tuple[int, str, str]:
    """Run tools/find-python on a PATH that holds only these programs, by name and shell text."""
    place = tmp_path / "bin"
    place.mkdir()
    for name, text in found.items():
        program = place / name
        program.write_text(f"#!/bin/sh\n{text}\n", encoding="utf-8")
        program.chmod(0o755)
    script = (
        (ROOT / "tools" / "find-python")
        .read_text(encoding="utf-8")
        .replace(" /usr/bin/python3", " system-python3")
    )
    copy = tmp_path / "find-python"
    copy.write_text(script, encoding="utf-8")
    shell = shutil.which("sh")
    assert shell is not None
    variables = {"PATH": str(place), "HOME": str(tmp_path)} | ({"PYTHON": python} if python else {})
    done = subprocess.run([shell, str(copy)], env=variables, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout, done.stderr


def test_a_suitable_python_is_taken(tmp_path: Path) -> None:
    code, out, _ = find_python(
        tmp_path, found={"python3": "exit 1", "python3.14": "echo ok", "python3.13": "echo ok"}
    )
    assert (code, out) == (0, "python3.14\n")


def test_no_suitable_python_is_said_with_a_remedy(tmp_path: Path) -> None:
    code, out, err = find_python(tmp_path, found={"python3": "exit 1"})
    assert (code, out) == (1, "")
    assert "needs Python 3.14 or 3.13" in err
    assert "make PYTHON=" in err


def test_a_chosen_python_that_does_not_fit_is_not_replaced(tmp_path: Path) -> None:
    code, out, err = find_python(tmp_path, found={"python3": "echo ok", "mine": "exit 1"}, python="mine")
    assert (code, out) == (1, "")
    assert err.startswith("PYTHON=mine is not a Python 3.14")


def test_a_program_that_only_succeeds_is_no_python(tmp_path: Path) -> None:
    assert find_python(tmp_path, found={"mine": "exit 0"}, python="mine")[:2] == (1, "")


def test_the_chosen_python_is_really_looked_at(tmp_path: Path) -> None:
    code, out, err = find_python(tmp_path, found={}, python=sys.executable)
    assert (code, out, err) == (0, f"{sys.executable}\n", "")


def test_the_distributions_python_comes_first(tmp_path: Path) -> None:
    found = {"python3": "echo ok", "system-python3": "echo ok"}
    assert find_python(tmp_path, found=found) == (0, "system-python3\n", "")


@pytest.mark.parametrize("has_one", [False, True])
def test_uv_downloads_a_python_only_if_it_has_none(tmp_path: Path, has_one: bool) -> None:
    if has_one:
        (tmp_path / "got").touch()
    uv = 'case $2 in install) echo downloading; : > "$HOME/got";; find) [ -e "$HOME/got" ] && echo managed;; esac'
    code, out, err = find_python(tmp_path, found={"python3": "exit 1", "uv": uv, "managed": "echo ok"})
    assert (code, out, "downloading" in err) == (0, "managed\n", not has_one)


@pytest.mark.parametrize(
    ("found", "command"),
    [
        (
            {"apt": "", "system-python3": "case $2 in *ensurepip*) exit 1;; esac"},
            "sudo apt install python3-venv",
        ),
        ({"apt": ""}, "sudo apt install pipx && pipx install uv"),
        ({"apt": "", "pipx": ""}, "pipx install uv"),
        ({"dnf": ""}, "sudo dnf install python3.13"),
        ({"brew": ""}, "brew install python@3.14"),
        ({"pacman": ""}, "sudo pacman -S uv"),
        ({"uv": "exit 2"}, "uv python install 3.14"),
    ],
)
def test_the_remedy_is_one_command_for_this_system(
    tmp_path: Path, found: dict[str, str], command: str
) -> None:
    code, out, err = find_python(tmp_path, found=found)
    assert (code, out, err.split("\n\n")[1].strip()) == (1, "", command)
