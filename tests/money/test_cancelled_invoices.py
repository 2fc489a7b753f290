# tier: all
"""A cancelled invoice takes no payment, and a cancellation never hides one."""

import pytest
from money.test_channel_money import cluster, events, made, purse  # noqa: F401
from msgspec.structs import replace
from worlds import channel_client
from worlds.channel_client import Purse, lay_down
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.homely import PASS

from assent._client.channels.invoices.invoices import InvoiceWish, cancel_invoice, create_invoice
from assent.phone.lightning import DeviceLightning
from assent.service.delivery.notices import event_notice
from cluster import errors
from cluster.features.channels.protocol.members.orders import NOT_READY, Propose, Refused
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.protocol.requests.service.invoice_payloads import CancelInvoice, MakeInvoice
from lightning.invoices import read_payable
from lightning.log.steps import Accept
from lightning.onion.codes import Code

# ruff: noqa: F811 -- fixtures


FAILED = Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS


def create(purse, *more):
    return purse("invoice", "create", "5000sat", *more)["invoice"]


def offer(cluster, text, *parts_msat):
    return cluster.peer.pay(text, cluster.blocks.tip + 147, *parts_msat)[0]


def result(cluster, htlc_id):
    cluster.wait(lambda: cluster.peer.is_quiet)
    return cluster.peer.results[htlc_id]


def claim(cluster, **changes):
    cluster.lie = lambda news: replace(news, invoices=tuple(replace(i, **changes) for i in news.invoices))


def test_a_cancellation_fails_held_parts_and_outlasts_a_restart(purse, cluster):
    text = create(purse, "--key", "order")
    part = offer(cluster, text, 4_000_000)
    cluster.run(ms=2_000)
    shown = purse("invoice", "cancel", "order")
    assert (shown["status"], shown["doubt"], result(cluster, part)) == ("cancelled", "", FAILED)
    assert purse("invoice", "cancel", text) == shown
    [event] = events(purse)
    assert (event.type, event.invoice, event.cancelled_invoice.key) == ("invoice.cancelled", None, "order")
    assert "is cancelled" in event_notice(event, amounts=True).text
    cluster.snapshot(HOST)
    cluster.restart(HOST)
    assert result(cluster, offer(cluster, text)) == FAILED
    purse.lose_database()
    error = purse("invoice", "create", "5000sat", "--key", "order", fails=4)["error"]
    assert error["code"] == "invoice-cancelled" and "new key" in error["text"] and text not in purse.out
    assert purse("invoice", "status", text, "--wait", "1h", fails=4)["error"]["code"] == "invoice-cancelled"


def test_the_key_of_an_expired_invoice_asks_for_a_new_key(purse, cluster):
    text = create(purse, "--key", "late", "--expires", "1m")
    cluster.run(ms=61_000)
    assert purse.printed("invoice", "create", "5000sat", "--key", "late").strip() == text
    assert "new --key" in purse.said and "--wait" not in purse.said


@pytest.mark.parametrize("is_certified", [False, True])
def test_an_accepted_payment_wins(purse, cluster, is_certified):
    def tamper(member, order, reply):
        accepts = isinstance(order, Propose) and any(isinstance(s, Accept) for s in order.entry.steps)
        is_held = isinstance(order, AskPreimage) if is_certified else accepts
        return Refused(NOT_READY, "") if is_held else reply

    text, cluster.tamper = create(purse), tamper
    htlc_id = offer(cluster, text)
    cluster.run(ms=2_000)
    assert bool(cluster.hosted().parts.records.state.accepted) == is_certified
    assert purse("invoice", "cancel", text, fails=5)["error"]["code"] == "invoice-being-paid"
    cluster.tamper = None
    preimage = result(cluster, htlc_id)
    assert purse("invoice", "cancel", text, fails=11)["invoice"]["preimage"] == preimage.hex()
    assert [event.type for event in events(purse)] == ["invoice.paid"]


def test_a_preimage_outweighs_a_cancellation_and_a_host_that_forgot_one_is_told_again(purse, cluster):
    paid, unpaid = create(purse), create(purse)
    claim(cluster, is_cancelled=True)
    assert {each["status"] for each in purse("invoice", "list")["invoices"]} == {"cancelled"}
    cluster.lie = None
    result(cluster, offer(cluster, paid))
    purse.serve(lambda wallet: len(wallet.ledger.index.invoices.watched(0, 9)) == 1)
    assert result(cluster, offer(cluster, unpaid)) == FAILED
    assert (purse("invoice", "status", paid)["status"], events(purse)[-1].type) == ("paid", "invoice.paid")


def test_nothing_counts_as_cancelled_unless_the_host_says_so(purse, cluster):
    text = create(purse)
    claim(cluster, is_cancelled=False)
    purse("invoice", "cancel", text, fails=errors.Misbehaviour.exit_code)
    assert not events(purse)


def test_a_token_cancels_only_its_own(purse):
    with purse.opened() as opened:
        create_invoice(*opened, InvoiceWish(1_000, key="a", token=b"1" * 16))
        with pytest.raises(errors.Refused):
            cancel_invoice(*opened, "a", token=b"2" * 16)
        assert cancel_invoice(*opened, "a", token=b"1" * 16).status == "cancelled"


def test_a_device_cancels_only_its_own_and_is_shown_a_payment_that_came_first(purse, cluster):
    phone, other = (DeviceLightning(purse.datadir, purse.keys, name) for name in ("my-phone", "my"))
    unpaid, paid = (
        phone.answer("vault", MakeInvoice("channels", key * 16, 5_000, "")) for key in (b"a", b"b")
    )
    cluster.be_paid(paid)
    for shown, status in ((unpaid, "cancelled"), (paid, "paid")):
        wish = CancelInvoice("channels", read_payable(shown.invoice, "regtest").payment_hash.hex())
        with pytest.raises(errors.Refused, match="did not create"):
            other.answer("vault", wish)
        assert phone.answer("vault", wish).status == status
    assert result(cluster, offer(cluster, unpaid.invoice)) == FAILED


def test_a_description_hash_replaces_the_note_for_the_payer(purse):
    words = ("invoice", "create", "5sat", "--key", "k", "--note", "ours")
    shown = purse(*words, "--description-hash", "AB" * 32)
    read = read_payable(shown["invoice"], "regtest")
    assert read.description_hash.hex() == shown["description_hash"] == "ab" * 32
    assert (read.invoice.words, shown["note"]) == ("", "ours")
    assert purse(*words, fails=2)["error"]["code"] == "key-reused"
    assert purse(*words, "--description-hash", "", fails=2)["error"]["code"] == "invalid-description-hash"


def test_a_new_host_takes_no_cancelled_invoice_and_admits_what_it_cannot_know(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(channel_client._Link, "connected", lambda link: True)
    cluster = lay_down(tmp_path, monkeypatch, Hosts)
    purse = Purse(cluster, tmp_path, monkeypatch, capsys)
    early, unknown, restored = (create(purse) for _ in range(3))
    purse("invoice", "cancel", early)
    cluster.stop(HOST)
    cluster.shelves[OTHER].update(cluster.shelves[HOST])
    cluster.hand_to(OTHER)
    cluster.run(ms=5_000)
    assert purse("invoice", "cancel", unknown)["doubt"]
    purse("invoice", "list")
    assert purse("invoice", "cancel", restored)["doubt"]
    purse("channel", "address", cluster.channel_id.hex(), "peer.example", *PASS)
    cluster.wait(lambda: cluster.connection and cluster.peer.is_live)
    for text in (early, unknown, restored):
        assert result(cluster, offer(cluster, text)) == FAILED
