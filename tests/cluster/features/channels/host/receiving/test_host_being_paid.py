"""The host signs invoices, and accepts exactly the HTLCs that pay them."""

from hashlib import sha256

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.nested import fresh

from cluster.features.channels.host import ports
from cluster.features.channels.host.receiving.hints import MAX_STORED
from cluster.features.channels.host.updating import updates
from cluster.features.channels.protocol.clients.payments import AddInvoices, AskInvoices
from cluster.features.channels.protocol.members.orders import NOT_READY, Refused
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from lightning.invoices import Hint, read_payable
from lightning.onion.codes import Code
from lightning.wire import messages as wire

UNKNOWN = Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS


@pytest.fixture(scope="module")
def shared():
    return Cluster().accept()


@pytest.fixture
def cluster(shared):
    """One channel for all tests, each of which leaves it quiet."""
    yield shared
    shared.tamper = None
    shared.run(ms=2_000)
    assert shared.peer.is_quiet and not shared.channel.must_close
    assert shared.channel.ours[-1].balances.ours_msat == ours_msat(shared)


def ours_msat(cluster):
    return cluster.peer.balances.theirs_msat


def height(cluster):
    return cluster.hosted().parts.records.state.height


def pays(preimage, invoice):
    return isinstance(preimage, bytes) and sha256(preimage).digest() == invoice.payment_hash


def test_a_payment_takes_three_entries_and_the_client_is_told(cluster):
    invoice = cluster.invoice(5_000_123, note="tea")
    cluster.run(ms=500)
    before_msat, before = ours_msat(cluster), height(cluster)
    [preimage] = cluster.be_paid(invoice)
    assert pays(preimage, invoice) and ours_msat(cluster) == before_msat + 5_000_123
    assert height(cluster) == before + 3
    told = cluster.invoices[invoice.payment_hash]
    assert (told.preimage, told.received_msat) == (preimage, 5_000_123)


def test_parts_are_held_until_they_add_up(cluster):
    invoice = cluster.invoice(9_000_000)
    [first] = cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147, 4_000_000)
    cluster.run(ms=20_000)
    assert first not in cluster.peer.results and not cluster.hosted().parts.records.state.accepted
    assert cluster.be_paid(invoice, 5_000_000) == [cluster.peer.results[first]]
    assert cluster.invoices[invoice.payment_hash].received_msat == 9_000_000


def test_too_few_parts_are_failed_after_a_minute_and_the_invoice_stays_payable(cluster):
    invoice = cluster.invoice(9_000_000)
    assert cluster.be_paid(invoice, 4_000_000, 4_999_999) == [Code.MPP_TIMEOUT] * 2
    assert pays(cluster.be_paid(invoice)[0], invoice)


@pytest.mark.parametrize(
    ("parts", "changes"),
    [
        ((), {"secret": bytes(32)}),
        ((3_999_999,), {"total_msat": 3_999_999}),
        ((8_000_001,), {"total_msat": 8_000_001}),
        ((), {"blocks": 36 + 12 * 2 + 11}),
    ],
)
def test_a_wrong_secret_amount_or_expiry_is_failed(cluster, parts, changes):
    invoice = cluster.invoice(4_000_000)
    assert cluster.be_paid(invoice, *parts, **changes) == [UNKNOWN]
    assert cluster.ask_news(AskInvoices((invoice.payment_hash,))).invoices == (invoice,)


def test_an_expired_invoice_and_a_bad_onion_are_failed(cluster):
    invoice = cluster.invoice(4_000_000, life_s=1)
    cluster.run(ms=2_500)
    cluster.peer.add(5_000_000)
    assert cluster.be_paid(invoice) == [UNKNOWN]
    assert list(cluster.peer.results.values())[-2] == Code.INVALID_ONION_KEY


def test_an_invoice_is_paid_once_also_after_it_has_left_memory(cluster):
    paid, unpaid = cluster.invoice(4_000_000), cluster.invoice(4_000_000)
    preimage, second = cluster.be_paid(paid, 4_000_000) + cluster.be_paid(paid)
    assert pays(preimage, paid) and second == UNKNOWN
    cluster.run(ms=2_000)
    cluster.snapshot(HOST)
    cluster.restart(HOST)
    kept = [record for record, _ in cluster.seats[HOST].chain.standing() if record.kind == "channel-item"]
    assert len([record for record in kept if b"bursts" not in record.content]) <= 4
    assert cluster.be_paid(paid) == [UNKNOWN] and pays(cluster.be_paid(unpaid)[0], unpaid)
    assert cluster.ask_news(AskInvoices((paid.payment_hash,))).invoices[0].preimage == preimage


def test_small_payments_beyond_the_dust_cap_wait_their_turn(cluster):
    asked = tuple(cluster.new_invoice(2_500_000) for _ in range(24))
    invoices = cluster.ask_news(AddInvoices(asked)).invoices
    for invoice in invoices[1:]:
        cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147, sign=False)
    cluster.be_paid(invoices[0])
    assert all(cluster.invoices[invoice.payment_hash].preimage for invoice in invoices)


def test_the_payer_waits_while_members_do_not_open_the_preimage(cluster):
    invoice = cluster.invoice(4_000_000)
    cluster.tamper = lambda _, order, reply: (
        Refused(NOT_READY, "") if isinstance(order, AskPreimage) else reply
    )
    [htlc_id] = cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    cluster.run(ms=20_000)
    assert htlc_id not in cluster.peer.results and not cluster.invoices[invoice.payment_hash].preimage
    cluster.tamper = None
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert pays(cluster.peer.results[htlc_id], invoice)


def test_a_repeat_gets_the_same_invoice_and_bad_requests_get_a_line(cluster):
    new = cluster.new_invoice(1_000)
    first = cluster.ask_news(AddInvoices((new,))).invoices
    assert cluster.ask_news(AddInvoices((new,))).invoices == first
    other = cluster.new_invoice(1_000)
    bad = (
        replace(new, note="other"),
        replace(other, lock=replace(other.lock, msat=1)),
        replace(other, note="é" * 639),
        replace(other, made_s=2**62),
    )
    tags = [each.refused.tag for each in cluster.ask_news(AddInvoices(bad)).invoices]
    assert tags == ["channel-request", "policy-preimage-paid", "channel-request", "channel-request"]
    assert cluster.ask_news(AskInvoices((fresh(),))).invoices[0].refused.tag == "invoice-unknown"


def test_invoices_name_the_peers_newest_terms_for_this_channel_only(cluster):
    scid = cluster.shown().view.funding_height << 40 | 7 << 16 | cluster.channel.terms.vout
    for each, timestamp, base_msat in ((scid, 5, 10), (scid, 6, 20), (scid, 4, 30), (scid + 1, 9, 40)):
        update = wire.ChannelUpdate(bytes(64), bytes(32), each, timestamp, 1, 0, 80, 1, base_msat, 3, 10**9)
        cluster.tell_host(ports.Received(cluster.connection, update))
    cluster.restart(HOST)
    hints = read_payable(cluster.invoice(1_000).invoice, "regtest").hints
    assert hints == ((Hint(cluster.peer.node_id, scid, 20, 3, 80),),)


def test_a_peers_flood_of_terms_is_not_stored_but_the_newest_count(cluster):
    scid = cluster.shown().view.funding_height << 40 | 7 << 16 | cluster.channel.terms.vout
    before = len(cluster.seats[HOST].disk)
    for base_msat in range(4 * MAX_STORED):
        update = wire.ChannelUpdate(bytes(64), bytes(32), scid, 10, 1, 0, 80, 1, base_msat, 3, 10**9)
        cluster.tell_host(ports.Received(cluster.connection, update))
    assert len(cluster.seats[HOST].disk) - before <= MAX_STORED
    [[hint]] = read_payable(cluster.invoice(1_000).invoice, "regtest").hints
    assert hint.base_msat == base_msat


@pytest.mark.parametrize("fault", ["error", "silence"])
def test_a_stuck_channel_gets_a_new_connection_before_its_htlc_forces_a_close(cluster, monkeypatch, fault):
    monkeypatch.setattr(updates, "STALL_MS", 2_000)
    invoice, number = cluster.invoice(4_000_000), cluster.connection
    cluster.run(ms=3_500)
    assert cluster.connection == number
    [htlc_id] = cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    with monkeypatch.context() as patch:
        cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
        patch.setattr(cluster.peer, "receive", lambda message: None)
        if fault == "error":
            cluster.peer.outbox.append(wire.Error(cluster.peer.id, b"internal error"))
        cluster.wait(lambda: cluster.connection != number, ms=5_000)
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert pays(cluster.peer.results[htlc_id], invoice)


def test_a_wallet_without_a_channel_gets_no_invoice():
    cluster = Cluster()
    [news] = cluster.ask_news(AddInvoices((cluster.new_invoice(1_000),))).invoices
    assert news.refused.tag == "channel-none" and not news.invoice


def test_a_wallet_that_could_not_claim_a_payment_on_chain_takes_only_dust(cluster, monkeypatch):
    earlier = cluster.invoice(3_000_000)
    with monkeypatch.context() as patch:
        patch.setattr(cluster, "coins", list)
        cluster.mine()
        cluster.run(ms=500)
        [news] = cluster.ask_news(AddInvoices((cluster.new_invoice(3_000_000),))).invoices
        assert news.refused.tag == "channel-no-coins"
        assert cluster.be_paid(earlier) == [UNKNOWN]
        small = cluster.invoice(2_999_999)
        assert pays(cluster.be_paid(small)[0], small)
    cluster.mine()
    assert pays(cluster.be_paid(earlier)[0], earlier)
