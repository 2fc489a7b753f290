"""A service may run from a clone's .venv, so a rebuild loses neither its program nor its camera."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

PYTHON = """#!/bin/sh
case "$2" in
    venv) mkdir -p .venv/bin && cp "$0" .venv/bin/python ;;
    tools.locked) [ ! -e offline ] && echo "$3" > .venv/lock ;;
    *ensurepip*) echo ok ;;
    *_base_executable*) echo "$0" ;;
esac
"""


@pytest.fixture
def clone(tmp_path):
    shutil.copytree(Path(__file__).parents[2] / "tools", tmp_path / "tools")
    (tmp_path / "python").write_text(PYTHON)
    (tmp_path / "python").chmod(0o755)
    (tmp_path / ".venv").mkdir()
    (tmp_path / ".venv/lock").write_text("old\n")
    return tmp_path


def rebuild(clone):
    env = {"PATH": os.environ["PATH"], "PYTHON": str(clone / "python")}
    code = subprocess.run(["sh", "tools/create-env"], cwd=clone, env=env, check=False).returncode
    assert not (clone / ".venv-old").exists()
    return code, (clone / ".venv/lock").read_text().strip()


@pytest.mark.parametrize("was_killed", [False, True])
def test_a_failed_download_leaves_the_old_environment(clone, was_killed):
    if was_killed:
        (clone / ".venv").rename(clone / ".venv-old")
        (clone / ".venv").mkdir()
    (clone / "offline").touch()
    assert rebuild(clone) == (1, "old")


def test_the_camera_is_installed_only_where_it_was(clone):
    assert rebuild(clone) == (0, "requirements.lock")
    (clone / ".venv/lib/python3.11/site-packages/cv2").mkdir(parents=True)
    assert rebuild(clone) == (0, "requirements-camera.lock")
