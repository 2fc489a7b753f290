"""Gives each test file its tier: that of its first line, as in `# tier: all`, or else that of its folder."""

import re
from enum import IntEnum
from functools import cache
from pathlib import Path

import pytest
import yaml

TESTS = Path(__file__).parents[1]


class Tier(IntEnum):
    """Each tier also runs the tests of the lower ones."""

    quick = 0
    ci = 1
    all = 2
    soak = 3


# Single functions and state machines.
_QUICK = (
    "chain",
    "cluster/features/pairing",
    "cluster/io/settings",
    "cluster/protocol/keys",
    "cluster/protocol/messages",
    "conformance",
    "curve",
    "frost",
    "lightning/bolt3",
    "lightning/chain",
    "lightning/log",
    "lightning/routing",
    "lightning/wire",
    "musig2",
    "policy",
    "taproot",
)
# Whole clusters in one process. "." stands for every folder that is not listed.
_CI = (".", "lightning/attacks", "lightning/simulation")
# Real processes, peers and browsers, and the long stories of rare events.
_ALL = (
    "android",
    "assent/stored_log",
    "cluster/features/audit",
    "e2e",
    "faults",
    "lightning",
    "losses",
    "moving",
    "payments/wallets",
    "phone",
)

FOLDERS = dict.fromkeys(_QUICK, Tier.quick) | dict.fromkeys(_CI, Tier.ci) | dict.fromkeys(_ALL, Tier.all)
"""A folder also stands for those below it that are not listed."""


@cache
def tier_of(file):
    with file.open(encoding="utf-8") as lines:
        first_line = lines.readline()
    if first_line.startswith("# tier:"):
        name = first_line.removeprefix("# tier:").strip()
        if name not in Tier.__members__:
            raise pytest.UsageError(f"{file}:1: there is no tier {name!r}; write quick, ci, all or soak")
        return Tier[name]
    folders = (folder.as_posix() for folder in file.relative_to(TESTS).parents)
    return next(FOLDERS[folder] for folder in folders if folder in FOLDERS)


@cache
def threat_lists():
    """Return the content of each file in tests/threats/."""
    files = sorted((TESTS / "threats").rglob("*.yaml"))
    return [yaml.load(file.read_bytes(), Loader=yaml.CSafeLoader) for file in files]


@cache
def threat_names():
    """Return the test functions and test files that tests/threats/ names."""
    return {name for listed in threat_lists() for threat in listed["threats"] for name in threat["tests"]}


@cache
def threat_tests(file):
    """Return the file's functions that tests/threats/ names. If it names only the file, return its first one.

    `ci` runs a case of each, whatever the file's tier. It lacks the tools for those of the Android app.
    """
    if file.is_relative_to(TESTS / "android"):
        return []
    functions = re.findall(r"(?m)^def (test_\w+)", file.read_text(encoding="utf-8"))
    named = [name for name in functions if name in threat_names()]
    return named or (functions[:1] if file.name in threat_names() else [])
