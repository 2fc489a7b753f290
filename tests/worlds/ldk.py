"""A real LDK node on regtest and loopback, which follows `Btcd` through ElectrumX.

`tests/peers/ldk/build` builds it. Its log is `ldk_node.log` in its directory.
"""

from __future__ import annotations

import json
import select
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache, partial
from pathlib import Path
from socketserver import ThreadingTCPServer
from threading import Lock, Thread
from typing import Any, Self

from worlds.btcd import Btcd
from worlds.core_double import CoreDouble
from worlds.electrumx import ElectrumX
from worlds.lnd import Lnd, confirm, until
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S

_GREETING = b'{"jsonrpc":"2.0","id":0,"method":"server.version","params":["ldk","1.4"]}\n'


@cache
def program() -> Path:
    """Return the path of the binary from `make peers`."""
    build = Path(__file__).parents[1] / "peers" / "ldk" / "build"
    return Path(subprocess.check_output([build, "--path"], text=True).strip())


@contextmanager
def electrum_for_ldk(root: Path, btcd: Btcd) -> Iterator[int]:
    """Run ElectrumX, and yield the port of a proxy that sends the `server.version` which LDK omits."""

    def carry(client: socket.socket, *_: object) -> None:
        with suppress(OSError), socket.create_connection(("127.0.0.1", electrum.port)) as server:
            server.sendall(_GREETING)
            server.makefile("rb", 0).readline()
            while data := (source := select.select([client, server], [], [])[0][0]).recv(65_536):
                (server if source is client else client).sendall(data)

    with (
        CoreDouble(btcd) as core,
        ElectrumX(root, core) as electrum,
        ThreadingTCPServer(("127.0.0.1", port := free_port()), carry) as proxy,
    ):
        proxy.daemon_threads = True
        Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield port
        finally:
            proxy.shutdown()


class Ldk:
    """An LDK process, used as a context manager. It sees new blocks only in `catch_up`."""

    key: str

    def __init__(self, root: Path, btcd: Btcd, electrum_port: int, *, is_announced: bool) -> None:
        self.root, self.btcd, self.is_announced = root, btcd, is_announced
        self._electrum_port, self._lock = electrum_port, Lock()

    def __call__(self, command: str, **arguments: object) -> Any:
        """Run a command of `tests/peers/ldk`, and return its result."""
        with self._lock:
            print(json.dumps({"command": command, **arguments}), file=self.process.stdin, flush=True)
            line = self.process.stdout.readline()
        assert line, f"LDK has ended; see {self.root}"
        if "error" in (reply := json.loads(line)):
            raise OSError(reply["error"])
        return reply["result"]

    def offer(self, msat: int | None = None, note: str = "film", **more: int) -> str:
        """Create an offer. `more` may hold `expiry_s`, and with a price the largest `quantity`."""
        return self("offer", msat=msat, note=note, **more)

    def invoice(self, msat: int) -> str:
        """Create a BOLT 11 invoice."""
        return self("invoice", msat=msat)

    def received(self) -> dict[str, int]:
        """Return the msat of each claimed payment, by its hash in hex."""
        return self("received")

    def catch_up(self) -> None:
        until("LDK has all blocks", lambda: self("sync") == self.btcd("getblockcount"))

    def take_channel(self, lnd: Lnd, sats: int) -> None:
        """Have lnd open a channel of which each side owns half. LDK accepts none without a coin for its anchor."""
        confirm(self.btcd, self.btcd.give(self("address"), 1_000_000))
        self.catch_up()
        self("sync")
        self("connect", key=lnd.key, port=lnd.port)
        opening = partial(
            lnd.begin_channel, self.key, sats, push_sat=sats // 2, private=not self.is_announced
        )
        self._peer, self._funding_txid = lnd, until("lnd opens a channel", opening)
        confirm(self.btcd, self._funding_txid, 7)
        self._await_channel()

    def _await_channel(self) -> None:
        self.catch_up()
        until("LDK can use the channel", lambda: self("sync") and self("channels"))
        until("lnd can use the channel", lambda: self._peer.channel(self._funding_txid))

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Stop LDK for this block. Then start it, and wait until its channel works."""
        self.process.communicate(timeout=PATIENCE_S)
        try:
            yield
        finally:
            self.__enter__()
            self._await_channel()

    def __enter__(self) -> Self:
        words = [
            program(),
            self.root,
            str(free_port()),
            str(self._electrum_port),
            *["ldk"] * self.is_announced,
        ]
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.key = self("id")
        return self

    def __exit__(self, *what: object) -> None:
        with self.process:
            self.process.kill()
