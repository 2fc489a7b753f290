"""A pytest plugin that leaves out the tests of other tiers, or those of another job."""

from argparse import ArgumentTypeError
from zlib import crc32

import pytest
from tiers.rules import Tier, threat_tests, tier_of

SPREAD = {
    "test_losses.py",
    "test_ready_set_ups.py",
    "test_rules_after_a_loss.py",
    "test_simulator.py",
    "test_true_screens.py",
}
"""In the soak these files take longest, and their cases are independent. So each part runs some of the cases."""


def _part(text):
    number, _, count = text.partition("/")
    if not (number.isdecimal() and count.isdecimal() and 1 <= int(number) <= int(count)):
        raise ArgumentTypeError(f"{text!r} is no part; write 2/8 for the second of eight")
    return int(number), int(count)


def pytest_addoption(parser):
    parser.addoption(
        "--tier", choices=list(Tier.__members__), default="all", help="set by `make test TIER=...`"
    )
    parser.addoption("--no-quick", action="store_true", help="leave out the quick tier, which ran already")
    parser.addoption("--part", type=_part, default="1/1", help="2/8 runs the second eighth of the files")


def runs_file(file, tier):
    """Return True if the tier runs any test of the file."""
    return tier_of(file) <= tier or (tier >= Tier.ci and bool(threat_tests(file)))


def _is_in_part(name, config):
    number, count = config.option.part
    return crc32(name.encode()) % count == number - 1


def _is_collected(file, config):
    if config.option.no_quick and tier_of(file) is Tier.quick:
        return False
    is_ours = file.name in SPREAD or _is_in_part(file.name, config)
    return is_ours and runs_file(file, Tier[config.option.tier])


def pytest_ignore_collect(collection_path, config):
    """Do not even import a file of which nothing runs."""
    if collection_path.match("test_*.py") and not _is_collected(collection_path, config):
        return True
    return None


def _threat_cases(items):
    """Return the first case of each test that tests/threats/ names, and the tests before it in an `ordered` file."""
    first_cases = {}
    for at, item in enumerate(items):
        if item.originalname in threat_tests(item.path):
            first_cases.setdefault((item.path, item.originalname), at)
    cases = set()
    for (file, _), at in first_cases.items():
        cases.add(items[at])
        if items[at].get_closest_marker("ordered"):
            cases.update(item for item in items[:at] if item.path == file)
    return cases


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    tier = Tier[config.option.tier]
    above = [item for item in items if tier_of(item.path) > tier]
    left_out = set(above) - (_threat_cases(above) if tier >= Tier.ci else set())
    left_out |= {item for item in items if item.path.name in SPREAD and not _is_in_part(item.name, config)}
    items[:] = [item for item in items if item not in left_out]
    config.hook.pytest_deselected(items=list(left_out))
