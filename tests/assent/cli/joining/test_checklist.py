"""Which transactions complete the last two steps of the mainnet checklist, and how a set-up ends."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from assent._device import checklist
from assent._device.joining.finish import PairedWallet
from assent.cli.joining.screen import show_wallet
from cluster.storage.datadir import DataDir
from cluster.walletdb.database import HistoryEntry

DEPOSIT = HistoryEntry(b"", 50_000, None, 951_560, 0)


@pytest.mark.parametrize(
    ("history", "steps"),
    [
        ([HistoryEntry(b"", 50_000, None, 0, 0)], ["receive", "send"]),
        ([DEPOSIT, HistoryEntry(b"", -50_000, 300, 0, 0)], ["send"]),
        ([DEPOSIT, HistoryEntry(b"", -300, 300, 951_561, 0)], ["send"]),
        ([DEPOSIT, HistoryEntry(b"", -50_000, 300, 951_561, 0)], []),
    ],
    ids=["unconfirmed deposit", "unconfirmed payment", "payment to itself", "sent back"],
)
def test_only_confirmed_transfers_with_another_wallet_count(history, steps, monkeypatch):
    database = SimpleNamespace(history=lambda: history)
    monkeypatch.setattr(checklist.WalletDb, "opened", lambda *_: nullcontext(database))
    wallet = SimpleNamespace(charter=SimpleNamespace(name="savings"))
    assert [step for step, *_ in checklist._open_transfers(wallet, None)] == steps


def test_only_mainnet_has_a_checklist():
    lines = []
    output = SimpleNamespace(talk=lambda text, level=None: lines.append(text), give=lambda facts, text: None)
    show_wallet(output, PairedWallet("savings", "home", DataDir(Path(), "signet"), "tb1p", set_up="shop"))
    assert "assent drill" not in "".join(lines)
