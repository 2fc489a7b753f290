"""A simulated cluster for each test of `assent wallet move`."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from worlds.moving import MovingWorld


@pytest.fixture
def started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Callable[..., MovingWorld]:
    """Return a function that starts a ready set-up, without a wallet."""
    # The simulated nodes and chain have a fixed date, which may be ahead of the client's real clock.
    monkeypatch.setattr("assent._client.payment_state.clock._FAR_BEHIND_MS", 2**50)
    return lambda set_up, **how: MovingWorld(set_up, tmp_path, monkeypatch, capsys, **how)


@pytest.fixture
def solo(started: Callable[..., MovingWorld]) -> MovingWorld:
    """A solo set-up with its wallet, whose owner approves every payment on home and the spare."""
    world = started("solo")
    world.create()
    world.approving = {"home", "spare"}
    return world
