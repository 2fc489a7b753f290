"""Strangers fill no disk and alter no metadata, and a host has no invented or repeated receipt booked."""

import os

import pytest
from money.test_changing_the_host import purse  # noqa: F401
from money.test_unstored_receipts import booked, serve, submit, unexplained_msat
from msgspec.structs import replace
from worlds.channel_hosts import OWN_KEYS
from worlds.channel_members import OTHER
from worlds.mainnet_channels import MainnetCluster
from worlds.unstored import FAILED, MSAT, ROUTE, pay, sell, sign

from assent._client.channels.invoices.unstored import UnstoredWish, mac_key, mac_of
from cluster.features.channels.protocol.clients.payments import AskReceipts, SignInvoices, UnstoredInvoice
from cluster.features.channels.protocol.unstored import read_metadata
from cluster.protocol.machine.pacing import rate_limits
from cluster.signer.node.owner_commands import Freeze
from curve import Point, SecretScalar
from frost.locks import make_lock
from lightning.invoices import InvoiceTerms, read_payable, write_invoice
from lightning.onion.codes import Code
from lightning.preimages import hash_of, invoice_label

# ruff: noqa: F811 -- fixtures


@pytest.fixture(scope="module")
def cluster():
    return MainnetCluster().cap().linked().accept()


def terms_of(cluster, invoice):
    return read_metadata(invoice.payment_hash, read_payable(invoice.text, cluster.network).metadata)


def is_stored(cluster, invoice):
    return cluster.hosted().money.invoices.find(invoice.payment_hash) is not None


def test_unpaid_invoices_store_nothing_and_spare_the_shops_allowance(purse):
    def stored():
        with purse.opened() as (client, wallet), wallet.ledger.locked():
            files = sorted(file.name for file in purse.datadir.path.iterdir())
            kinds = [it.kind for seat in cluster.seats.values() for it in seat.disk if "clock" not in it.kind]
            return client.party.store.height, files, kinds

    cluster, money = purse.cluster, purse.cluster.hosted().money
    money.invoices._unpaid, money._unstored._signatures = rate_limits(1, 10**9), rate_limits(201, 10**9)
    sell(cluster)
    serve(purse, 5_000)
    before = stored()
    assert len({invoice.text for invoice in submit(purse, *[UnstoredWish(MSAT, ROUTE)] * 200)}) == 200
    assert stored() == before and not cluster.hosted().money.hints.invoiced(cluster.channel_id)
    assert "payment-busy" in str(sign(cluster)[0])
    assert cluster.invoice(MSAT).invoice


def test_only_a_whole_payment_is_stored_and_a_second_one_fails(cluster):
    [invoice] = sign(cluster)
    assert pay(cluster, invoice, MSAT - 1) == Code.MPP_TIMEOUT
    assert pay(cluster, invoice, MSAT - 1, total_msat=MSAT - 1) == FAILED
    assert pay(cluster, invoice, secret=bytes(32)) == pay(cluster, invoice, blocks=40) == FAILED
    assert not is_stored(cluster, invoice)
    assert hash_of(pay(cluster, invoice)) == invoice.payment_hash
    assert pay(cluster, invoice) == FAILED


def test_parts_beyond_the_dust_cap_store_nothing_and_single_payments_wait_their_turn(cluster):
    [invoice] = sign(cluster, msat=24 * 2_500_000)
    assert pay(cluster, invoice, *[2_500_000] * 24) == FAILED and not is_stored(cluster, invoice)
    sold = sell(cluster, 24, msat=2_500_000)
    assert all(cluster.invoices[bytes.fromhex(each)].preimage for each in sold)


def test_altered_metadata_is_failed_and_closes_no_channel(cluster):
    invoice, other = sign(cluster, 2)
    terms, key = terms_of(cluster, invoice), cluster.group.key
    label = invoice_label(key, invoice.payment_hash, MSAT)
    never_opens = make_lock(SecretScalar.derive("test", b""), Point.from_bytes(key), label, bytes(32))
    altered = [
        terms._replace(route=b"address:other"),
        terms._replace(expires_s=terms.expires_s + 1),
        terms._replace(mac=bytes(16)),
        terms._replace(lock=replace(terms.lock, lock=never_opens)),
        terms._replace(lock=replace(terms.lock, msat=MSAT - 1)),
        terms_of(cluster, other),
    ]
    for data in (*(each.packed() for each in altered), b"x", bytes(900)):
        assert pay(cluster, invoice, metadata=data) == FAILED
    assert not is_stored(cluster, invoice) and not cluster.channel.must_close


@pytest.mark.parametrize("is_first", [True, False])
def test_a_part_with_other_metadata_neither_counts_nor_spoils_a_payment(cluster, is_first):
    [invoice], peer, expiry = sign(cluster), cluster.peer, cluster.blocks.tip + 147
    order = (b"x", None) if is_first else (None, b"x")
    ids = {it: peer.pay(invoice.text, expiry, metadata=it, sign=it == order[1])[0] for it in order}
    cluster.wait(lambda: peer.is_quiet)
    assert peer.results[ids[b"x"]] == FAILED != peer.results[ids[None]]


def test_the_hash_of_a_stored_invoice_is_not_sold_for_less(cluster):
    stored, key = cluster.invoice(9 * MSAT), cluster.group.key
    label, terms = invoice_label(key, stored.payment_hash, MSAT), terms_of(cluster, sign(cluster)[0])
    lock = make_lock(SecretScalar.derive("test", b""), Point.from_bytes(key), label, bytes(32))
    asked = UnstoredInvoice(stored.payment_hash, terms._replace(lock=replace(terms.lock, lock=lock)).packed())
    assert cluster.be_paid(*cluster.ask_news(SignInvoices((asked,))).invoices) == [FAILED]
    assert hash_of(*cluster.be_paid(stored)) == stored.payment_hash


def test_a_bill_with_a_public_invoices_hash_closes_no_channel(purse):
    cluster, [invoice], network = purse.cluster, sign(purse.cluster), purse.cluster.peer.network
    terms = InvoiceTerms(5_000_000, invoice.payment_hash, bytes(32), cluster.now_s, 600, "", ())
    bill = write_invoice(network.first, network.chain, terms)
    network.invoices[invoice.payment_hash], network.is_holding = (
        (network.first.node_id, terms, bytes(32)),
        True,
    )
    purse.queue({"bill": bill})
    purse.serve(lambda _: cluster.channel.ours[-1].balances.htlcs)
    [htlc_id] = cluster.peer.pay(invoice.text, cluster.blocks.tip + 147)
    cluster.wait(lambda: htlc_id in cluster.peer.results)
    cluster.peer.release(fail=True)
    serve(purse, 25_000)
    assert hash_of(cluster.peer.results[htlc_id]) == invoice.payment_hash
    assert not cluster.channel.must_close and not unexplained_msat(purse)


def test_a_host_that_inflates_a_receipt_changes_neither_its_amount_nor_the_sum(purse):
    def inflated(news):
        return replace(news, invoices=tuple(replace(it, received_msat=99 * MSAT) for it in news.invoices))

    [sold], purse.cluster.lie = sell(purse.cluster), inflated
    serve(purse)
    shown = purse("invoice", "status", sold)
    assert (shown["amount_msat"], shown["received_msat"], unexplained_msat(purse)) == (MSAT, 2 * MSAT, -MSAT)


def test_an_expired_invoice_is_failed(cluster, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(type(cluster), "now_s", cluster.now_s - 601)
        [invoice] = sign(cluster)
    assert pay(cluster, invoice) == FAILED and not is_stored(cluster, invoice)


@pytest.mark.parametrize(("size", "code"), [(-1, "channel-host-invalid"), (9, "channel-refused")])
def test_an_invoice_with_other_metadata_is_not_handed_out(cluster, size, code):
    def ask(asks):
        return cluster.ask_news(
            SignInvoices(tuple(replace(it, metadata=it.metadata[:size]) for it in asks.invoices))
        )

    assert sign(cluster, ask=ask)[0].code == code


def test_a_second_client_gets_no_receipt_of_the_first(cluster):
    sell(cluster)
    receipts, second = cluster.hosted().money.invoices.receipts, cluster.seats["spare-client"].identity.public
    assert receipts.page(second, cluster.status().receipts_end) == receipts.page(second, b"") == ([], b"")


def test_a_host_has_no_invented_altered_or_repeated_receipt_booked(purse):
    cluster, preimage = purse.cluster, os.urandom(32)
    sold, [unpaid] = sell(cluster), sign(cluster)
    [paid] = cluster.ask_news(AskReceipts(b"")).invoices
    terms = read_metadata(paid.payment_hash, paid.metadata)
    altered = [
        terms._replace(route=b"address:other"),
        terms._replace(lock=replace(terms.lock, msat=2 * MSAT)),
        terms._replace(mac=mac_of(mac_key(purse.keys, cluster.savings.wallet_id), terms)),
    ]
    lies = (
        replace(paid, payment_hash=hash_of(preimage), preimage=preimage),
        replace(paid, payment_hash=unpaid.payment_hash, metadata=terms_of(cluster, unpaid).packed()),
        replace(paid, metadata=b"x"),
        *(replace(paid, metadata=each.packed()) for each in altered),
    )
    cluster.lie = lambda news: replace(news, invoices=lies, cursors=None)
    serve(purse)
    assert (booked(purse), unexplained_msat(purse)) == ([], MSAT), "the books show what is hidden"
    cluster.lie = lambda news: replace(news, invoices=(paid, paid), cursors=None)
    for _ in range(2):
        serve(purse)
    assert (booked(purse), unexplained_msat(purse)) == (sold, 0)


def test_a_frozen_wallet_is_paid_but_none_without_members_or_an_open_channel(purse):
    cluster = purse.cluster
    for name in cluster.node_names:
        cluster.answer(name, Freeze(cluster.wallet.wallet_id))
    sell(cluster)
    for name in cluster.node_names[1:]:
        cluster.stop(name)
    cluster.run(ms=20_000)
    assert sign(cluster)[0].code == "channel-members-asleep"
    for name in cluster.node_names[1:]:
        cluster.restart(name)
    cluster.close(force=True)
    cluster.finish()
    assert sign(cluster)[0].code == "channel-refused"


def test_neither_the_node_key_nor_a_removed_client_makes_a_payable_invoice(cluster, monkeypatch):
    [invoice], context = sign(cluster), cluster.hosted().parts.context
    payable, unstored = read_payable(invoice.text, cluster.network), cluster.hosted().money._unstored
    onion = invoice.payment_hash, payable.metadata, payable.secret
    assert unstored.find(*onion)
    with monkeypatch.context() as patch:
        patch.setattr(context, "own_key", OWN_KEYS[OTHER])
        assert unstored.find(*onion) is None
    others = tuple(each for each in context.roster.clients if each.name != "client")
    monkeypatch.setattr(type(context), "roster", replace(context.roster, clients=others))
    assert unstored.find(*onion) is None
