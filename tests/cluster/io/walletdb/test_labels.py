# tier: quick
"""Imported labels cannot redirect a payment, unfreeze a coin or crash a command."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from coincurve import PublicKey

from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.labels import Labels
from taproot import Network, PublicWallet

WALLET = PublicWallet.of_key(Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32))
COIN = f"{'ab' * 32}:0"


@pytest.fixture
def labels(tmp_path: Path) -> Iterator[Labels]:
    book = WalletDb(tmp_path / "coins.sqlite3", WALLET)
    yield Labels(book)
    book.close()


def test_a_named_address_keeps_its_name(labels: Labels) -> None:
    labels.put("addr", "real", "bob")
    brought = [
        {"type": "addr", "ref": "real", "label": "old"},
        {"type": "addr", "ref": "evil", "label": "bob"},
    ]
    result = labels.take(map(json.dumps, brought))
    assert (result.taken, result.skipped) == (1, 1)
    assert sorted(labels.addresses_named("bob")) == ["evil", "real"], "two of a name: nobody is paid by it"


def test_a_name_thaws_no_coin_and_a_frozen_one_keeps_its_name(labels: Labels) -> None:
    labels.put("output", COIN, "dusty")
    labels.put("output", COIN, "", spendable=False)
    assert labels.of("output") == {COIN: "dusty"}
    labels.put("output", COIN, "dustier")
    labels.put("output", COIN, "")
    assert labels.frozen() == {COIN}
    labels.put("output", COIN, "", spendable=True)
    assert labels.frozen() == set()


def test_what_is_no_text_is_left_out(labels: Labels) -> None:
    lines = [
        '{"type": "xpub", "ref": "a", "label": "\\ud800"}',
        '{"type": "xpub", "ref": "\\udfff"}',
        "{",
        "[]",
        "7",
    ]
    result = labels.take([*lines, '{"type": "xpub", "ref": "b", "label": "good"}'])
    assert (result.taken, [note.line for note in result.left_out]) == (1, [1, 2, 3, 4, 5])
    assert labels.of("xpub") == {"b": "good"}


@pytest.mark.parametrize(("saved", "typed"), [("Zoe\u0308", "Zo\xeb"), ("Zo\xeb", "Zoe\u0308")])
def test_a_name_is_found_however_its_accents_are_written(labels, saved, typed):
    labels.put("addr", "real", saved)
    assert labels.addresses_named(typed) == ["real"]
