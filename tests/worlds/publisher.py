"""A publisher on real processes: Caddy, the wallet service, and a cluster with a channel wallet."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml
from worlds.caddy import running_caddy
from worlds.channel_accounts import CHANNELS, rows_of
from worlds.channel_cluster import WALLET, ChannelCluster
from worlds.http_api import Answer, ApiClient
from worlds.ports import free_port

from assent._client.settings.service_config import service_file
from assent.demo.local_cluster import CLIENT, NETWORK
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.protocol.inputs.destinations import parse_invoice

ARTICLE, SCOOP, WELCOME = "the article", "the scoop", "welcome"
_PAGES = {"paid/index.html": ARTICLE, "paid/gold/scoop.html": SCOOP, "free/index.html": WELCOME}


def hash_of(invoice: str) -> str:
    return parse_invoice(invoice, None).payment_hash.hex()


def write_pages(folder: Path) -> Path:
    for name, text in _PAGES.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


class Publisher:
    """`port` and `url` are the proxy's."""

    def __init__(self, world: ChannelCluster, client: str) -> None:
        self.world, self.cluster, self.client = world, world.cluster, client
        self.port, self.public_port = free_port(), free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._datadir = DataDir(self.cluster.datadir(client), NETWORK)
        self.settings = service_file(self._datadir)
        token = self.run("token", "create", "books", "--scope", "read")["token"]
        self.api = ApiClient(free_port(), token, WALLET)

    def run(self, *words: str) -> Mapping[str, Any]:
        """Run a command of the client that takes the passphrase."""
        return self.cluster.run(self.client, *words, passphrase=True).need()

    def configure(self, **public: object) -> None:
        """Write service.yaml, with these keys under `public`."""
        addresses = {"url": self.url, "listen": self.public_port}
        self.settings.touch(0o600)
        self.settings.write_text(
            yaml.safe_dump(
                {"http": {"listen": self.api.port}, "public": public | addresses}, allow_unicode=True
            )
        )

    def start_service(self) -> None:
        words = self.cluster.words(self.client, "service", "run", passphrase=True)
        with (self.cluster.root / f"{self.client}.log").open("ab") as log:
            self.cluster.running[self.client] = self.cluster._opened(words, log)
        self.cluster._await_ready(self.client)

    def kill_service(self) -> None:
        """Kill the service, and then its parent `assent service run`."""
        pid = process_at(self._datadir.control_socket)
        assert pid > 0
        self.cluster.running[self.client].send_signal(signal.SIGSTOP)  # or it would start another
        os.kill(pid, signal.SIGKILL)
        self.cluster.stop(self.client, kill=True)
        self.world.until("the service has ended", lambda: not process_at(self._datadir.control_socket))

    def get(self, path: str, **headers: str) -> Answer:
        """Ask the proxy for a path exactly as it is spelled."""
        return ApiClient(self.port).request("GET", path, **headers)

    def rows(self) -> list[dict[str, str]]:
        file = self.cluster.root / "books.csv"
        self.cluster.run(self.client, "export", "--out", str(file), "--force", *CHANNELS).need()
        return rows_of(file.read_text())

    def receipts(self) -> list[Mapping[str, Any]]:
        """Return the invoices of the events `invoice.paid`."""
        events = self.api.get("events", limit=1000)["events"]
        return [event["invoice"] for event in events if event["type"] == "invoice.paid"]

    def check_booked(self, payment_hash: str, msat: int, note: str) -> None:
        """Wait for a receipt's event, and check that it has exactly one, and one row."""
        [event] = self.world.until(
            "the receipt has its event",
            lambda: [it for it in self.receipts() if it["payment_hash"] == payment_hash],
        )
        [row] = (row for row in self.rows() if row["id"] == payment_hash)
        assert (event["amount_msat"], event["note"]) == (msat, note), event
        assert (row["kind"], int(row["channel_msat"]), row["note"]) == ("received", msat, note), row


@contextmanager
def publisher(root: Path, world: ChannelCluster, client: str = CLIENT) -> Iterator[Publisher]:
    """Run the proxy for one client of a cluster."""
    made = Publisher(world, client)
    with running_caddy(root, made.port, made.public_port, write_pages(root / "www")):
        yield made
