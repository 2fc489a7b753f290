"""A real ElectrumX 2 server over btcd, on loopback. `make peers` installs it."""

from __future__ import annotations

import json
import os
import socket
import subprocess
from pathlib import Path
from typing import Self

from worlds.btcd import free_port, program
from worlds.core_double import CoreDouble
from worlds.waiting import PATIENCE_S, polls


def server() -> Path:
    """Return the path where `make peers` installs the server."""
    return program().with_name("electrumx") / "bin" / "electrumx_server"


class ElectrumX:
    """An ElectrumX process, used as a context manager."""

    def __init__(self, root: Path, core: CoreDouble, *, throttles: bool = True) -> None:
        (root / "db").mkdir(parents=True)
        self.port, self.log = free_port(), root / "log"
        settings = {
            "COIN": "Bitcoin",
            "NET": "regtest",
            "DB_DIRECTORY": str(root / "db"),
            "DB_ENGINE": "leveldb",
            "DAEMON_URL": f"http://u:p@127.0.0.1:{core.port}/",
            "SERVICES": f"tcp://127.0.0.1:{self.port}",
            "PEER_DISCOVERY": "off",
            "PEER_ANNOUNCE": "",
            "ALLOW_ROOT": "1",
        }
        if not throttles:
            settings |= {"COST_SOFT_LIMIT": "0", "COST_HARD_LIMIT": "0"}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [server().with_name("python"), server()],
                env={"PATH": os.environ["PATH"]} | settings,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def __enter__(self) -> Self:
        for _ in polls(lambda: self.log.read_text()[-2000:]):
            try:
                socket.create_connection(("127.0.0.1", self.port), 1).close()
                break
            except OSError:
                continue
        return self

    def await_height(self, height: int) -> None:
        """Return as soon as the server announces this block, which is a few seconds after btcd has it."""
        calls = {"server.version": ["test", ["1.4", "1.6"]], "blockchain.headers.subscribe": []}
        with (
            socket.create_connection(("127.0.0.1", self.port), PATIENCE_S) as line,
            line.makefile() as replies,
        ):
            for method, params in calls.items():
                line.sendall(
                    json.dumps({"jsonrpc": "2.0", "id": method, "method": method, "params": params}).encode()
                    + b"\n"
                )
                reply = json.loads(replies.readline())["result"]
            while reply["height"] < height:
                [reply] = json.loads(replies.readline())["params"]

    def __exit__(self, *what: object) -> None:
        self.process.terminate()
        self.process.wait(PATIENCE_S)
