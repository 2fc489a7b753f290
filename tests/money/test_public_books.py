# tier: all
"""The books of a paywall are right at any moment, with or without the wallet service."""

from unittest.mock import Mock

import pytest
from money.test_changing_the_host import purse  # noqa: F401
from money.test_channel_money import CHANNELS
from money.test_unstored_receipts import booked, hand_over, serve, unexplained_msat
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.channel_members import HOST, OTHER
from worlds.homely import PASS
from worlds.unstored import MSAT, sell, sign

from assent._client.books import holdings
from assent._client.books.channel_rows import ChannelRows
from assent._client.channels.invoices.receipts import ReceiptWatch
from assent._client.channels.news_line import news_line
from assent._client.payment_state.channel_history import lightning_history
from assent._client.settings.service_config import read_service_config
from assent.cli.common.call import Call
from assent.cli.member import new_words
from assent.service.channels import ChannelWorker
from cluster.errors import NoQuorum, UsageError
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.io.storage.files import write_private
from cluster.process.party import own_identity_beside
from taproot import WalletPath

# ruff: noqa: F811 -- fixtures


def missing_msat(wallet):
    rows = ChannelRows(wallet.ledger).unexplained()
    return sum(row.channel_msat for row in rows)


def hold_a_receipt(cluster, invoice):
    cluster.tamper = lambda _, order, reply: None if isinstance(order, AskPreimage) else reply
    [htlc_id] = cluster.peer.pay(invoice.text, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    return htlc_id


def configure(purse):
    text = "public:\n  url: https://news.example\n  addresses:\n    - name: tips\n"
    write_private(purse.datadir.path / "service.yaml", text.encode())
    assert read_service_config(purse.datadir).public


@pytest.mark.parametrize("foreign_msat", [0, 5_000])
def test_steady_receipts_are_never_unexplained(purse, foreign_msat):
    cluster = purse.cluster
    if foreign_msat:
        cluster.lie = lambda news: replace(news, movements=None)
        cluster.be_paid(cluster.invoice(foreign_msat))
    serve(purse)
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        worker = ChannelWorker(client, wallet, line)
        for number in range(12):
            cluster.run(ms=1_100)
            sell(cluster, msat=MSAT + number)
            worker.step()
            assert missing_msat(wallet) == foreign_msat
        assert len(lightning_history(wallet.ledger)) == 12


def test_a_receipt_whose_preimage_is_not_yet_in_the_log_is_not_unexplained(purse):
    cluster, [invoice] = purse.cluster, sign(purse.cluster)
    hold_a_receipt(cluster, invoice)
    cluster.tamper = lambda _, order, reply: reply if isinstance(order, AskPreimage) else None
    serve(purse, 25_000)
    assert cluster.hosted().parts.records.state.accepted[0].preimage is None
    assert booked(purse) == [invoice.payment_hash.hex()] and not unexplained_msat(purse)


def test_a_receipt_that_is_settled_after_its_expiry_is_not_unexplained(purse, monkeypatch):
    monkeypatch.setattr("assent._client.channels.invoices.unstored.LIFE_S", 5)
    monkeypatch.setattr("cluster.features.channels.host.receiving.unstored.LIFE_S", 5)
    cluster = purse.cluster
    sell(cluster, msat=2 * MSAT)
    htlc_id = hold_a_receipt(cluster, sign(cluster)[0])
    cluster.run(ms=8_000)
    purse("channel", "list", *PASS)
    assert len(booked(purse)) == 1 and not unexplained_msat(purse)
    cluster.tamper = None
    cluster.wait(lambda: htlc_id in cluster.peer.results)
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        ReceiptWatch(wallet.ledger, line, client.keys).catch_up(b"end", 5)
    assert len(booked(purse)) == 2 and not unexplained_msat(purse)


@pytest.mark.parametrize("command", ["list", "status", "export"])
def test_commands_fetch_receipts_without_the_service(purse, command):
    configure(purse)
    [sold] = sell(purse.cluster)
    words = {"list": (), "status": (sold,)}.get(command)
    out = purse.printed(*(("export", *CHANNELS, *PASS) if words is None else ("invoice", command, *words)))
    assert sold[:12] in out
    with purse.opened() as (_, wallet):
        assert [it.payment_hash for it in lightning_history(wallet.ledger)] == [sold]
        assert not missing_msat(wallet)


@pytest.mark.parametrize("is_public", [False, True])
def test_only_public_routes_make_a_listing_ask_for_the_passphrase(purse, monkeypatch, is_public):
    if is_public:
        configure(purse)
    monkeypatch.setattr(Call, "unlock", unlock := Mock(side_effect=UsageError("no terminal")))
    for words in (("export", *CHANNELS), ("invoice", "list")):
        purse.printed(*words)
    assert unlock.call_count == 2 * is_public


def test_an_export_goes_on_without_the_host(purse):
    configure(purse)
    purse.cluster.stop(HOST)
    purse.printed("export", *CHANNELS, *PASS)
    assert "receipts of public routes may be missing" in purse.said


@pytest.mark.parametrize("reader", ["command", "service"])
def test_a_receipt_that_two_hosts_settled_is_booked(purse, reader):
    cluster, [invoice] = purse.cluster, sign(purse.cluster)
    htlc_id = hold_a_receipt(cluster, invoice)
    cluster.stop(HOST)
    cluster.tamper = None
    hand_over(cluster, OTHER)
    cluster.wait(lambda: htlc_id in cluster.peer.results)
    sold = {invoice.payment_hash.hex(), *sell(cluster)}
    cluster.restart(HOST)
    cluster.run(ms=5_000)
    purse("channel", "list", *PASS) if reader == "command" else serve(purse, 25_000)
    with purse.opened() as (_, wallet):
        assert {it.payment_hash for it in lightning_history(wallet.ledger)} == sold
        assert not missing_msat(wallet)


def test_receipts_are_booked_before_new_seed_words_are_made(purse, monkeypatch):
    configure(purse)
    sold, device = sell(purse.cluster), Mock(beside=lambda _: purse.datadir)
    monkeypatch.setattr(new_words, "read_config", lambda _: Mock(state_store=None))
    monkeypatch.setattr(new_words, "confirm", Mock())
    monkeypatch.setattr(new_words, "TerminalOwner", Mock(side_effect=InterruptedError))
    seat = Mock(kind="client", replaces=own_identity_beside(purse.datadir.database))
    with pytest.raises(InterruptedError):
        new_words.with_successor(Mock(), device, Mock(own=Mock(seats=[None, seat])), None)
    with purse.opened() as (_, wallet):
        assert [it.payment_hash for it in lightning_history(wallet.ledger)] == sold


def test_an_unsent_payment_on_the_chain_hides_no_receipt_from_the_history(purse):
    [sold] = sell(purse.cluster)
    serve(purse)
    coin = purse.cluster.wallet.public.script(WalletPath(0, 0)), 9_000_000
    purse.node.confirm(purse.node.tx([], [coin, coin]))  # one stays as the channel's reserve
    for name in purse.cluster.node_names:
        purse.cluster.stop(name)
    purse("pay", MINER, "100000sat", "--fee", "2sat/vB", "--wait", "1s", *CHANNELS, fails=NoQuorum.exit_code)
    with purse.opened() as (_, wallet):
        history = holdings.history(wallet)
    assert history.unfinished and [entry.payment_hash for entry in history.lightning] == [sold]
