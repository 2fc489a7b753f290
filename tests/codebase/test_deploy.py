"""deploy/: the systemd units are valid and hardened, the container file builds, and their commands exist."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from pages.typed_commands import found

from cluster.protocol.keys.sealed import MAXIMUM_COST
from tools import deploy_units

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
UNITS = sorted(DEPLOY.glob("*.service"))
ANALYZE = shutil.which("systemd-analyze") or ""
MOST_EXPOSED = 1.5
"""The highest exposure score allowed from `systemd-analyze security` (0 is locked down, 10 is open)."""

NEEDED = {
    "LimitCORE": "0",
    "LimitMEMLOCK": "infinity",
    "MemorySwapMax": "0",
    "NoNewPrivileges": "yes",
    "CapabilityBoundingSet": "",
    "ProtectSystem": "strict",
    "UMask": "0077",
    "StateDirectoryMode": "0700",
    "RestartPreventExitStatus": "2 3 7",
}


def settings(unit: Path) -> dict[str, list[str]]:
    """Return a unit's settings by name."""
    told: dict[str, list[str]] = {}
    for name, value in re.findall(r"^(\w+)=(.*)$", unit.read_text(encoding="utf-8"), re.MULTILINE):
        told.setdefault(name, []).append(value)
    return told


def test_there_is_one_unit_for_a_device_and_one_for_each_role_that_runs() -> None:
    names = ["assent-coordinator.service", "assent-node.service", "assent-oracle.service", "assent@.service"]
    assert [unit.name for unit in UNITS] == names


def test_the_units_are_up_to_date() -> None:
    shipped = {unit.name: unit.read_text(encoding="utf-8") for unit in UNITS}
    assert shipped == deploy_units.units(), "run `make docs`"


@pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.stem)
def test_a_unit_runs_a_command_that_exists_and_says_what_we_promise(unit: Path) -> None:
    told = settings(unit)
    shell, flag, line = shlex.split(told["ExecStart"][0])
    assert (shell, flag) == ("/bin/sh", "-c")
    words = shlex.split(line.partition("3<")[0])
    assert words[:2] == ["exec", "/opt/assent/.venv/bin/assent"]
    command, rest = found(words[2:])
    command.make_context("assent", rest)
    has_home = "@" in unit.name  # it keeps to the directory that its user's own command made
    needed = {
        name: value for name, value in NEEDED.items() if not (has_home and name == "StateDirectoryMode")
    }
    assert {name: told[name][0] for name in needed} == needed
    assert ("SocketBindAllow" in told) == ("node" not in unit.name)


def test_the_memory_limit_fits_the_largest_key_derivation() -> None:
    most_mib = MAXIMUM_COST.memory_kib // 1024 + 512
    beside_mib = 512  # the device's coordinator gets its seed from the node's process, and derives none
    wanted = [most_mib, most_mib, most_mib, most_mib + beside_mib]
    assert [settings(unit)["MemoryMax"] for unit in UNITS] == [[f"{mib}M"] for mib in wanted]
    container = (DEPLOY / "Containerfile").read_text(encoding="utf-8")
    assert f"--memory {most_mib}m --memory-swap {most_mib}m" in container


@pytest.mark.skipif(not ANALYZE, reason="this machine has no systemd-analyze")
@pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.stem)
def test_systemd_reads_a_unit_and_calls_it_safe(unit: Path) -> None:
    read = subprocess.run([ANALYZE, "verify", str(unit)], capture_output=True, text=True, check=False)
    assert (read.returncode, read.stderr) == (0, "")
    judge = [ANALYZE, "security", "--offline=true", "--no-pager", str(unit)]
    judged = subprocess.run(judge, capture_output=True, text=True, check=False).stdout
    score = re.search(r"exposure level for \S+: ([0-9.]+)", judged)
    assert score is not None, judged
    assert float(score[1]) <= MOST_EXPOSED


def instructions() -> list[list[str]]:
    """Return each instruction of the container file with its arguments."""
    text = (DEPLOY / "Containerfile").read_text(encoding="utf-8").replace("\\\n", "")
    return [line.split(" ", 1) for line in text.splitlines() if line and not line.startswith("#")]


def wheel_files(source: Path, out: Path) -> set[str]:
    """Build the wheel as the container file does, and list it."""
    pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check", "--no-input"]
    subprocess.run(
        [*pip, "wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", out, source], check=True
    )
    [wheel] = out.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        return set(archive.namelist())


def test_what_the_container_file_copies_builds_the_whole_wheel(tmp_path: Path) -> None:
    workdir = tmp_path / "workdir"
    workdir.mkdir()
    for order, words in instructions():
        if order == "COPY" and "--from" not in words:
            *sources, target = words.split()
            for source in (DEPLOY.parent / name for name in sources):
                (shutil.copytree if source.is_dir() else shutil.copy)(source, workdir / target)
    files = wheel_files(workdir, tmp_path / "from-copies")
    assert {"assent/shipped/docs/start/tutorial.md", "assent/shipped/configs/home.yaml"} <= files
    assert {
        "assent/shipped/deploy/prometheus/alerts.yml",
        "assent/shipped/deploy/grafana/assent.json",
        "assent/shipped/deploy/Caddyfile",
        "assent/shipped/page/desk/index.html",
        "assent/http/public/page.css",
        "assent/http/public/page.js",
    } <= files
    assert files == wheel_files(DEPLOY.parent, tmp_path / "from-clone")


def test_the_container_file_copies_what_is_there_and_runs_as_nobody_in_particular() -> None:
    orders = instructions()
    known = {"FROM", "WORKDIR", "COPY", "RUN", "USER", "VOLUME", "ENV", "ENTRYPOINT", "CMD"}
    assert {order for order, _ in orders} <= known
    copied = [words.split()[:-1] for order, words in orders if order == "COPY" and "--from" not in words]
    assert [name for names in copied for name in names if not (DEPLOY.parent / name).exists()] == []
    packages = {name for names in copied for name in names} & {
        path.parent.name for path in DEPLOY.parent.glob("*/py.typed")
    }
    assert packages == {path.parent.name for path in DEPLOY.parent.glob("*/py.typed")}
    assert [words for order, words in orders if order == "USER"] == ["10001:10001"]
    installs = [words for order, words in orders if order == "RUN" and "pip install" in words]
    assert "--only-binary :all: --require-hashes -r requirements.lock" in installs[0]
    assert installs[1].endswith("--no-index --no-build-isolation '.[http,postgres]'")
    command = next(words for order, words in orders if order == "CMD")
    found_command, rest = found(list(re.findall(r'"([^"]+)"', command)))
    found_command.make_context("assent", rest)
