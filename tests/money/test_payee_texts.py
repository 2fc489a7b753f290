# tier: all
"""What an LNURL's server sends is stored before its invoice is paid through a channel, and delivered afterwards."""

# ruff: noqa: F811

import json

import pytest
from handset.sources import settle
from money.test_channel_money import CHANNELS, LARGE_MSAT, books, events
from money.test_channels_shown import SECRET
from money.test_one_bill_one_payment import made, purse, refusal, times_paid  # noqa: F401
from money.test_paying_sources import AMOUNT, MSAT, Crash, server  # noqa: F401
from money.test_request_origins import notes  # noqa: F401
from money.test_sources_on_devices import opens, pay, phone, quote  # noqa: F401
from msgspec.structs import replace
from worlds.lnurl_server import SOLD, UNPAID

import assent
from assent._client.channels.payments import requests
from cluster.protocol.requests.service.payment_results import PayeeTexts
from cluster.signer.node.owner_commands import Answer

DESCRIPTION, CODE, LINK = SOLD.values()


@pytest.fixture
def locker(server):
    server.sell()
    return server


def test_the_description_comes_before_the_payment_and_the_code_after_it(purse, locker, notes):
    assert purse("pay", locker.lnurl, AMOUNT, "--dry-run")["description"] == DESCRIPTION
    assert f"“{DESCRIPTION}” (unverified)" in purse.said and CODE not in purse.out + purse.said
    *lines, receipt = purse.printed("pay", locker.lnurl, AMOUNT).splitlines()
    assert lines == [
        f"the payee's message: “{CODE}” (unverified)",
        f"the payee's link: “{LINK}” (unverified)",
    ]
    assert receipt.startswith("paid; ") and notes[0].text == f"the payee says: {DESCRIPTION}"
    assert all(DESCRIPTION in purse.printed(command, *CHANNELS) for command in ("payments", "history"))
    assert CODE not in repr((events(purse), books(purse)))


def test_the_code_of_a_payment_that_waited_is_shown_by_each_repeat(purse, locker):
    words = "pay", locker.lnurl, f"{LARGE_MSAT // 1000}sat", "--wait", "0s"
    waiting = purse(*words, "--key", "locker", fails=5)["payment"]
    assert waiting["payee_texts"] == UNPAID and CODE not in purse.out + purse.said
    assert CODE not in purse.printed("payments", "locker")
    for name in purse.cluster.node_names:
        purse.cluster.answer(name, Answer(bytes.fromhex(waiting["request_id"]), True))
    settle(purse)
    purse.lose_database()
    assert purse(*words, "--key", "locker")["payment"]["payee_texts"] == SOLD
    assert purse(*words, fails=11)["payment"]["payee_texts"] == SOLD and CODE in purse.said
    shown = purse.printed("payments", "locker")
    assert all(text in shown for text in SOLD.values()) and len(locker.invoices) == 1


def test_the_code_outlives_a_crash_before_the_first_request(purse, locker):
    def crash(*_):
        raise Crash

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent._client.channels.payments.settling.settle", crash)
        with pytest.raises(Crash):
            purse("pay", locker.lnurl, AMOUNT)
    purse.lose_database()
    locker.action = None
    assert purse("pay", locker.lnurl, AMOUNT)["payment"]["payee_texts"] == SOLD


def test_a_retry_of_the_bare_invoice_gets_the_code_and_the_stopped_payment_does_not(purse, locker):
    stopped = purse("pay", locker.lnurl, f"{LARGE_MSAT // 1000}sat", "--wait", "0s", fails=5)["payment"]["id"]
    purse("cancel", stopped, *CHANNELS)
    settle(purse)
    retry = purse("pay", locker.invoices[0], "--wait", "0s", fails=5)["payment"]
    for name in purse.cluster.node_names:
        purse.cluster.answer(name, Answer(bytes.fromhex(retry["request_id"]), True))
    settle(purse)
    assert [purse("payments", it)["payment"]["payee_texts"] for it in (stopped, retry["id"])] == [
        UNPAID,
        SOLD,
    ]


def test_what_cannot_be_shown_is_not_paid(purse, locker):
    locker.action = {"tag": "aes", "description": "Your code", "ciphertext": "AAAA", "iv": "AAAA"}
    assert refusal(purse("pay", locker.lnurl, AMOUNT, fails=7)) == ("no-invoice", "not_paid")
    assert (purse("payments", *CHANNELS)["payments"], times_paid(purse)) == ([], (0, 0))


def test_hostile_texts_stay_text_and_the_link_is_not_fetched(purse, locker, notes, monkeypatch):
    sent, read = [], requests.read_once
    monkeypatch.setattr(requests, "read_once", lambda *parts: sent.append(parts[1]) or read(*parts))
    hostile = "=1+1 | from: phone\x1b[2J\n\u202e" + "|" * 900
    locker.terms["metadata"] = json.dumps([["text/plain", hostile]])
    locker.action = {"tag": "url", "description": hostile, "url": f"{locker.url}/download"}
    printed = (
        purse.printed("pay", locker.address, AMOUNT, "--key", "k")
        + purse.said
        + purse.printed("payments", "k")
    )
    assert all(line.isprintable() for line in printed.split("\n"))
    assert "/download" in printed and "/download" not in locker.asked
    assert books(purse)[0]["note"].startswith("'=1+1")
    assert ([claim.name for claim in sent[0].names], notes[0].origin) == ([locker.address], "")


def test_python_gets_the_texts(purse, locker):
    wallet = assent.Wallet.open("client", name="channels", passphrase=SECRET)
    for _ in range(2):
        receipt = wallet.pay_invoice(locker.lnurl, key="locker", amount_msat=MSAT)
        assert receipt.payment.payee_texts == assent.PayeeTexts(**SOLD)


def test_a_phone_and_the_dashboard_get_the_code_only_once_it_is_paid(purse, locker, opens):
    page = opens()
    quoted = quote(page, locker.lnurl)
    assert quoted["description"] == DESCRIPTION and CODE not in repr(quoted)
    paid = pay(page, quoted)
    assert page("channel-payment", wallet="vault", **paid)["payee_texts"] == UNPAID
    settle(purse)
    assert opens()("channel-payment", wallet="vault", **paid)["payee_texts"] == SOLD


def test_a_long_description_fits_a_quote(phone, locker):
    locker.terms["metadata"] = json.dumps([["text/plain", "謝" * 600]])
    assert quote(phone, locker.lnurl)["description"] == "謝" * 600


def test_a_phone_needs_the_receipt(phone, locker):
    paid = pay(phone, quote(phone, locker.lnurl))
    phone.lie = lambda answer: replace(
        answer, payment=replace(answer.payment, payee_texts=PayeeTexts(**SOLD))
    )
    assert phone("channel-payment", wallet="vault", **paid)["payee_texts"] == UNPAID
