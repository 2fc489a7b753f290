"""The service's scan waits for late notifications, and a command waits only for a scan that makes progress."""

import json
from contextlib import closing
from types import SimpleNamespace

import pytest
from worlds.core_peer import a_long_chain
from worlds.paper_electrum import DEPOSIT, OTHER, WALLET, Line, key
from worlds.paper_peer import with_block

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


def of_release_14(_):
    raise UsageError("the wallet service answers only the wallet requests of other devices")


@pytest.mark.parametrize(
    ("reply", "waited_s"),
    [
        (lambda _: {"is_over": False}, 10),
        (lambda _: {"is_over": False, "step": ["addresses", 1, 9]}, 70),
        (lambda now_s: {"is_over": now_s > 400, "step": ["addresses", int(now_s / 50), 9]}, 400),
        (of_release_14, 0),
    ],
    ids=["never starts", "stalls", "slow", "release 14"],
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
