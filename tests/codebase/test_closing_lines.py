"""A run of the tests ends by saying what it left out, and how to run that."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from tiers.summary import closing_lines

ROOT = Path(__file__).parents[2]

TESTS = """
import pytest
from worlds.outside import outside_data

def test_present():
    assert outside_data("present.bin").read_bytes() == b"headers"

def test_missing():
    outside_data("missing.bin")
    raise AssertionError

@pytest.mark.skip(reason="needs btcd: make peers")
def test_peer():
    pass

@pytest.mark.skip(reason="only Linux tells")
def test_platform():
    pass

@pytest.mark.skip(reason="set ASSENT_STORIES=all")
def test_long():
    pass
"""
MODULE = "from worlds.outside import outside_data\noutside_data('missing.bin')\n"


@pytest.mark.parametrize("workers", ["0", "1"])
def test_the_lines_stand_just_before_the_totals(tmp_path, workers):
    (tmp_path / "present.bin").write_bytes(b"headers")
    (tmp_path / "test_some.py").write_text(TESTS)
    (tmp_path / "test_module.py").write_text(MODULE)
    env = os.environ | {"ASSENT_OUTSIDE_DATA": str(tmp_path), "PYTHONPATH": f"{ROOT}:{ROOT / 'tests'}"}
    command = [sys.executable, "-m", "pytest", "-p", "tiers.selection", "-p", "tiers.summary", "-n", workers]
    run = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=True)
    *lines, totals = run.stdout.splitlines()[-5:]
    assert lines == [
        "left out: the long settings; run make test TIER=soak",
        "skipped for missing inputs: real chain data (2), btcd or ElectrumX (1); see docs/internals/test-inputs.md",
        "skipped until TIER=soak: 1",
        "skipped on this system or for this user: 1; PYTEST_ARGS=-rs lists the reasons",
    ]
    assert "1 passed, 5 skipped" in totals


def test_this_run_writes_the_line(pytestconfig):
    assert pytestconfig.pluginmanager.hasplugin("tiers.summary")


def test_a_run_that_left_out_nothing_adds_no_line():
    assert closing_lines("soak", []) == []
