"""A run of the tests says in one line which outside data and programs it lacked."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from worlds.skipped import closing_line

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
"""
MODULE = "from worlds.outside import outside_data\noutside_data('missing.bin')\n"


@pytest.mark.slow
@pytest.mark.parametrize("workers", ["0", "1"])
def test_the_line_stands_just_before_the_totals(tmp_path, workers):
    (tmp_path / "present.bin").write_bytes(b"headers")
    (tmp_path / "test_some.py").write_text(TESTS)
    (tmp_path / "test_module.py").write_text(MODULE)
    env = os.environ | {"ASSENT_OUTSIDE_DATA": str(tmp_path), "PYTHONPATH": f"{ROOT}:{ROOT / 'tests'}"}
    command = [sys.executable, "-m", "pytest", "-ra", "-p", "worlds.skipped", "-n", workers]
    run = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=True)
    line, totals = run.stdout.splitlines()[-2:]
    assert line == (
        "outside vectors and peers skipped: real chain data (2), btcd or ElectrumX (1); see docs/test-inputs.md"
    )
    assert "1 passed, 4 skipped" in totals


def test_this_run_writes_the_line(pytestconfig):
    assert pytestconfig.pluginmanager.hasplugin("worlds.skipped")


def test_a_run_that_lacked_nothing_says_so():
    assert closing_line(["only Linux tells"]) == "outside vectors and peers: none skipped"
