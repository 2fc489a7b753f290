"""Our reader and writer of invoices, against btclib's."""

import random

import pytest
from btclib_wallet.bolt11 import Bolt11Invoice, RouteHintHop
from msgspec.structs import replace
from worlds.graphs import NOW_S, key, node
from worlds.swaps import SHOP, invoice

from lightning.invoices import MAX_HINTS, Hint, InvoiceTerms, read_payable, write_invoice
from taproot.lightning import bolt11
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.spend import Network

HINT = Hint(node("peer"), 2**63 + 5, 1_000, 250, 80)
TERMS = InvoiceTerms(20_000_123, b"h" * 32, b"s" * 32, NOW_S, 600, "té", ((HINT,), (HINT, HINT)))


def signed(fields):
    prefix, words = bolt11.unsigned(Network.REGTEST, 1_000, NOW_S, fields)
    return bolt11.encode(prefix, words, key("shop").sign(bolt11.digest_of(prefix, words)))


@pytest.mark.parametrize("msat", [1, 100, 1_000, 20_000_123, 10**8, 3 * 10**11])
def test_btclib_reads_what_we_write(msat):
    text = write_invoice(key("us"), "signet", replace(TERMS, msat=msat))
    theirs, ours = Bolt11Invoice.from_invoice(text), read_payable(text, "signet")
    assert theirs.to_invoice() == text
    assert (theirs.payee, theirs.amount_msat, theirs.description, theirs.expiry) == (
        node("us"),
        msat,
        "té",
        600,
    )
    assert theirs.route_hints[0] == (RouteHintHop(HINT.source, HINT.scid, 1_000, 250, 80),)
    assert (ours.payee, ours.msat, ours.hints, ours.may_split) == (node("us"), msat, TERMS.hints, True)
    assert (
        (ours.secret, ours.final_delta)
        == (theirs.payment_secret, theirs.min_final_cltv_expiry)
        == (b"s" * 32, 144)
    )


def test_we_read_what_btclib_writes():
    plain = read_payable(invoice(NOW_S), "regtest")
    assert (plain.payee, plain.final_delta, plain.may_split, plain.metadata) == (
        SHOP.public_key.format(),
        18,
        False,
        None,
    )
    assert read_payable(invoice(NOW_S, metadata=b"m", features=1 << 48), "regtest").metadata == b"m"


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (invoice(NOW_S, 0), "invoice-amount"),
        (invoice(NOW_S, network="mainnet"), "invoice-network"),
        (invoice(NOW_S, features=1 << 24), "invoice-form"),
    ],
    ids=["amountless", "mainnet", "blinded"],
)
def test_an_invoice_that_channels_cannot_pay_is_refused(text, code):
    with pytest.raises(NotProven) as caught:
        read_payable(text, "regtest")
    assert caught.value.why.code == code


@pytest.mark.parametrize(
    "change", [{"note": "é" * 320}, {"msat": 0}, {"made_s": 2**35}, {"hints": ((HINT,) * 12,) * 9}]
)
def test_terms_that_do_not_fit_are_not_written(change):
    with pytest.raises(ValueError, match="invoice"):
        write_invoice(key("us"), "regtest", replace(TERMS, **change))


def test_hints_are_bounded_and_one_without_a_key_is_dropped():
    hints = ((replace(HINT, source=bytes(33)),), *[(HINT,)] * MAX_HINTS)
    text = write_invoice(key("us"), "regtest", replace(TERMS, hints=hints))
    assert read_payable(text, "regtest").hints == hints[1:MAX_HINTS]


def by_btclib(text):
    try:
        read = Bolt11Invoice.from_invoice(text)
    except ValueError:
        return None
    return read.payee, read.payment_hash, read.description or "", min(NOW_S + read.expiry, 2**36)


def by_us(text):
    try:
        read = read_invoice(text)
    except NotProven:
        return None
    return read.payee, read.payment_hash, read.words, read.expires_s


def test_we_accept_exactly_the_fields_that_btclib_does():
    rng, hashed, accepted = random.Random(1), bolt11.bytes_words(b"h" * 32), 0
    values = [hashed, hashed[:-1] + "p", "", "q", "qp", "pq", "lu", "sgq", "yqqq", "pqqqqqqqqqqqqqqqqqqqq"]
    values += [bolt11.bytes_words(node(name)) for name in ("shop", "other")]
    extras = [[(letter, value)] for letter in "psdhnxc9mrfv" for value in values]
    for extra in [*extras, *(rng.choice(extras) + rng.choice(extras) for _ in range(60))]:
        usual = [field for field in (("p", hashed), ("s", hashed), ("d", "")) if rng.random() < 0.9]
        text = signed(extra + usual)
        assert by_us(text) == by_btclib(text), extra
        accepted += by_us(text) is not None
    assert 30 < accepted < 170


def test_a_changed_character_is_noticed():
    text = write_invoice(key("us"), "regtest", TERMS)
    assert not any(by_us(text[:at] + "qp"[text[at] == "q"] + text[at + 1 :]) for at in range(0, len(text), 3))


@pytest.mark.parametrize(
    ("bit", "name"),
    [
        (30, "AMP"),
        (24, "blinded"),
        (262, "blinded"),
        (54, "keysend"),
        (148, "trampoline"),
        (100, "feature 100"),
    ],
)
def test_a_required_feature_is_named_and_an_optional_one_ignored(bit, name):
    fields = [(letter, bolt11.bytes_words(bytes(32))) for letter in "psh"]
    with pytest.raises(NotProven, match=f"^the invoice requires .*{name}.*plain invoice"):
        read_payable(signed([*fields, ("9", bolt11.number_words(1 << bit))]), "regtest")
    assert read_payable(signed([*fields, ("9", bolt11.number_words(2 << bit))]), "regtest")
