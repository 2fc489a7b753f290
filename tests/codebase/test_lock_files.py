"""The users' locks are the parts of the developers' lock that pyproject.toml asks for."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from importlib.metadata import requires
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[2]
EXTRAS = {
    "requirements.lock": ("demo", "http", "vss", "postgres"),
    "requirements-camera.lock": ("demo", "http", "vss", "postgres", "camera"),
}


def entries(lock: str) -> list[tuple[Requirement, str]]:
    found = re.findall(r"^(\w.*) \\\n((?: +--hash.*\n)+)", (ROOT / lock).read_text(), re.MULTILINE)
    return [(Requirement(pin), hashes) for pin, hashes in found]


def pins(lock: str) -> set[tuple[str, str, str]]:
    return {(pin.name, str(pin.specifier), hashes) for pin, hashes in entries(lock)}


def needed(requirements: list[str], extras: tuple[str, ...] = ()) -> Iterator[str]:
    for wanted in map(Requirement, requirements):
        if not wanted.marker or any(wanted.marker.evaluate({"extra": extra}) for extra in ("", *extras)):
            yield canonicalize_name(wanted.name)
            yield from needed(requires(wanted.name) or [], tuple(wanted.extras))


def test_users_get_the_tested_versions_and_hashes() -> None:
    assert pins("requirements.lock") < pins("requirements-camera.lock") < pins("requirements-dev.lock")


@pytest.mark.parametrize("lock", EXTRAS)
def test_a_users_lock_has_what_assent_needs_and_no_more(lock: str) -> None:
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())
    wanted = settings["build-system"]["requires"] + settings["project"]["dependencies"]
    for extra in EXTRAS[lock]:
        wanted += settings["project"]["optional-dependencies"][extra]
    locked = {pin.name for pin, _ in entries(lock) if not pin.marker or pin.marker.evaluate()}
    assert locked == set(needed(wanted))
