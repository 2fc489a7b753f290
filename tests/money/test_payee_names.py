"""A client learns the names of added payees as labels, and never changes what a label pays."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from worlds.suppliers import ACME, OTHER, SupplierWorld, address

from assent._client.addresses.payee_names import _store, with_learned_names
from assent._client.parsing.payees import read_payees
from assent._client.payment_state.database.contacts import Contacts
from cluster.errors import PeerError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from taproot import RECEIVE, Network, WalletPath, address_to_script


@pytest.fixture
def labels(tmp_path: Path) -> Iterator[Contacts]:
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir(0o700)
    with WalletDb.opened(datadir, SupplierWorld().wallet) as book:
        book.watch([5, 5])
        yield Contacts(book)


def test_a_learned_name_replaces_no_label_and_joins_none(labels: Contacts) -> None:
    labels.put("addr", OTHER, "Acme")
    _store({ACME: "acme", OTHER: "bolt", address(3): "nut"}, labels)
    assert labels.of("addr") == {OTHER: "Acme", address(3): "nut"}


def test_the_nodes_are_asked_only_for_a_name_that_has_no_label(labels: Contacts) -> None:
    asked = []

    def unreachable() -> None:
        asked.append("first")
        raise PeerError("no coordinator")

    def pay(*typed: str) -> bytes:
        sources = (unreachable, lambda: _store({ACME: "acme"}, labels))
        payees = with_learned_names(
            lambda: read_payees(typed, Network.REGTEST, labels), typed, labels, *sources
        )
        return payees.payees[0].script

    with pytest.raises(UsageError):
        pay(ACME[:-1], "1", "BTC")
    assert not asked
    assert pay("acme", "1btc") == pay("acme", "2btc") == address_to_script(ACME, Network.REGTEST)
    assert asked == ["first"]
    with pytest.raises(UsageError) as raised:
        pay("nobody", "1btc")
    assert raised.value.code == "unknown-payee"


def test_a_label_on_an_own_address_does_not_take_a_payees_name(labels: Contacts) -> None:
    """A token or a phone can label a receiving address, and a supplier can also be a customer."""
    own = SupplierWorld().wallet.public.address(WalletPath(RECEIVE, 1))
    labels.put("addr", own, "acme")

    def paid(added: dict[str, str]) -> bytes:
        typed = ("acme", "1btc")
        found = with_learned_names(
            lambda: read_payees(typed, Network.REGTEST, labels), typed, labels, lambda: _store(added, labels)
        )
        return found.payees[0].script

    with pytest.raises(UsageError, match="own addresses"):
        paid({})
    assert paid({ACME: "acme"}) == address_to_script(ACME, Network.REGTEST)


def read_named(labels: Contacts, name: str, learn=lambda: None):
    typed = (name, "1btc")
    return with_learned_names(lambda: read_payees(typed, Network.REGTEST, labels), typed, labels, learn)


def test_a_name_that_only_the_nodes_know_comes_before_a_lightning_address(labels: Contacts) -> None:
    name = "bills@acme"
    assert read_named(labels, name, lambda: _store({ACME: name}, labels)).payees


@pytest.mark.parametrize(
    "name", ["Bills@Acme.example", "bils@acme.example", "ann@work", "customer@shop.example"]
)
def test_a_name_that_may_mean_a_label_or_a_lightning_address_pays_neither(
    labels: Contacts, name: str
) -> None:
    labels.put("addr", ACME, "bills@acme.example")
    labels.put("addr", SupplierWorld().wallet.public.address(WalletPath(RECEIVE, 1)), "customer@shop.example")
    with pytest.raises(UsageError):
        read_named(labels, name)
    assert read_named(labels, f"lightning:{name}").source


@pytest.mark.parametrize("other", ["Acme", "a c m e", "acmé", "\u0430cme", "acrne"])
def test_no_name_is_paid_that_looks_like_another_payees(labels: Contacts, other: str) -> None:
    labels.put("addr", ACME, "acme")
    assert read_named(labels, "acme").payees
    labels.put("addr", OTHER, other)
    for name in ("acme", other):
        with pytest.raises(UsageError, match=f"(?=.*{ACME})(?=.*{OTHER})") as raised:
            read_named(labels, name)
        assert raised.value.code == "ambiguous-payee"
    labels.put("addr", OTHER, "bolt")
    assert read_named(labels, "acme").payees


def test_a_removed_payees_name_passes_to_the_next_that_is_listed(labels: Contacts) -> None:
    labels.put("addr", ACME, "acme")
    labels.store_listing({}, [ACME])
    with pytest.raises(UsageError, match="was removed"):
        read_named(labels, "acme")
    assert read_named(labels, ACME).payees[0].name == ""
    paid = read_named(labels, "acme", lambda: _store({OTHER: "acme"}, labels))
    assert paid.payees[0].script == address_to_script(OTHER, Network.REGTEST)
