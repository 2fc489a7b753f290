"""Finds the committed sample of each release (releases/README.md), and unpacks its archives."""

from __future__ import annotations

import subprocess
import tomllib
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).resolve().parents[2]
STORED = Path(__file__).with_name("releases")
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
VERSION = PROJECT["project"]["version"]
RELEASE = int(VERSION.split(".")[1])
"""Version 0.N.x is release N."""


def releases(name: str) -> list[Any]:
    """Return one pytest parameter for each release that has an archive of this name, such as `devices-{}.tar.gz`."""
    files = sorted(STORED.glob(name.format("*")))
    assert files, f"no {name.format('*')} in {STORED}"
    return [pytest.param(file, id=file.name.partition(".")[0]) for file in files]


def unpack(archive: Path, root: Path) -> Path:
    """Unpack an archive below `root`, readable by this user only, and return its top folder."""
    root.mkdir(parents=True, exist_ok=True)
    private = ("--no-same-owner", "--no-same-permissions")
    subprocess.run(["tar", "-xf", archive, "-C", root, *private], umask=0o077, check=True)
    [facts] = root.glob("*/facts.json")
    return facts.parent
