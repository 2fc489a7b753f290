"""The profiles in configs/ by file name, and the sets that form one wallet."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from cluster.io.settings.files import parse_settings, profile_of_texts
from cluster.signer.judge.profiles import Texts
from policy.profile.profile import Profile
from policy.reading.profile import extends

CONFIGS = Path(__file__).resolve().parents[2] / "configs"
NAMES = tuple(
    sorted(
        path.relative_to(CONFIGS).with_suffix("").as_posix()
        for path in CONFIGS.rglob("*.yaml")
        if path.parent.name != "settings"  # files that are not profiles
    )
)
PERSONAL = ("home", "phone", "offline")
"""One profile per node of a 2-of-3."""

ENTERPRISE = ("treasury", "operations", "security", "audit", "cold")
"""One per node of a 3-of-5; each extends the base beside it."""


def file_of(role: str) -> str:
    """Return the name of the file for a role's node."""
    return f"enterprise/{role}" if role in ENTERPRISE else role


@cache
def texts(name: str) -> Texts:
    """Return the text of a file and of its base."""
    path = CONFIGS / f"{name}.yaml"
    text = path.read_text(encoding="utf-8")
    base = extends(parse_settings(text, path.name))
    below = "" if base is None else path.with_name(f"{base}.yaml").read_text(encoding="utf-8")
    return Texts(text, below)


@cache
def shipped(name: str) -> Profile:
    """Load a profile by file name."""
    found = texts(name)
    return profile_of_texts(found.text, found.base)
