"""`make guards` finds the conditions that refuse, and tells a tested one from an untested one."""

import ast
import json
import os
import subprocess
import sys
from pathlib import Path

import yaml
from guards import finding, probes

ROOT = Path(__file__).parents[2]
RULE = """
def check(sender, amount_sats, note):
    if sender != "home" or amount_sats > 10:
        raise ValueError("refused")
    if note:
        return None
    if amount_sats < 0:
        return None
    return True
"""
TESTS = """
import pytest
from signer.rule import check

def test_fails_anyway():
    assert not check("thief", 1, "")

def test_stranger():
    with pytest.raises(ValueError):
        check("thief", 1, "")

def test_asserts_too_little():
    check("home", -1, "")
    pytest.is_spoiled = True

def test_fails_after_another():
    assert not hasattr(pytest, "is_spoiled")
"""


def test_only_a_test_that_passes_with_the_guard_and_fails_without_it_counts(tmp_path, monkeypatch):
    (tmp_path / "signer").mkdir()
    (tmp_path / "signer/rule.py").write_text(RULE)
    (tmp_path / "test_rule.py").write_text(TESTS)
    monkeypatch.setattr(sys, "pycache_prefix", str(tmp_path / "cache"))
    names = probes.compile_guarded(tmp_path, ["signer"])
    conditions = ["sender != 'home'", "amount_sats > 10", "amount_sats < 0"]
    assert names == [f"signer/rule.py check: {condition}" for condition in conditions]

    tests = [
        f"test_rule.py::test_{name}"
        for name in ("fails_anyway", "stranger", "asserts_too_little", "fails_after_another")
    ]
    (tmp_path / "plan.json").write_text(json.dumps([(guard, tests) for guard in range(3)]))
    env = {
        probes.FOLDER: str(tmp_path),
        "PYTHONPYCACHEPREFIX": sys.pycache_prefix,
        "PYTHONPATH": str(ROOT / "tests"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "ASSENT_GUARDS_PLAN": str(tmp_path / "plan.json"),
        "ASSENT_GUARDS_PROGRESS": "1",
    }
    command = [sys.executable, "-m", "pytest", "-p", "guards.trying"]
    subprocess.run(command, cwd=tmp_path, env=os.environ | env, check=True, capture_output=True)
    assert (tmp_path / "plan.done").read_text() == "0 test_rule.py::test_stranger\n1 \n2 \n"


def test_every_listed_guard_exists_and_has_a_reason():
    listed = yaml.safe_load((ROOT / "tests/guards/untested.yaml").read_text()) or {}
    names = []
    for file in {name.partition(" ")[0] for name in listed}:
        finding.with_switches(ast.parse((ROOT / file).read_bytes()), file, names)
    assert listed.keys() - set(names) == set()
    assert [name for name, reason in listed.items() if len(reason.split()) < 4] == []
