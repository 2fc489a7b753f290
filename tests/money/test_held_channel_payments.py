# tier: all
"""A hold that begins in any wallet also stops the queue of payments through channels."""

# ruff: noqa: F811

import shutil

import pytest
from money.test_one_bill_one_payment import made, purse  # noqa: F401

from assent._client.channels.news_line import news_line
from assent._client.hold.notices import held_wallets
from assent.service.channels import ChannelWorker
from cluster.protocol.records.client.own import BehindSign, ClientBehind
from cluster.protocol.records.table import note

RESUME = ("service", "resume", "--wallet", "channels", "--next-index", "0", "--forget-keys")


def hold(purse):
    with purse.opened() as (client, wallet), wallet.ledger.locked():
        client.party.append([note(ClientBehind(1, BehindSign.SPEND))])


def test_a_held_invoice_is_not_sent_until_the_owner_calls_it_unpaid(purse):
    purse.queue({"old": purse.cluster.peer_invoice(5_000)[0]})
    hold(purse)
    [refusal] = purse.queue({"new": purse.cluster.peer_invoice(6_000)[0]})
    assert refusal.code == "programs-held"
    assert purse("pay", purse.cluster.peer_invoice(7_000)[0])["outcome"] == "paid"

    for decision, status in ((["--pay-unmatched"], "queued"), (["--unpaid", "old"], "confirmed")):
        purse(*RESUME, *decision)
        end_ms = purse.cluster.now.monotonic_ms + 5_000
        purse.serve(lambda _, end_ms=end_ms: purse.cluster.now.monotonic_ms > end_ms)
        assert purse("payments", "old")["payment"]["status"] == status


@pytest.mark.parametrize("is_withdrawn", [False, True])
def test_a_held_invoice_that_the_owner_calls_paid_ends_and_is_never_called_unpaid(purse, is_withdrawn):
    invoice = purse.cluster.peer_invoice(5_000)[0]
    purse.queue({"old": invoice})
    hold(purse)
    assert "service resume" in purse("pay", invoice, "--key", "old", fails=5)["error"]["text"]
    if is_withdrawn:
        assert purse("cancel", "old")["outcome"] == "pending"
    assert len(purse(*RESUME, "--paid", "old")["paid"]) == 1
    payment = purse("payments", "old")["payment"]
    assert (payment["reason"], payment["final"], payment["perhaps_paid"]) == ("duplicate", True, True)
    assert "channels" not in [held.wallet for held in held_wallets(purse.datadir)]
    repeat = purse("pay", invoice, "--key", "old", fails=4)
    assert (repeat["error"]["code"], repeat.get("outcome")) == ("perhaps-paid", None)


def test_an_overdue_invoice_does_not_expire_during_the_start_check(purse, monkeypatch):
    purse.queue({"old": purse.cluster.peer_invoice(5_000)[0]})
    for is_checking, status in ((lambda: True, "queued"), (lambda: False, "failed")):
        with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
            monkeypatch.setattr(wallet.ledger, "now_ms", lambda: purse.cluster.now.wall_ms + 9 * 86_400_000)
            ChannelWorker(client, wallet, line, is_checking=is_checking).step()
        assert purse("payments", "old")["payment"]["status"] == status


def test_an_old_copy_does_not_pay_a_key_again_with_another_invoice(purse, tmp_path):
    shutil.copytree(purse.datadir.root, tmp_path / "copy")
    assert purse("pay", purse.cluster.peer_invoice(5_000)[0], "--key", "rent")["outcome"] == "paid"
    shutil.rmtree(purse.datadir.root)
    shutil.move(tmp_path / "copy", purse.datadir.root)
    repeat = purse("pay", purse.cluster.peer_invoice(5_000)[0], "--key", "rent", fails=4)
    assert (repeat["error"]["code"], repeat.get("outcome")) == ("perhaps-paid", None)


def test_an_old_copy_does_not_pay_an_invoice_that_was_withdrawn(purse, tmp_path):
    purse.queue({"old": purse.cluster.peer_invoice(5_000)[0]})
    shutil.copytree(purse.datadir.root, tmp_path / "copy")
    assert purse("cancel", "old")["outcome"] == "not_paid"
    shutil.rmtree(purse.datadir.root)
    shutil.move(tmp_path / "copy", purse.datadir.root)
    end_ms = purse.cluster.now.monotonic_ms + 10_000
    purse.serve(lambda _: purse.cluster.now.monotonic_ms > end_ms)
    assert purse("payments", "old")["payment"]["status"] != "confirmed"
