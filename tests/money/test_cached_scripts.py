# tier: all
"""`assent pay` looks its scripts up in the wallet database, and is not misled if that is damaged."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from signers.lone_signer import LoneSigner
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home

from taproot import Network, WalletPath, address_to_script
from taproot import wallet as wallet_module

PAYEE = address_to_script(MINER, Network.REGTEST)
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000)
    pocket("balance")
    return pocket


def damage(statement, *values):
    [file] = Path("client/regtest").glob("coins-*.sqlite3")
    with closing(sqlite3.connect(file)) as database, database:
        assert database.execute(statement, values).rowcount


def test_pay_derives_a_few_addresses_and_not_the_whole_gap(pocket, monkeypatch):
    pocket(*PAY)  # the nodes run in this process, and derive their gap once
    begin, derive = wallet_module._Derived.__init__, wallet_module._Derived._derive

    def begin_unshared(derived, *arguments):
        begin(derived, *arguments)
        derived._children = {}  # earlier tests have filled the cache that `worlds.once` shares

    monkeypatch.setattr(wallet_module._Derived, "__init__", begin_unshared)
    with mock.patch.object(wallet_module._Derived, "_derive", autospec=True, side_effect=derive) as derived:
        pocket(*PAY, "--again")
    assert 0 < derived.call_count < 20


def test_a_payment_to_an_own_address_sends_nothing(pocket):
    own = pocket.wallet.public.address(WalletPath(0, 900))
    assert pocket("pay", own, *PAY[2:])["sent_sats"] == 0


@pytest.mark.parametrize(
    ("statement", "values"),
    [
        ("UPDATE script SET script = ? WHERE branch = 1 AND place = 500", (PAYEE,)),
        ("UPDATE script SET script = ? WHERE branch = 0 AND place = 500", (PAYEE,)),
        ("INSERT INTO script VALUES (?, 7, -1)", (PAYEE,)),
        ("INSERT INTO script VALUES (?, NULL, NULL)", (PAYEE,)),
        ("UPDATE script SET script = randomblob(34) WHERE branch = 1", ()),
        ("UPDATE script SET place = 999 - place WHERE branch = 1", ()),
    ],
    ids=["payee as change", "payee as receive", "bad path", "no path", "junk change", "moved change"],
)
def test_with_damaged_scripts_the_payee_stays_foreign_and_the_change_stays_ours(pocket, statement, values):
    damage(statement, *values)
    paid = pocket(*PAY)
    [sent] = pocket.node.pool.values()
    outputs, change_sats = {sats: script for script, sats in sent.pays}, 70_000 - paid["fee_sats"]
    assert (paid["sent_sats"], outputs[30_000]) == (30_000, PAYEE)
    assert pocket.wallet.public.find(outputs[change_sats]).branch == 1
    assert pocket("balance")["ready_sats"] == change_sats


WALLET = replace(LoneSigner("cached scripts", Network.REGTEST).wallet, gap_limit=4)
PATHS = [(branch, index) for branch in (0, 1) for index in range(10)]
OWN = {path: WALLET.script(WalletPath(*path)) for path in PATHS}
SCRIPTS = [*OWN.values(), PAYEE]


@settings(max_examples=100, deadline=None, derandomize=True, database=None)
@given(
    st.dictionaries(st.sampled_from(PATHS), st.sampled_from([*SCRIPTS, b"", b"junk"]), max_size=8),
    st.lists(st.tuples(st.sampled_from(SCRIPTS), st.integers(0, 2)), min_size=1, max_size=6),
)
def test_no_cache_makes_the_search_report_a_wrong_path(wrong, searches):
    """A script may only go unfound if its own entry is wrong, or another entry repeats it."""
    cached, plain, used = replace(WALLET), replace(WALLET), 0
    cached.use_cached_scripts(OWN | wrong)
    doubtful = {*wrong.values(), *(OWN[path] for path in wrong)}
    with mock.patch.object(wallet_module, "MOST_SEARCHED", 4):
        for script, step in searches:
            used = min(used + step, 6)
            path = cached.find(script, next_receive=used, next_change=used)
            expected = plain.find(script, next_receive=used, next_change=used)
            assert path == expected or (path is None and script in doubtful)


def test_a_cache_that_is_caught_wrong_is_no_longer_used():
    wallet = replace(WALLET)
    wallet.use_cached_scripts(OWN | {(0, 1): OWN[1, 2], (1, 2): PAYEE})
    assert wallet.find(OWN[1, 2]) == WalletPath(1, 2)
    assert wallet.find(OWN[0, 1]) == WalletPath(0, 1)
