"""Two commands that start the same payment concurrently create only one."""

from __future__ import annotations

from pathlib import Path

import pytest
from coincurve import PublicKey

from cluster.errors import StateError
from cluster.walletdb.database import WalletDb
from cluster.walletdb.payments import Payments
from taproot import Network, OutPoint, PublicWallet

WALLET = PublicWallet.of_key(Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32))


def test_of_two_commands_at_once_one_pays(tmp_path: Path) -> None:
    books = [WalletDb(tmp_path / "coins.sqlite3", WALLET) for _ in range(2)]
    first, second = map(Payments, books)
    assert first.open("pay bob") is second.open("pay bob") is None
    begun = first.begin("pay bob", b"psbt", b"\x01" * 32, [OutPoint(b"\x02" * 32, 0)])
    with pytest.raises(StateError) as raised:
        second.begin("pay bob", b"other", b"\x03" * 32, [OutPoint(b"\x04" * 32, 0)])
    assert raised.value.code == "concurrent-payment"
    assert second.open("pay bob") == begun
    for book in books:
        book.close()
