"""Runs the server of tests/peers/lnurl in front of a real lnd."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from worlds.btcd import peers
from worlds.lnd import Lnd


class LnurlPeer(NamedTuple):
    """Two different sources of that lnd's invoices."""

    address: str
    lnurl: str


def missing() -> str:
    """Return why a test must be skipped, or ""."""
    return "" if (peers() / "lnurl" / "ready").exists() else "needs the lnurl package: make peers"


@contextmanager
def lnurl_peer(lnd: Lnd) -> Iterator[LnurlPeer]:
    """Run the server for the duration of the block."""
    script = Path(__file__).parents[1] / "peers" / "lnurl" / "server.py"
    command = [peers() / "lnurl" / "bin" / "python", "-I", script, lnd.root, str(lnd.rest_port)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield LnurlPeer(*process.stdout.readline().split())
        finally:
            process.kill()
