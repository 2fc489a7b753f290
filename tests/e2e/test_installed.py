"""A wheel in an environment of its own, with no repository at hand: the demo works, and so does the long way."""

from __future__ import annotations

import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest
from e2e.tour import REPOSITORY, Tour, blocks

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def binaries(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The commands of an environment that has the wheel, and takes only what it depends on from this one."""
    folder = tmp_path_factory.mktemp("installed")
    pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check", "--no-input"]
    build = ["wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", str(folder), str(REPOSITORY)]
    subprocess.run([*pip, *build], check=True, capture_output=True)
    [wheel] = folder.glob("*.whl")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(folder / "env")], check=True)
    python = folder / "env" / "bin" / "python"
    subprocess.run([*pip, "--python", str(python), "install", "--no-deps", str(wheel)], check=True)
    [packages] = (folder / "env").glob("lib/*/site-packages")
    for package in Path(sysconfig.get_path("purelib")).iterdir():
        if "assent" not in package.name and not (packages / package.name).exists():
            (packages / package.name).symlink_to(package)
    return python.parent


def test_the_demo_runs(binaries: Path, tmp_path: Path) -> None:
    tour = Tour(tmp_path, binaries=binaries)
    done = tour.assent("demo", "--json", timeout_s=280)
    assert done.returncode == 0, done.stderr


def test_the_long_way_is_inside_and_does_what_it_says(binaries: Path, tmp_path: Path) -> None:
    tour = Tour(tmp_path / "tour", binaries=binaries)
    tour.home.mkdir()
    page = tmp_path / "the-long-way.md"
    page.write_text(tour.assent("pages", "the-long-way").stdout)
    followed = list(blocks(page))
    assert len(followed) > 20
    try:
        for block in followed:
            tour.run(block)
    finally:
        tour.stop()
