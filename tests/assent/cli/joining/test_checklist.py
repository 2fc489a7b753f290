# tier: quick
"""Which transactions complete the last two steps of the mainnet checklist, and how a set-up ends."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from assent._device.checks import checklist
from assent._device.joining.finish import PairedWallet
from assent.cli.joining.screen import show_wallet
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import HistoryEntry
from cluster.protocol.wallets.channel_wallet import spec_for_channels

DEPOSIT = HistoryEntry(b"", 50_000, None, 951_560, 0)
STANDARDS = "BIP445/0.12.1 ChillDKG/0.3.0"


def open_transfers(monkeypatch, history, name, spec):
    database = SimpleNamespace(history=lambda: history)
    monkeypatch.setattr(checklist.WalletDb, "opened", lambda *_: nullcontext(database))
    wallet = SimpleNamespace(charter=SimpleNamespace(name=name, scheme="frost", spec=spec))
    return list(checklist._open_transfers(wallet, None))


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
    assert [step for step, *_ in open_transfers(monkeypatch, history, "savings", STANDARDS)] == steps


def test_the_advice_for_a_channel_wallet_does_not_empty_the_savings(monkeypatch):
    spec = spec_for_channels(STANDARDS, 1, bytes(32))
    [(_, _, advice)] = open_transfers(monkeypatch, [DEPOSIT], "channels", spec)
    assert "`assent pay ADDRESS --all --wallet channels`" in advice


def test_only_mainnet_has_a_checklist():
    lines = []
    output = SimpleNamespace(talk=lambda text, level=None: lines.append(text), give=lambda facts, text: None)
    show_wallet(output, PairedWallet("savings", "home", DataDir(Path(), "signet"), "tb1p", set_up="shop"))
    assert "assent drill" not in "".join(lines)
