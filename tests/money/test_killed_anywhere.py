"""A payment that is killed before or after any of its writes is made at most once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from sqlite3 import Connection

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS, Home
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from cluster.io.walletdb.database import WalletDb
from taproot import Network, address_to_script

PAID = address_to_script(MINER, Network.REGTEST)
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB")
STEPS = 16
"""More steps than a payment has, so the last runs are not killed."""


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Home:
    return a_home(tmp_path_factory.mktemp("home"))


class Death:
    """Kills the process before or after its n-th write or network call."""

    def __init__(self, at: int, *, after: bool) -> None:
        self.left, self.after, self.died = at, after, False

    @contextmanager
    def around(self) -> Iterator[None]:
        self.left -= 1
        dies = self.left == 0
        if dies and not self.after:
            self.died = True
            raise KeyboardInterrupt
        yield
        if dies:
            self.died = True
            raise KeyboardInterrupt


@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("at", range(1, STEPS + 1))
def test_one_payment_or_none(
    home: Home, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], at: int, *, after: bool
) -> None:
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 90_000, 80_000)
    death, writing, send = Death(at, after=after), WalletDb.writing, pocket.node.send

    @contextmanager
    def mortal(self: WalletDb) -> Iterator[Connection]:
        with death.around(), writing(self) as db:
            yield db

    def said(raw: bytes) -> None:
        with death.around():
            send(raw)

    with monkeypatch.context() as patched:
        patched.setattr(WalletDb, "writing", mortal)
        patched.setattr(pocket.node, "send", said)
        code = run([*PAY, "--datadir", "client", *PASS, "--wait", "1s"])
    assert code == (130 if death.died else 0)
    known = {one["txid"] for one in pocket("history")["history"]}
    assert {seen.txid[::-1].hex() for seen in pocket.node.pool.values()} <= known, (
        "the wallet knows what it sent"
    )
    pocket(*PAY)
    pocket.node.confirm()
    assert pocket(*PAY)["state"] == "confirmed"
    paid = [
        sats for _, block in pocket.node.made for one in block for script, sats in one.pays if script == PAID
    ]
    assert paid == [30_000]
    assert death.died or at > 6
