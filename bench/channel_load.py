"""A channel wallet of real processes with a channel to lnd, and the programs that pay through it."""

from __future__ import annotations

import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

from worlds import btcd, lnd
from worlds.channel_cluster import WALLET, AnchoredCluster, ChannelCluster, channel_cluster
from worlds.forwarding_lnd import without_cooldown
from worlds.ports import free_port

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK
from bench.release import ROOT
from bench.service import Program
from bench.table import Table
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at

CHANNEL_SATS, PAYMENT_SATS = 16_000_000, 5_000
"""A payment of this size has an output and a signature in each commitment."""

CALLERS = 30
"""As many as a channel holds HTLCs."""

_STOCK = (lnd.TAPROOT, "--channel-commit-interval=50ms", "--db.batch-commit-interval=500ms")
"""lnd's own defaults, which the tests shorten."""


class KeptLnd(lnd.Lnd):
    """An lnd whose callers keep their connections, so that handshakes do not count as the cost of a payment."""

    def __init__(self, root: Path, node: btcd.Btcd, *, announces: bool = False) -> None:
        super().__init__(root, node, _STOCK, announces)
        self._local = threading.local()

    def _post(self, path: str, **fields: object) -> Any:
        if not hasattr(self._local, "line"):
            self._local.line = self._line()
        return json.load(self._answer(self._local.line, "POST", path, fields))

    def bill(self, sats: int, **more: object) -> str:
        """Create an invoice."""
        return self._post("/v1/invoices", value=sats, **more)["payment_request"]

    def settle(self, invoice: str, **more: object) -> str:
        """Pay an invoice, and return its preimage. Repeat it while the channel is full, since lnd has no queue."""
        terms = {"timeout_seconds": 60, "no_inflight_updates": True, "max_parts": 1, **more}
        end_s = time.monotonic() + lnd.PATIENCE_S
        while time.monotonic() < end_s:
            result = self._post("/v2/router/send", payment_request=invoice, **terms)
            if result.get("result", {}).get("status") == "SUCCEEDED":
                return result["result"]["payment_preimage"]
            time.sleep(0.1)
        raise RuntimeError(f"lnd could not pay: {result}")

    def is_at_rest(self) -> bool:
        """Return True if no channel has an HTLC."""
        return not any(channel["pending_htlcs"] for channel in self.channels())


@dataclass
class Shop(Program):
    """A program that pays and creates invoices over HTTP, and counts the events of their success."""

    successes: int = 0

    def bill(self, sats: int) -> str:
        """Create an invoice."""
        body = {"key": f"in{next(self.numbers)}", "amount_msat": 1000 * sats}
        return self.call("POST", "/invoices", body)["invoice"]["invoice"]

    def order(self, invoice: str) -> None:
        """Ask for the payment of an invoice."""
        self.call("POST", "/invoice-payments", {"key": f"out{next(self.numbers)}", "invoice": invoice})

    def follow(self, count: int) -> None:
        """Read events until `count` more payments have succeeded, in either direction."""
        total, end_s = self.successes + count, time.monotonic() + lnd.PATIENCE_S
        while self.successes < total:
            if time.monotonic() > end_s:
                raise RuntimeError(f"{total - self.successes} payments make no progress")
            for event in self.events():
                if event["type"] == "payment.failed":
                    raise RuntimeError(f"a payment failed: {event}")
                if event["type"] in ("payment.confirmed", "invoice.paid"):
                    self.successes, end_s = self.successes + 1, time.monotonic() + lnd.PATIENCE_S


def _policy() -> str:
    """Return the ready policy, with a daily sum that no run reaches."""
    rules = (ROOT / "configs" / "channels.yaml").read_text().partition("\ntests:")[0]
    raised, count = re.subn(r"window: 24h, sum: \w+", "window: 24h, sum: 100btc", rules)
    assert count == 1
    return without_cooldown(raised)


class _Cluster(AnchoredCluster):
    def start(self, *names: str, more: Sequence[str] = ()) -> None:
        """Start the measured processes as a user does. Only short commands are forked with their modules loaded."""
        with patch.object(self, "popen", subprocess.Popen):
            super().start(*names, more=more)


@dataclass
class Load:
    """The running parties. `pool` has the callers of a batch."""

    world: ChannelCluster
    channel: Any
    peer: KeptLnd
    shop: Shop
    pool: ThreadPoolExecutor

    def service_pid(self) -> int:
        """Return the process id of the wallet service."""
        return process_at(DataDir(self.world.cluster.datadir(CLIENT), NETWORK).control_socket)

    def pids(self) -> dict[str, list[int]]:
        """Return our processes by role."""
        cluster = self.world.cluster
        return {
            "client": [self.service_pid()],
            "host": [cluster.running[COORDINATOR].pid],
            "members": [cluster.running[name].pid for name in cluster.nodes],
        }

    def bills(self, payee: KeptLnd | Shop, count: int, sats: int = PAYMENT_SATS) -> list[str]:
        """Create invoices."""
        return list(self.pool.map(payee.bill, [sats] * count))

    def pay(self, invoices: Sequence[str]) -> None:
        """Pay lnd's invoices at once, and wait for the events."""
        self.trade(invoices, ())

    def be_paid(self, invoices: Sequence[str]) -> None:
        """Have lnd pay our invoices at once, and wait for the events."""
        self.trade((), invoices)

    def trade(self, theirs: Sequence[str], ours: Sequence[str]) -> None:
        """Do both at the same time."""
        started = self.pool.map(self.shop.order, theirs), self.pool.map(self.peer.settle, ours)
        self.shop.follow(len(theirs) + len(ours))
        list(itertools.chain(*started))  # raises what a caller raised

    def rest(self) -> None:
        """Wait until the last HTLC has left both commitments."""
        self.world.until("the channel is at rest", self.peer.is_at_rest, 0.05)

    def check_balance(self) -> None:
        """Raise unless lnd says that we own what we began with, as we must after paying as much as we were paid."""
        self.rest()
        sats = int(self.peer.channel(self.channel["funding_txid"])["remote_balance"])
        if sats != CHANNEL_SATS // 2:
            raise RuntimeError(f"lnd says that we own {sats} sat")


def skipped(name: str, title: str) -> Table | None:
    """Return the table that says why a part cannot run, or None if it can."""
    if btcd.program().exists() and lnd.program().exists() and sys.platform == "linux":
        return None
    return Table(name, title, ("result",), (("skipped: needs Linux, and lnd from `make peers`",),))


def file_system(folder: Path) -> str:
    """Return the type of the file system that holds a folder."""
    mounts = [line.split()[1:3] for line in Path("/proc/mounts").read_text().splitlines()]
    above = [mount for mount in reversed(mounts) if folder.is_relative_to(mount[0])]
    return max(above, key=lambda mount: len(mount[0]))[1]


@contextmanager
def loaded(threshold: int, members: int, book_bits: int, *, announces: bool = False) -> Iterator[Load]:
    """Start all parties, with a channel of which each side owns half."""
    with ExitStack() as stack:
        parent = os.environ.get("TMPDIR", "/var/tmp")  # /tmp may be in memory
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=parent))).resolve()
        node = stack.enter_context(btcd.Btcd(root / "btcd", btcd.FAUCET, tls=True))
        node.mine(432)
        peer = stack.enter_context(KeptLnd(root / "lnd", node, announces=announces))
        yield stack.enter_context(wallet_beside(peer, "ours", threshold, members, book_bits))


@contextmanager
def wallet_beside(peer: KeptLnd, name: str, threshold: int, members: int, book_bits: int) -> Iterator[Load]:
    """Start a cluster with a channel to `peer`."""
    with ExitStack() as stack:
        folder = peer.root.with_name(name)
        world = stack.enter_context(
            channel_cluster(folder, peer.btcd, threshold, members, kind=_Cluster, policy=_policy())
        )
        peer.fund(2 * CHANNEL_SATS)
        world.run("deal", "--bits", str(book_bits)).need()
        channel = world.accept_from(peer, CHANNEL_SATS, CHANNEL_SATS // 2)
        shop = stack.enter_context(_shop(world.cluster))
        yield Load(world, channel, peer, shop, stack.enter_context(ThreadPoolExecutor(CALLERS)))


@contextmanager
def _shop(cluster: AnchoredCluster) -> Iterator[Shop]:
    port, scopes = free_port(), "read,receive,pay"
    cluster.run(CLIENT, "balance", "--wallet", WALLET).need()
    cluster.run(CLIENT, "service", "configure", "--http", f"127.0.0.1:{port}").need()
    token = cluster.run(CLIENT, "token", "create", "shop", "--scope", scopes, passphrase=True).need()
    cluster.run(CLIENT, "service", "run", "--background", passphrase=True).need()
    try:
        yield Shop(port, str(token["token"]), WALLET)
    finally:
        cluster.run(CLIENT, "stop")
