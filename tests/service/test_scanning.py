# tier: quick
"""The service's scan waits for late notifications, and a command waits only for a scan that makes progress."""

import json
import os
from contextlib import closing
from types import SimpleNamespace

import pytest
from worlds.core_peer import a_long_chain
from worlds.paper_electrum import DEPOSIT, OTHER, WALLET, Line, key
from worlds.paper_peer import with_block
from worlds.waiting import eventually

from assent._client.backend import service_scan
from assent.service import scanning
from chain.electrum import Electrum
from chain.source import SILENT
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from taproot import Network, WalletPath


def test_a_block_counts_as_scanned_only_after_the_time_for_its_notifications(tmp_path, monkeypatch):
    line = Line(a_long_chain([OTHER] * 3))
    subscription = scanning._Subscription(DataDir(tmp_path, "regtest"))
    request = service_scan.ScanRequest(b"", b"", (0, 0), 0)

    def notify(_):
        assert book.height < len(line.blocks) - 1
        params = [key(WALLET.script(WalletPath(0, 0))), "ab"]
        line.out.append(json.dumps({"method": "blockchain.scripthash.subscribe", "params": params}))

    monkeypatch.setattr(scanning, "time", SimpleNamespace(monotonic=lambda: 1.0, sleep=notify))
    with (
        closing(WalletDb(tmp_path / "coins", WALLET)) as book,
        closing(Electrum(tmp_path / "h", Network.REGTEST, line)) as source,
    ):
        subscription._follow(book, source, request)
        line.blocks = with_block(line.blocks, DEPOSIT)
        subscription._follow(book, source, request)
        assert book.totals() == (100_000, 0)


class CountingLine(Line):
    """Lists the scripts whose history was fetched. Each has `entries` entries, if that is set."""

    def __init__(self, entries=None):
        super().__init__(a_long_chain([OTHER] * 3))
        self.entries = entries
        self.fetched = []

    def history(self, wanted):
        if self.entries is None:
            return super().history(wanted)
        return [{"height": 1, "tx_hash": "00" * 32}] * self.entries

    def answer(self, method, params):
        if method.endswith("get_history"):
            self.fetched.append(params[0])
        return super().answer(method, params)


def test_a_busy_service_finds_a_deposit_that_was_never_announced(tmp_path, monkeypatch):
    line = CountingLine()
    clock = SimpleNamespace(monotonic=lambda: 0.0, sleep=lambda _: None)
    monkeypatch.setattr(scanning, "time", clock)
    monkeypatch.setattr(scanning, "read_config", lambda _: SimpleNamespace(network="", chain=(), socks=""))
    monkeypatch.setattr(
        scanning, "connect_backends", lambda *_: Electrum(tmp_path / "h", Network.REGTEST, line)
    )
    monkeypatch.setattr(WalletDb, "opened", lambda *_: closing(WalletDb(tmp_path / "coins", WALLET)))
    troubles = []
    scanner = scanning._Scanner(troubles.append, DataDir(tmp_path, "regtest"))
    scanner._subscription._wallet = WALLET

    def balance():
        request = service_scan.ScanRequest(os.urandom(16), b"", (1, 0), 0)
        eventually(lambda: scanner.answer(request).is_over)
        with WalletDb.opened() as book:
            return book.totals()[0]

    balance()
    line.blocks = with_block(line.blocks, DEPOSIT)
    assert (balance(), balance(), line.fetched) == (0, 0, [])
    clock.monotonic = lambda: 600.0
    balance()
    assert (balance(), balance(), len(line.fetched), troubles) == (100_000, 100_000, 10, [])


@pytest.mark.parametrize(("count", "entries"), [(200, 0), (20, 100)])
def test_reviews_reach_every_script_and_cost_a_quarter_of_electrumxs_allowance(tmp_path, count, entries):
    line = CountingLine(entries)
    scripts = [number.to_bytes(2) for number in range(count)]
    with closing(Electrum(tmp_path / "h", Network.REGTEST, line)) as source:
        list(source.blocks(scripts, 2, 2))
        line.fetched.clear()
        paused_s = sum(source.review(scripts[:5]) for _ in range(count // 5))
    assert set(line.fetched) == set(map(key, scripts))
    assert line.fetched.count(key(scripts[0])) == count // 5
    cost = len(line.fetched) * (0.45 + entries / 1_000 + (200 + 99 * entries) / 5_000)
    assert 0.2 < cost / paused_s * (1 + count / 2_000) <= 0.25


def refusing(_):
    raise UsageError("no")


@pytest.mark.parametrize(
    ("reply", "waited_s"),
    [
        (lambda _: {"is_over": False}, 10),
        (lambda _: {"is_over": False, "step": ["addresses", 1, 9]}, 70),
        (lambda now_s: {"is_over": now_s > 400, "step": ["addresses", int(now_s / 50), 9]}, 400),
        (refusing, 0),
    ],
    ids=["never starts", "stalls", "slow", "refuses"],
)
def test_how_long_two_syncs_wait_for_the_service(tmp_path, monkeypatch, reply, waited_s):
    pauses = []
    monkeypatch.setattr(
        service_scan, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append)
    )
    monkeypatch.setattr(service_scan, "control_call", lambda *_: reply(sum(pauses)))
    scan = service_scan.ServiceScan(DataDir(tmp_path, "regtest"), SILENT)
    for _ in range(2):
        scan.run(SimpleNamespace(follow=lambda: None), b"", (0, 0), 0)
    assert int(sum(pauses)) == waited_s
