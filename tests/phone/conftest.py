"""A phone in Chromium; tests that need one are skipped, and say why, where the browser is missing."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from handset.browser import Browser, Phone, missing
from handset.host import Host
from handset.viewer import SOLO, Viewer

from cluster.errors import ConfigError

SIZES = ((390, 844, False), (360, 640, True))
"""Wide and light, then small and dark."""

ALL_SIZES = tuple((*size, dark) for size in ((360, 640), (390, 844), (1280, 800)) for dark in (False, True))


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    """A web server with the built page."""
    try:
        found = Host(tmp_path / "page")
    except ConfigError:
        pytest.skip("NO TEST OF THE BUILT PAGE: `make phone` was not run")
    with found:
        yield found


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    """One Chromium for all tests."""
    if why := missing():
        pytest.skip(f"NO BROWSER TEST OF THE PHONE: {why}")
    found = Browser(is_light=True)
    yield found
    found.close()


@pytest.fixture
def looked(request: pytest.FixtureRequest) -> Callable[[Phone, str], None]:
    """Check a view on both screens: terminal text, overflow, tap targets, accessibility and console errors.

    With `everywhere`, check three sizes in both themes. With ASSENT_PICTURES=DIR, also save a screenshot of each.
    """

    def look(phone: Phone, name: str, *, everywhere: bool = False) -> None:
        assert phone.terminal_text() == [], name
        for width, height, dark in ALL_SIZES if everywhere else SIZES:
            phone.resize(width, height, dark=dark)
            assert phone.misfits() == [], f"{name} at {width}"
            assert phone.unfit() == [], f"{name} at {width}"
            if os.environ.get("ASSENT_PICTURES"):
                directory = Path(os.environ["ASSENT_PICTURES"])
                directory.mkdir(parents=True, exist_ok=True)
                phone.picture(directory / f"{name}-{width}-{'dark' if dark else 'light'}.png")
        phone.resize(390, 844)
        faults, hosts = phone.faults()
        assert faults == [], name
        assert len(hosts) == 1, f"{name}: {hosts}"

    return look


@pytest.fixture
def handler(browser: Browser) -> Iterator[Callable[..., Viewer]]:
    made: list[Viewer] = []

    def make(policy: str = SOLO, **how: object) -> Viewer:
        made.append(Viewer(browser, policy, **how))
        return made[-1]

    yield make
    for one in made:
        one.phone.close()
        one.server.shutdown()
