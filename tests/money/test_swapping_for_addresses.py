# tier: all
"""A Lightning address is paid once by a swap."""

# ruff: noqa: F811

from pathlib import Path

import pytest
from money.test_invoices import SWAPS, fresh, home, mined, pocket, provider, shop  # noqa: F401
from ui.test_acts import Page
from worlds.homely import PASS
from worlds.lnurl_server import SOLD, UNPAID, lnurl_server
from worlds.offers import Issuer, blinded_invoice
from worlds.phone_app import PhoneApp
from worlds.provider import Provider

from assent._client.payments.commands import command
from assent.cli.commands import run
from chain.source import ChainTx
from cluster.io.storage.datadir import DataDir


@pytest.fixture
def server():
    with lnurl_server(lambda _: fresh()) as running:
        yield running


@pytest.fixture
def pay(pocket, provider, server):
    return lambda *more, fails=0: pocket(
        "pay", server.address, "50000sat", "--provider", provider.url, *more, fails=fails
    )


def test_a_repeat_follows_the_swap_to_its_receipt(pocket, provider, server, pay):
    pay("--key", "tea", fails=5)
    pay(fails=5)
    pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
    assert pay()["payment"]["source"] == server.address
    assert pay(fails=11)["outcome"] == pay("--key", "tea")["outcome"] == "already_paid"
    assert server.address in [entry["payee"] for entry in pocket("history")["history"]]
    [invoice] = server.invoices
    server.make_invoice = lambda _: invoice
    assert pay("--again", fails=4)["error"]["code"] == "payment-hash-reused"
    server.make_invoice = lambda _: fresh()
    for _ in range(2):
        pay("--again", fails=5)
    assert (len(server.invoices), len(pocket.node.pool)) == (3, 1)


def test_what_the_payee_delivers_is_shown_only_with_the_receipt(pocket, provider, server, pay):
    server.sell()
    assert pay("--key", "locker", fails=5)["payment"]["payee_texts"] == UNPAID
    lockup = mined(pocket)
    assert pay(fails=5)["payment"]["payee_texts"] == UNPAID
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    assert pay()["payment"]["payee_texts"] == pay(fails=11)["payment"]["payee_texts"] == SOLD
    for words in (("payments", "locker"), ("pay", server.address, "50000sat", "--key", "locker", *PASS)):
        assert run([*words, "--datadir", "client"]) == 0
        assert f"“{SOLD['message']}” (unverified)" in pocket.capsys.readouterr().out
    paid = pocket("payments", "locker")["payment"]["id"]
    assert (
        Page(DataDir(Path("client").absolute(), pocket.home.datadir.network))(
            "payment", wallet="vault", payment=paid
        )["payee_texts"]
        == SOLD
    )


def test_a_phone_reads_the_texts_of_a_swap(tmp_path, monkeypatch, capsys, server):
    app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=SWAPS)
    server.sell()
    with Provider(lambda: app.pocket.node.follow().height) as swaps:
        paying = app.pocket("pay", server.address, "50000sat", "--provider", swaps.url, fails=5)["payment"]
    assert app.act("payment", wallet="vault", payment=paying["id"])["payee_texts"] == UNPAID


def test_another_invoice_is_fetched_only_once_the_refund_is_final(pocket, server, pay):
    pay(fails=5)
    mined(pocket, 19)
    pay(fails=7)
    mined(pocket)
    pay(fails=7)
    assert len(server.invoices) == 1
    for _ in range(5):
        pocket.node.confirm()
    pay(fails=5)
    assert len(server.invoices) == 2


@pytest.mark.parametrize(("key", "exit_code"), [((), 2), (("--key", "cake"), 4)])
def test_two_commands_at_once_make_one_lockup(pocket, server, pay, monkeypatch, key, exit_code):
    commit = command.commit

    def overtaken(*given, **more):
        monkeypatch.setattr(command, "commit", commit)
        pay(*key, fails=5)
        return commit(*given, **more)

    monkeypatch.setattr(command, "commit", overtaken)
    assert pay(*key, fails=exit_code)["outcome"] == "pending"
    assert (len(server.invoices), len(pocket.node.pool)) == (2, 1)


def test_no_provider_is_asked_for_an_offer_or_a_blinded_invoice(pocket, provider):
    assert pocket("pay", Issuer().offer(5_000), fails=3)["error"]["code"] == "no-channel-wallet"
    pocket("pay", blinded_invoice(50_000_000), "--provider", provider.url, fails=2)
    assert not provider.offers
