# tier: all
"""The release number, and the sentence that refuses another."""

import tomllib
from pathlib import Path

import pytest

from cluster.protocol.messages import release


def test_the_release_is_that_of_the_version():
    project = tomllib.loads((Path(__file__).parents[4] / "pyproject.toml").read_text(encoding="utf-8"))
    assert project["project"]["version"].startswith(f"{release.release_name(release.RELEASE)}.")


@pytest.mark.parametrize(
    ("other", "text"),
    [
        (21, "home runs 0.20 and phone runs 0.21; upgrade home"),
        (19, "phone runs 0.19 and home runs 0.20; upgrade phone"),
        (10, "phone runs 0.15 or earlier and home runs 0.20; upgrade phone"),
    ],
)
def test_the_older_machine_is_told_to_upgrade(monkeypatch, other, text):
    monkeypatch.setattr(release, "RELEASE", 20)
    assert release.mismatch_text("phone", other, "home") == text
