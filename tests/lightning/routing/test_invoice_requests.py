"""Requests for an offer's invoice, the checks of a reply, and the paths that a payer reads from an invoice."""

import json
from pathlib import Path

import msgspec
import pytest
from worlds.offers import (
    Issuer,
    blinded_field,
    blinded_invoice,
    forged,
    id_of,
    invoice_error,
    key_of,
    made_up_path,
    pay_path,
    terms_of,
)

from cluster.features.channels.host.paying.payer import MAX_REQUEST_BYTES
from cluster.features.channels.protocol.clients.payments import MAX_SCREENED, AskNeeds, AskQuote
from cluster.protocol.messages.kinds import KINDS, Kind
from curve import schnorr_verify
from lightning.invoice_requests import error_text, offer_asked, read_reply, write_request
from lightning.invoices import MAX_HINTS, read_payable
from lightning.wire.features import chain_hash
from taproot import Network, PublicWallet, Swap, node_of, offer_of
from taproot.lightning import offer_invoices as lni
from taproot.lightning import offers
from taproot.lightning.bolt11 import bytes_of
from taproot.lightning.invoices import MAX_ORDERED_CHARS, NotProven, payee_text, read_invoice, read_payee
from taproot.lightning.offers import read_offer
from taproot.lightning.swaps import lockup_of
from taproot.lightning.tlv import Reader

SHOP, REGTEST = Issuer(), Network.REGTEST
OFFER = SHOP.offer(1_500)


def code_of(call, *values, **named):
    with pytest.raises(NotProven) as caught:
        call(*values, **named)
    assert str(caught.value).isprintable()
    return caught.value.why.code


def fields_in(message):
    return dict(Reader(message).records())


@pytest.mark.parametrize("network", Network)
def test_a_signed_request_gets_an_invoice_whose_payee_is_the_offer(network):
    shop = Issuer(network=network)
    offer = shop.offer(1_500, changes={33: "odd", 10**9 + 1: "experimental"})
    asked = fields_in(request := shop.request(offer))
    assert schnorr_verify(
        asked[lni.PAYER_ID][1:], lni.digest_of("invoice_request", asked), asked[lni.SIGNATURE]
    )
    assert asked.get(lni.CHAIN) == (None if network is Network.MAINNET else chain_hash(network.value))
    assert offer_asked(request).text == offer
    invoice = read_reply(request, shop.answer(request, now_s=100))
    assert (invoice.network, invoice.amount_msat, invoice.amount_sats) == (network, 1_500, 2)
    assert (invoice.payee, invoice.expires_s, invoice.words, invoice.issuer) == (
        shop.node_id,
        7_300,
        "coffee",
        "shop",
    )
    payee = read_payee(offer, network)
    assert invoice.policy_payee == payee == read_payee(invoice.payee_name, network)
    assert (payee_text(payee, network), offer_of(payee), node_of(payee)) == (
        invoice.payee_name,
        invoice.offer_id,
        b"",
    )
    for other in set(Network) - {network}:
        assert (
            code_of(read_payee, offer, other)
            == code_of(Issuer(network=other).request, offer)
            == "offer-network"
        )
        assert code_of(read_invoice, invoice.text, other) == "invoice-network"


@pytest.mark.parametrize(
    "text",
    ["offer:", "offer:" + "a" * 66, "offer:" + "a" * 64 + "\n", OFFER[:-9], SHOP.offer(words="x" * 4_500)],
    ids=len,
)
def test_a_malformed_offer_is_no_payee(text):
    with pytest.raises(ValueError, match="offer"):
        read_payee(text, REGTEST)


def test_two_requests_share_neither_nonce_nor_key():
    first, second = (fields_in(SHOP.request(OFFER)) for _ in range(2))
    assert {kind for kind in first if first[kind] != second[kind]} == {lni.NONCE, lni.PAYER_ID, lni.SIGNATURE}


@pytest.mark.parametrize(
    ("changes", "msat", "expected"),
    [
        ({}, 1_500, 1_500),
        ({}, 1_501, "offer-amount"),
        ({}, 0, "offer-amount"),
        ({offers.MOST: 3}, None, 1_500),
        ({offers.MOST: 0}, None, 1_500),
        ({offers.PRICE: None}, 2**63, "offer-amount"),
        ({offers.PRICE: None}, None, "offer-amount"),
        ({offers.PRICE: None}, 0, "offer-amount"),
        ({offers.PRICE: None}, 7, 7),
        ({offers.CURRENCY: "USD"}, None, "offer-amount"),
        ({offers.CURRENCY: "USD"}, 7, 7),
    ],
)
def test_a_request_always_has_an_amount_that_the_offer_allows(changes, msat, expected):
    offer = SHOP.offer(1_500, changes=changes)
    if isinstance(expected, str):
        assert code_of(SHOP.request, offer, msat) == expected
    else:
        assert read_invoice(SHOP.invoice(offer, msat)).amount_msat == expected
        assert fields_in(SHOP.request(offer, msat)).get(lni.QUANTITY) == (
            b"\1" if offers.MOST in changes else None
        )


def test_an_expired_offer_gets_no_request():
    offer = read_offer(SHOP.offer(1, expires_s=100))
    assert write_request(offer, REGTEST, None, 100, bytes(32))
    assert code_of(write_request, offer, REGTEST, None, 101, bytes(32)) == "offer-expired"


def test_the_invoice_of_the_hosts_own_purchase_is_refused():
    ours, theirs = SHOP.request(OFFER), SHOP.request(OFFER)
    assert read_reply(theirs, reply := SHOP.answer(theirs))
    assert code_of(read_reply, ours, reply) == "offer-reply"


REPLIES = {
    "offer-reply": [
        {lni.NONCE: "other"}, {lni.PAYER_ID: id_of("host")}, {89: "a note"}, {lni.QUANTITY: 1}, {159: ""},
        {2 * 10**9 + 1: ""}, {offers.WORDS: "tea"}, {offers.PRICE: 9, lni.ASKED: 9, lni.MSAT: 9},
    ],
    "offer-amount": [{lni.MSAT: 1_499}, {lni.ASKED: None}, {lni.QUANTITY: 0}],
    "offer-issuer": [{lni.SIGNER: id_of("host")}, {lni.SIGNER: "short"}, {offers.ISSUER_ID: id_of("host")}],
    "invoice-network": [{lni.CHAIN: None}, {lni.CHAIN: bytes(32)}],
    "invoice-form": [
        *({kind: None} for kind in (lni.HASH, lni.MSAT, lni.MADE, lni.SIGNER, lni.PAY_PATHS, offers.ISSUER_ID)),
        *({kind: ""} for kind in (24, 92, 178, 241, 999, 1_002, 3 * 10**9, lni.MSAT, lni.PAY_TERMS)),
        *({kind: 1 << 20} for kind in (offers.FEATURES, lni.PAYER_FEATURES, lni.PAY_FEATURES)),
        {lni.HASH: bytes(31)}, {lni.MSAT: b"\0\5\xdc"}, {lni.MSAT: 2**63}, {lni.MADE: 2**63}, {201: bytes(10_000)},
        {lni.PAY_PATHS: 2 * made_up_path().to_bytes()}, {lni.PAY_PATHS: made_up_path(bytes(33)).to_bytes()},
        {lni.PAY_TERMS: 2 * terms_of(pay_path())}, {lni.PAY_TERMS: terms_of(pay_path(), b"\1")},
    ],
}  # fmt: skip


@pytest.mark.parametrize(("code", "changes"), [(code, it) for code, cases in REPLIES.items() for it in cases])
def test_a_wrong_reply_is_refused_although_the_issuer_signed_it(code, changes):
    request = SHOP.request(OFFER)
    assert code_of(read_reply, request, SHOP.answer(request, changes=changes)) == code


def test_unknown_odd_fields_are_ignored_but_signed():
    invoice = SHOP.invoice(OFFER, changes={201: "a", 3 * 10**9 + 1: "b", lni.PAY_FEATURES: 1 << 21})
    assert not read_payable(invoice, "regtest").may_split
    assert code_of(read_invoice, forged(invoice, {3 * 10**9 + 1: "c"})) == "offer-issuer"


def test_the_end_of_a_path_signs_only_for_an_offer_without_a_key():
    offer = SHOP.offer(1, paths=[made_up_path()])
    assert code_of(read_invoice, SHOP.invoice(offer, signer=key_of("end"))) == "offer-issuer"


def test_a_payer_gets_the_first_paths_that_require_no_feature():
    paths = [pay_path(made_up_path(first=b"\1" + bytes(8)), base_msat=fee, ppm=2) for fee in range(25)]
    terms = terms_of(paths[0], b"\1") + b"".join(terms_of(path, b"\2") for path in paths[1:])
    payable = read_payable(SHOP.invoice(OFFER, paths=paths, changes={lni.PAY_TERMS: terms}), "regtest")
    assert (payable.paths, payable.may_split) == (tuple(paths[1 : MAX_HINTS + 1]), True)


def test_a_blinded_invoice_of_bolt_11_has_paths_and_no_offer():
    payable = read_payable(
        blinded_invoice(9, paths=[pay_path(ppm=5)], more=[blinded_field(pay_path(), b"\1")]), "regtest"
    )
    (path,) = payable.paths
    assert (path.ppm, path.path.first, path.path.hops[1:]) == (5, id_of("first"), made_up_path().hops[1:])
    assert (payable.invoice.is_blinded, payable.invoice.offer_id, payable.may_split) == (True, b"", True)


@pytest.mark.parametrize(
    "field", [("s", "q" * 52), ("r", ""), ("5", ""), ("5", blinded_field(pay_path())[1] + "q" * 8)]
)
def test_a_blinded_invoice_with_a_secret_hints_or_a_broken_path_is_refused(field):
    assert code_of(read_payable, blinded_invoice(9, more=[field]), "regtest") == "invoice-form"


def test_invoices_that_ldk_and_lnd_wrote_are_payable():
    real = json.loads(Path(__file__).with_name("real_invoices.json").read_text())
    for case in real["ldk"]:
        invoice = read_reply(bytes.fromhex(case["request"]), bytes_of(case["invoice"][4:]))
        assert (invoice.text, invoice.policy_payee) == (case["invoice"], read_payee(case["offer"], REGTEST))
    assert all(read_payable(text, "regtest").paths for text in real["lnd"])


def test_no_swap_takes_an_invoice_with_blinded_paths():
    wallet = PublicWallet.of_key(REGTEST, id_of("wallet"), bytes(32))
    for text in (SHOP.invoice(OFFER), blinded_invoice(9)):
        assert (
            code_of(lockup_of, Swap(read_invoice(text), id_of("provider"), 0, 500), wallet) == "invoice-form"
        )


def test_a_payees_texts_are_cut_short():
    assert error_text(invoice_error("sold\nout\x1b" + "!" * 500)) == "sold out " + "!" * 191
    assert error_text(b"\5\7") == error_text(b"") == "no reason given"
    invoice = read_invoice(SHOP.invoice(SHOP.offer(1, "x" * 2_000, changes={offers.ISSUER: "y" * 2_000})))
    assert (invoice.words, invoice.issuer) == ("x" * 639, "y" * 639)


def test_the_longest_invoices_fit_the_messages_to_the_host():
    asks = AskNeeds((AskQuote("q" * MAX_ORDERED_CHARS, 2**40),) * MAX_SCREENED)
    assert msgspec.msgpack.decode(packed := msgspec.msgpack.encode(asks), type=AskNeeds) == asks
    assert len(packed) + 4_096 < KINDS[Kind.CHANNEL_PAYMENTS].cap
    assert 2 * MAX_ORDERED_CHARS < MAX_REQUEST_BYTES
