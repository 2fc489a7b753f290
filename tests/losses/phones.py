"""A phone that runs the app's Python code over real WebSockets, on the clock of the other devices."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from losses.clock.sitecustomize import BEHIND_NS
from worlds.phone_owner import PhoneOwner, SocketWorld
from worlds.waiting import eventually

from cluster.protocol.machine.step import Now
from cluster.signer.node.node import Node

PAGE = "http://127.0.0.1:8080/"
"""The app's address. Nothing is fetched from it."""


def shifted_now(root: Path) -> Now:
    """Return the time of the devices in `root`."""
    skipped_ns = int.from_bytes((root / "clock").read_bytes(), sys.byteorder)
    return Now(
        (time.time_ns() + skipped_ns - BEHIND_NS) // 10**6, (time.monotonic_ns() + skipped_ns) // 10**6
    )


class Handset:
    """A phone and its storage. `app` is None while the app is closed."""

    def __init__(self, root: Path, storage: SocketWorld | None = None) -> None:
        self.root = root
        self.storage = SocketWorld(storage.records, storage.things) if storage else SocketWorld()
        self.app: PhoneOwner | None = None

    def load(self) -> PhoneOwner:
        """Open the page, without unlocking it."""
        self.close()
        self.storage.now = lambda: shifted_now(self.root)
        self.app = PhoneOwner(self.storage)
        return self.app

    def open(self) -> PhoneOwner:
        """Open the app, and unlock it with the passkey."""
        app = self.load()
        app.does(lambda: app.phone.live(app.secret))
        return app

    def close(self) -> None:
        if self.app is not None:
            self.storage, self.app = self.app.closes(), None

    def taps(self, verb: str, **fields: object) -> dict[str, Any]:
        """Do something in the open app, with the passkey."""
        return self.app.asks({"do": verb, **fields}, proven=True)

    def restore(self, link: str, backup: str, seed_phrase: str) -> None:
        """Follow *Use the seed phrase instead* in a browser without a key, and confirm the time."""
        self.close()
        self.storage = SocketWorld()
        app = self.load()
        app.does(lambda: app.phone.recover(link, backup, seed_phrase, b"passkey", app.secret))
        self.open()
        eventually(lambda: self.taps("status")["heads"]["settled"], "the phone's records stay unproven")
        self.taps("confirm-clock")

    def receive_share(self) -> None:
        """Keep the app open, and unlock it whenever it asks, until the change of nodes is done."""

        def is_done() -> bool:
            [shown] = self.taps("members")["resharings"]
            if shown["hold"] == "locked":
                self.taps("deal")
            return shown["stage"] == "done"

        eventually(is_done, lambda: self.taps("members"), pause_s=0.2)

    @contextmanager
    def unlocked_copy(self) -> Iterator[Node]:
        """Yield the node of a copy that reaches nobody, with its share unlocked as by the owner's tap."""
        copy = Handset(self.root, self.storage)
        copy.storage.connect = lambda where: None
        app = copy.open()
        try:
            running = app.phone._running
            running.judge.vault = SimpleNamespace(is_open=True)
            yield running.node
        finally:
            copy.close()
