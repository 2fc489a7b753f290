"""A simulated cluster for each test of `assent wallet move`."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from worlds.moving import MovingWorld


@pytest.fixture
def started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Callable[[str], MovingWorld]:
    """Return a function that starts a ready set-up, without a wallet."""
    return lambda set_up: MovingWorld(set_up, tmp_path, monkeypatch, capsys)


@pytest.fixture
def solo(started: Callable[[str], MovingWorld]) -> MovingWorld:
    """A solo set-up with its wallet, whose owner approves every payment on home and the spare."""
    world = started("solo")
    world.create()
    world.approving = {"home", "spare"}
    return world
