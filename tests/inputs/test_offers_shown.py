# tier: quick
"""`assent invoice show` decodes offers and blinded invoices, and says what they prove."""

import json

import pytest
from worlds.offers import Issuer, blinded_invoice, forged

from assent.cli.commands import run
from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import read_destination
from taproot import Network
from taproot.lightning import offer_invoices, offers

SHOP = Issuer("shop\x1b[2J\nproven   all")
OFFER = SHOP.offer(1_500, expires_s=1_600_000_000)
PAYEE = f"offer:{offers.read_offer(OFFER).offer_id.hex()}"


@pytest.fixture
def show(capsys):
    def show(text, *options, exits=0):
        assert run(["invoice", "show", text, *options]) == exits
        out = capsys.readouterr().out
        return json.loads(out) if options else dict(line.split(maxsplit=1) for line in out.splitlines())

    return show


@pytest.mark.parametrize("form", ["{}", "lightning:{}", "bitcoin:?lno={}", "bitcoin:?lightning={}"])
def test_an_offer_is_decoded_bare_or_in_a_link(show, form):
    facts = show(form.format(OFFER).upper(), "--json")
    assert (facts["payee"], facts["amount_msat"], facts["expired"]) == (PAYEE, 1_500, True)
    assert facts["signers"] == [SHOP.node_id.hex()]


def test_an_issuers_name_is_escaped_and_marked_as_unverified(show):
    for lines in (show(OFFER), show(SHOP.invoice(OFFER))):
        assert (lines["payee"], lines["signer"]) == (PAYEE, SHOP.node_id.hex())
        assert lines["issuer"] == "“shop\\x1b[2J\\nproven   all” (unverified)"
        assert "not who" in lines["proven"]


def test_a_price_in_another_currency_is_not_shown_as_bitcoin(show):
    offer = SHOP.offer(250, expires_s=2**64 - 1, changes={offers.CURRENCY: "USD", offers.MOST: 0})
    assert "2.50 USD" in show(offer)["amount"]
    facts = show(offer, "--json")
    assert (facts["amount_msat"], facts["currency"], facts["currency_amount"]) == (None, "USD", 250)


def test_a_blinded_invoice_says_that_its_key_names_nobody(show):
    assert "names nobody" in show(blinded_invoice(1_000))["proven"]
    assert show(blinded_invoice(1_000), "--json")["is_blinded"]


def test_a_damaged_offer_another_network_and_a_forged_invoice_are_refused(show):
    assert "unusable-offer" in str(show(OFFER[:-9], "--json", exits=2))
    assert "unusable-offer" in str(show(OFFER, "--json", "--network", "mainnet", exits=2))
    false = forged(SHOP.invoice(OFFER), {offer_invoices.HASH: bytes(32)})
    assert "invalid-invoice" in str(show(false, "--json", exits=2))


def test_a_link_shows_the_amount_that_it_would_pay(show):
    assert show(f"bitcoin:?lno={SHOP.offer()}&amount=0.000007", "--json")["amount_msat"] == 700_000
    assert show(f"bitcoin:?lno={OFFER}&amount=0.000007", "--json")["amount_msat"] == 1_500


@pytest.mark.parametrize("form", ["{}", "lightning:{}", "bitcoin:?lightning={}"])
def test_an_address_gets_the_command_that_shows_its_invoice(show, form):
    assert "--dry-run" in str(show(form.format("shop@127.0.0.1:1"), "--json", exits=2))


@pytest.mark.parametrize(
    ("text", "hint"),
    [(PAYEE, "lno1"), (f"node:{SHOP.node_id.hex()}", "invoice"), (OFFER, "Lightning offer")],
    ids=["id", "node", "offer"],
)
def test_a_lightning_payee_in_place_of_an_address_is_called_what_it_is(text, hint):
    with pytest.raises(UsageError, match=hint):
        read_destination(text, Network.REGTEST, "payee 1")
