"""Other people's Lightning clients from `make peers`, each a process that runs a script of tests/peers/apps.

A line of JSON names a method and its arguments, and gets a line with its `result` or `error`. The clients of Nostr
Wallet Connect have the same methods; `pay` and `lookup` return the state, and if it is `settled` the preimage and fee.
A process inherits no settings, and ends before Python or Node dials anything but the given ports on loopback.
"""

from __future__ import annotations

import json
import os
import select
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

from worlds.btcd import peers
from worlds.lnd import Lnd
from worlds.waiting import PATIENCE_S

_SCRIPTS = Path(__file__).parents[1] / "peers" / "apps"
_FOLDERS = {"lnbits": "lnbits", "alby": "alby", "rust-nostr": "apps", "l402": "apps", "lnurl": "lnurl"}


def missing() -> str:
    """Return why a test must be skipped, or ""."""
    is_ready = all((peers() / folder / "ready").exists() for folder in _FOLDERS.values())
    return "" if is_ready else "needs the Lightning apps: make peers"


@dataclass
class App:
    process: subprocess.Popen[str]
    log: Path

    def __call__(self, method: str, *arguments: object) -> Any:
        """Call a method and return its result. Raise OSError if it raises."""
        self.begin(method, *arguments)
        return self.finish()

    def begin(self, method: str, *arguments: object) -> None:
        print(json.dumps([method, *arguments]), file=self.process.stdin, flush=True)

    def finish(self) -> Any:
        line = select.select([self.process.stdout], [], [], PATIENCE_S)[0] and self.process.stdout.readline()
        assert line, self.log.read_text()[-3000:]
        if "error" in (reply := json.loads(line)):
            raise OSError(reply["error"])
        return reply["result"]


@contextmanager
def running_app(root: Path, name: str, ports: Sequence[int], *given: object) -> Iterator[App]:
    """Run a client in a new folder under `root`. One of Nostr Wallet Connect is given its link."""
    home, folder = Path(mkdtemp(prefix=f"{name}-", dir=root)), peers() / _FOLDERS[name]
    python = [folder / "bin" / "python", "-I", _SCRIPTS / "apps.py", name]
    command = [*(["node", _SCRIPTS / "alby.cjs"] if name == "alby" else python), *given]
    settings = {"PATH": os.environ["PATH"], "HOME": home, "NODE_PATH": folder / "node_modules"}
    settings["PORTS"] = " ".join(map(str, ports))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with (
        (log := home / "app.log").open("wb") as sink,
        subprocess.Popen(command, env=settings, cwd=home, text=True, stderr=sink, **pipes) as process,
    ):
        try:
            yield App(process, log)
            assert process.poll() is None, log.read_text()[-3000:]
        finally:
            process.kill()


def running_reader(root: Path, port: int, lnd: Lnd) -> AbstractContextManager[App]:
    """Run l402-requests for the site at this port, with lnd as its wallet."""
    macaroon = (lnd.root / "admin.macaroon").read_bytes().hex()
    wallet = f"https://127.0.0.1:{lnd.rest_port}", macaroon, lnd.root / "tls.cert"
    return running_app(root, "l402", [port, lnd.rest_port], *wallet)
