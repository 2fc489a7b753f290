"""A pytest plugin that leaves out the tests above a tier, or those of another job."""

from argparse import ArgumentTypeError
from functools import cache
from zlib import crc32

import pytest
from tiers import costly
from tiers.costly import Tier

SPREAD = {
    "test_losses.py",
    "test_ready_set_ups.py",
    "test_rules_after_a_loss.py",
    "test_simulator.py",
    "test_true_screens.py",
}
"""In the soak these files take longest, and their cases are independent. So each part runs some of the cases."""


@cache
def _listed():
    return costly.parse(costly.FILE.read_text())


def _part(text):
    number, _, count = text.partition("/")
    if not (number.isdecimal() and count.isdecimal() and 1 <= int(number) <= int(count)):
        raise ArgumentTypeError(f"{text!r} is no part; write 2/8 for the second of eight")
    return int(number), int(count)


def pytest_addoption(parser):
    parser.addoption(
        "--tier", choices=list(Tier.__members__), default="all", help="set by `make test TIER=...`"
    )
    parser.addoption("--part", type=_part, default="1/1", help="2/8 runs the second eighth of the files")


def runs_file(path, tier):
    return _listed().get(path.name, Tier.quick) <= tier


def _is_in_part(name, config):
    number, count = config.option.part
    return crc32(name.encode()) % count == number - 1


def pytest_ignore_collect(collection_path, config):
    """Do not even import a file of which nothing runs."""
    if not collection_path.match("test_*.py"):
        return None
    is_ours = collection_path.name in SPREAD or _is_in_part(collection_path.name, config)
    return None if is_ours and runs_file(collection_path, Tier[config.option.tier]) else True


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    tier = Tier[config.option.tier]
    left_out = {item for item in items if costly.tier_of(item.nodeid, _listed()) > tier}
    left_out |= {item for item in items if item.path.name in SPREAD and not _is_in_part(item.name, config)}
    items[:] = [item for item in items if item not in left_out]
    config.hook.pytest_deselected(items=list(left_out))
