# tier: all
"""`assent ui` hands its link to the browser, or with `--no-open` only prints it."""

import os
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from worlds.desks import LINK, call
from worlds.paper_money import a_home
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S, eventually

from assent._device.processes.program import program


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    a_home(folder := tmp_path_factory.mktemp("home"))
    return folder


@contextmanager
def dashboard(root, opened, *options):
    """Run the command with a browser that writes its argument to `opened`, and yield the printed link."""
    browser = opened.with_name("browser")
    browser.write_text(f'#!/bin/sh\necho "$@" > {opened}\n')
    browser.chmod(0o700)
    command, env = (
        [*program(), "ui", *options, "--datadir", root / "client"],
        os.environ | {"BROWSER": str(browser)},
    )
    with subprocess.Popen(
        command, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            link, port, token = re.fullmatch(LINK, process.stdout.readline()).groups()
            yield link
            assert call(int(port), "/session", {"token": token})[0] == 200
        finally:
            process.terminate()
        assert process.wait(PATIENCE_S) == 0


def test_the_browser_is_sent_to_the_link(root, tmp_path):
    with dashboard(root, opened := tmp_path / "opened") as link:
        given = eventually(lambda: opened.exists() and opened.read_text().strip())
        assert link in Path(urlsplit(given).path).read_text()


def test_a_machine_without_a_screen_serves_the_chosen_port_and_starts_no_browser(root, tmp_path):
    port = free_port()
    with dashboard(root, opened := tmp_path / "opened", "--no-open", "--port", str(port)) as link:
        assert urlsplit(link).port == port
    assert not opened.exists()
