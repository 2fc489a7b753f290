"""`.ci/run` reaches the tests on a bare machine, whoever runs it. Its tools here only record their calls."""

import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[2]


def run_gate(tmp_path, uid, *, has_sudo):
    tools, log = tmp_path / "bin", tmp_path / "calls"
    tools.mkdir()
    for name in ("bash", "env", "dirname"):
        (tools / name).symlink_to(shutil.which(name))
    scripts = {
        "npm": "true",
        "cargo": "true",
        "id": f"echo {uid}",
        "make": f'echo "make $*" >> {log}',
        "apt-get": f'[ "${{AS_UID:-{uid}}}" = 0 ] && echo "apt-get $*" >> {log}',
        **({"sudo": '[ "$1" = -n ] && shift && AS_UID=0 "$@"'} if has_sudo else {}),
    }
    for name, script in scripts.items():
        (tools / name).write_text(f"#!/bin/sh\n{script}\n")
        (tools / name).chmod(0o755)
    gate = tmp_path / "clone" / ".ci" / "run"
    gate.parent.mkdir(parents=True)
    shutil.copy(ROOT / ".ci" / "run", gate)
    subprocess.run([gate], env={"PATH": str(tools), "PYTHON": "python3"}, capture_output=True, check=True)
    return log.read_text().splitlines()


@pytest.mark.parametrize(("uid", "has_sudo"), [(0, False), (1001, True)])
def test_packages_are_installed_as_root_or_by_sudo(tmp_path, uid, has_sudo):
    calls = run_gate(tmp_path, uid, has_sudo=has_sudo)
    assert "apt-get -qq install -y --no-install-recommends emscripten" in calls
    assert calls[-1].endswith(" test-pyodide-fast test")


def test_a_user_who_can_install_nothing_still_runs_the_checks_and_tests(tmp_path):
    calls = run_gate(tmp_path, 1001, has_sudo=False)
    assert calls[-2].endswith("--output-sync check conformance collect")
    assert calls[-1].endswith("--old-file phone test")


def test_the_workflow_ends_with_the_gate():
    [job] = yaml.safe_load((ROOT / ".github" / "workflows" / "ci.yml").read_text())["jobs"].values()
    assert job["steps"][-1] == {"run": ".ci/run"}
