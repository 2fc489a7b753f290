# tier: quick
"""`make install` replaces only an installation, and only by a finished one. `.ci/check-wheel` runs it with pip."""

from __future__ import annotations

import shutil
import venv
from pathlib import Path

import pytest

from tools import install as installer
from tools.install import default_directory, install, link


def build(environment: Path, lock: Path, source: Path) -> None:
    (environment / "bin").mkdir(parents=True)
    (environment / "pyvenv.cfg").touch()
    (environment / "bin/assent").write_text(f"{environment}\n{lock.name}\n{source.name}")
    if source.name == "broken":
        raise SystemExit(1)


def program(target: Path) -> list[str]:
    return (target / "bin/assent").read_text().splitlines()


@pytest.fixture
def target(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(installer, "_build", build)
    build(tmp_path / "assent", Path("lock"), Path("old"))
    return tmp_path / "assent"


def test_an_upgrade_keeps_the_path_and_the_previous_environment(target: Path) -> None:
    for version in ("second", "third"):
        install(default_directory(target.parent), wheel=Path(version))
    assert program(target) == [str(target), "requirements.lock", "third"]
    assert "second" in program(target.parent / ".assent-install/previous")


def test_nothing_that_this_pythons_venv_creates_stops_an_upgrade(target: Path) -> None:
    venv.create(target, symlinks=True)
    install(target, wheel=Path("second"))
    assert "second" in program(target)


def test_a_failed_upgrade_leaves_the_old_program(target: Path) -> None:
    with pytest.raises(SystemExit):
        install(target, wheel=Path("broken"))
    assert "old" in program(target)


def test_a_run_killed_between_its_renames_is_undone(target: Path) -> None:
    with installer._workspace(target) as work:
        pass
    shutil.copytree(target, work / "new")
    target.rename(work / "replaced")
    with pytest.raises(SystemExit):
        install(default_directory(target.parent), wheel=Path("broken"))
    assert "old" in program(target)


@pytest.mark.parametrize(
    "owners", ["assent/wallet", "assent/bin/hook", "assent/share/backups", ".assent-install/new"]
)
def test_the_owners_files_stop_an_upgrade(target: Path, owners: str) -> None:
    (target.parent / owners).mkdir(parents=True)
    with pytest.raises(SystemExit):
        install(target)
    assert (target.parent / owners).exists()


def test_the_scripts_of_packages_do_not_stop_an_upgrade(target: Path) -> None:
    package = target / "lib/python3.11/site-packages/segno-1.dist-info"
    package.mkdir(parents=True)
    (package / "RECORD").write_text("../../../bin/segno,,\n")
    (target / "bin/segno").touch()
    install(target, wheel=Path("second"))
    assert "second" in program(target)


def test_another_directory_named_assent_is_neither_chosen_nor_replaced(target: Path) -> None:
    (target / "pyvenv.cfg").unlink()
    assert default_directory(target.parent) == target.parent / ".local/lib/assent"
    with pytest.raises(SystemExit, match="not an installation"):
        install(target)


@pytest.mark.parametrize(
    ("option", "advice"),
    [("--camera=yes", "CAMERA=1"), (f"--into={__file__}/x", "INTO=DIR")],
    ids=["camera", "into"],
)
def test_a_mistake_gets_advice_in_the_words_of_make(option, advice, target, monkeypatch) -> None:
    monkeypatch.setattr("sys.argv", ["install", f"--into={target}", option])
    with pytest.raises(SystemExit, match=advice):
        installer.main()


def test_two_runs_do_not_mix(target: Path) -> None:
    with installer._workspace(target), pytest.raises(SystemExit, match="another"):
        install(target)


@pytest.mark.parametrize(
    ("camera", "lock"), [(None, "requirements-camera.lock"), (False, "requirements.lock")]
)
def test_the_camera_stays_unless_it_is_declined(target: Path, camera: bool | None, lock: str) -> None:
    (target / "lib/python3.11/site-packages/cv2").mkdir(parents=True)
    install(target, camera=camera)
    assert lock in program(target)


def test_the_phone_app_is_not_dropped_unasked(target: Path) -> None:
    (target / "lib/python3.11/site-packages/assent/shipped/phone").mkdir(parents=True)
    with pytest.raises(SystemExit, match="WHEEL="):
        install(target)


def test_the_link_replaces_no_other_command(tmp_path: Path) -> None:
    assert link(tmp_path / "first/assent", tmp_path) == tmp_path / ".local/bin"
    assert link(tmp_path / "second/assent", tmp_path) == tmp_path / "second"
