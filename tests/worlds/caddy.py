"""A real Caddy on loopback, which runs deploy/Caddyfile as it is shipped."""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from worlds.waiting import eventually

REPOSITORY = Path(__file__).resolve().parents[2]
CADDYFILE = REPOSITORY / "deploy" / "Caddyfile"


def program() -> str:
    """Return the path of `caddy`, or skip the calling test."""
    unpacked = REPOSITORY / "build" / "caddy" / "usr" / "bin"
    return shutil.which("caddy", path=f"{unpacked}:{os.environ['PATH']}") or pytest.skip("needs Caddy")


@contextmanager
def running_caddy(home: Path, port: int, public_port: int, pages: Path) -> Iterator[str]:
    """Serve `pages` in front of a public listener, and yield the site's URL. The log is `caddy.log` in `home`."""
    assert "\n\tadmin off\n" in CADDYFILE.read_text()
    home.mkdir(parents=True, exist_ok=True)
    url, log = f"http://127.0.0.1:{port}", home / "caddy.log"  # for http://, Caddy asks for no certificate
    addresses = {"SITE": url, "BIND": "127.0.0.1", "ASSENT_PUBLIC": f"127.0.0.1:{public_port}"}
    command, settings = [program(), "run", "--config", CADDYFILE], {"HOME": home, "PAGES": pages, **addresses}

    def listens() -> bool:
        assert process.poll() is None, log.read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with log.open("wb") as sink, subprocess.Popen(command, env=settings, stdout=sink, stderr=sink) as process:
        try:
            eventually(listens, log.read_text)
            yield url
        finally:
            process.kill()
