"""`.ci/run` reaches the tests on a bare machine, whoever runs it. Its tools here only record their calls."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[2]


def run_gate(tmp_path, uid, *, has_sudo, **variables):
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
    subprocess.run(
        [gate], env={"PATH": str(tools), "PYTHON": "python3", **variables}, capture_output=True, check=True
    )
    return log.read_text().splitlines()


@pytest.mark.parametrize(("uid", "has_sudo"), [(0, False), (1001, True)])
def test_packages_are_installed_as_root_or_by_sudo(tmp_path, uid, has_sudo):
    calls = run_gate(tmp_path, uid, has_sudo=has_sudo)
    assert "apt-get -qq install -y --no-install-recommends emscripten" in calls
    assert "test-pyodide-fast" in calls[-2]
    assert calls[-1] == "make test TIER=ci"


def test_a_user_who_can_install_nothing_still_runs_the_checks_and_tests(tmp_path):
    calls = run_gate(tmp_path, 1001, has_sudo=False)
    assert calls[-2].endswith("--output-sync check conformance site")
    assert calls[-1] == "make test TIER=ci"


def test_a_ci_server_that_lacks_a_peer_fails(tmp_path):
    with pytest.raises(subprocess.CalledProcessError):
        run_gate(tmp_path, 1001, has_sudo=False, CI="true")


def test_the_soak_installs_the_earlier_releases(tmp_path):
    assert run_gate(tmp_path, 0, has_sudo=False, TIER="soak")[-2:] == ["make releases", "make test TIER=soak"]


@pytest.mark.parametrize(("tier", "target"), [("ci", "peers-ci"), ("all", "peers"), ("soak", "peers")])
def test_ldk_is_built_only_for_the_tiers_that_use_it(tmp_path, tier, target):
    assert run_gate(tmp_path, 0, has_sudo=False, TIER=tier)[1] == f"make {target}"


@pytest.mark.parametrize(("tier", "is_installed"), [("ci", False), ("all", True), ("soak", True)])
def test_java_is_installed_only_for_the_tiers_that_use_it(tmp_path, tier, is_installed):
    calls = run_gate(tmp_path, 0, has_sudo=False, TIER=tier)
    assert any("apksigner" in call for call in calls) == is_installed
    assert any("jdk" in call for call in calls) == is_installed


def workflow(name):
    """Return a workflow's triggers and its one job. YAML reads the key `on` as True."""
    content = yaml.safe_load((ROOT / ".github" / "workflows" / name).read_text())
    [job] = content["jobs"].values()
    return content[True], job


def test_the_workflow_ends_with_the_gate():
    assert workflow("ci.yml")[1]["steps"][-1] == {"run": ".ci/run"}


@pytest.mark.parametrize(("name", "tier"), [("nightly.yml", "all"), ("weekly.yml", "soak")])
def test_the_slow_tiers_run_whole_on_a_schedule(name, tier):
    triggers, job = workflow(name)
    parts = job["strategy"]["matrix"]["part"]
    assert triggers["schedule"]
    assert (job["uses"], job["with"]) == (
        "./.github/workflows/ci.yml",
        {"tier": tier, "part": "${{ matrix.part }}"},
    )
    assert parts == [f"{number + 1}/{len(parts)}" for number in range(len(parts))]


def test_the_demo_runs_on_a_mac_on_arm_linux_and_with_the_newest_python():
    job = workflow("platforms.yml")[1]
    rows = job["strategy"]["matrix"]["include"]
    newest = max(re.findall(r"Python :: (3\.\d+)", (ROOT / "pyproject.toml").read_text()))
    assert any(row["system"].startswith("macos") for row in rows)
    assert any(row["system"].endswith("-arm") for row in rows)
    assert newest in {row["python"] for row in rows}
    assert job["steps"][-1] == {"run": "make demo"}
