# tier: all
"""Whoever can pay a stored invoice can pay an unstored one, also without sending its metadata."""

import pytest
from worlds.channel_members import HOST
from worlds.mainnet_channels import MainnetCluster
from worlds.unstored import FAILED, MSAT, pay, sign

from cluster.features.channels.host.held_metadata import PAGE_BYTES, HeldMetadata
from cluster.features.channels.protocol.unstored import LIFE_S
from lightning.invoices import read_payable
from lightning.preimages import hash_of
from taproot.lightning import bolt11
from taproot.lightning.invoices import first_field, read_fields
from taproot.spend import Network

REQUIRED, OPTIONAL = 48, 49


@pytest.fixture(scope="module")
def cluster():
    return MainnetCluster().cap().linked().accept()


def bits(cluster, text):
    features = bolt11.number_of(first_field(read_fields(text, Network(cluster.network))[1], "9"))
    return {bit for bit in range(features.bit_length()) if features >> bit & 1}


def is_paid_bare(cluster, invoice, *parts_msat, **changes):
    result = pay(cluster, invoice, *parts_msat, metadata=b"", **changes)
    return result != FAILED and hash_of(result) == invoice.payment_hash


def test_it_requires_no_more_than_a_stored_invoice_and_is_paid_once(cluster):
    [invoice], stored = sign(cluster), cluster.invoice(MSAT)
    assert bits(cluster, invoice.text) == bits(cluster, stored.invoice) | {OPTIONAL}
    assert is_paid_bare(cluster, invoice)
    receipt = cluster.hosted().money.invoices.find(invoice.payment_hash)
    assert receipt.metadata == read_payable(invoice.text, cluster.network).metadata
    assert pay(cluster, invoice) == FAILED and not is_paid_bare(cluster, invoice)


def test_parts_count_together_with_or_without_metadata(cluster):
    bare, mixed = sign(cluster, 2)
    assert is_paid_bare(cluster, bare, MSAT - 9_000, 9_000)
    peer, expiry = cluster.peer, cluster.blocks.tip + 147
    [first] = peer.pay(mixed.text, expiry, MSAT - 9_000, metadata=b"", sign=False)
    assert hash_of(pay(cluster, mixed, 9_000)) == hash_of(peer.results[first]) == mixed.payment_hash


def test_the_whole_mac_and_the_amount_are_still_checked(cluster):
    invoice, other = sign(cluster, 2)
    own, others = (read_payable(each.text, cluster.network).secret for each in (invoice, other))
    for secret in (others, own[:-1] + bytes([own[-1] ^ 1])):
        assert not is_paid_bare(cluster, invoice, secret=secret)
    assert not is_paid_bare(cluster, invoice, MSAT - 1, total_msat=MSAT - 1)
    assert is_paid_bare(cluster, invoice)


def test_a_flood_voids_no_invoice_and_later_ones_require_metadata_until_it_expires(cluster, monkeypatch):
    monkeypatch.setattr(cluster.hosted().parts.context, "held_metadata", HeldMetadata(PAGE_BYTES))
    with monkeypatch.context() as patch:
        patch.setattr(type(cluster), "now_s", cluster.now_s - LIFE_S + 60)
        first, second = sign(cluster, 2)
        *_, late = [invoice for _ in range(3) for invoice in sign(cluster, 128)]
    assert REQUIRED in bits(cluster, late.text) and OPTIONAL not in bits(cluster, late.text)
    assert not is_paid_bare(cluster, late) and hash_of(pay(cluster, late)) == late.payment_hash
    assert is_paid_bare(cluster, first)
    cluster.run(ms=61_000)
    assert not is_paid_bare(cluster, second)
    assert is_paid_bare(cluster, *sign(cluster))


def test_an_invoice_with_a_distant_expiry_takes_no_memory(cluster, monkeypatch):
    monkeypatch.setattr(type(cluster), "now_s", cluster.now_s + 2 * LIFE_S)
    assert REQUIRED in bits(cluster, sign(cluster)[0].text)


def test_a_restart_fails_only_payers_without_metadata(cluster):
    [invoice] = sign(cluster)
    cluster.restart(HOST)
    cluster.wait(lambda: cluster.hosted().parts.log.is_working)
    cluster.connect()
    cluster.wait(lambda: cluster.status().receivable.most_msat)
    assert is_paid_bare(cluster, *sign(cluster))
    assert not is_paid_bare(cluster, invoice)
    assert hash_of(pay(cluster, invoice)) == invoice.payment_hash
