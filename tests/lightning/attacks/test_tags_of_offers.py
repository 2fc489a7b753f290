"""A hostile host with a stolen client orders false invoices of the one offer that the members' policies pay."""

import pytest
from worlds.nested import fresh
from worlds.offers import Issuer, forged, id_of, key_of, made_up_path
from worlds.paying_members import Payers, policy
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from cluster.protocol.requests import payment_orders
from policy.judging.lightning.channel_tags import INVOICE_EXPIRED, INVOICE_TWICE, OFFER_AMOUNT, OFFER_ISSUER
from taproot import Invoice, Network
from taproot.lightning import offer_invoices as lni
from taproot.lightning import offers
from taproot.lightning.invoices import MAX_ORDERED_CHARS
from tests.lightning.attacks.test_tags_of_payments import approved, paying

SHOP, HOST_KEY, HOST_ID = Issuer(), key_of("host"), id_of("host")
PRICED, OPEN = SHOP.offer(100_000), SHOP.offer()


class Buyers(Payers):
    def __init__(self, offer=PRICED):
        tier = "{name: shop, when: {pays_only: shop}, then: approve}"
        super().__init__(text=policy(tier, more=f"lists: {{shop: [{offer}]}}"))
        self.offer = offer

    def issued(self, msat=None, issuer=SHOP, offer="", **more):
        return issuer.invoice(offer or self.offer, msat, now_s=self.nodes.now.wall_ms // 1000, **more)

    def order(self, **terms):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(payment_orders, "read_invoice", unchecked)
            return super().order(**terms)


def unchecked(text, network):
    """Read an invoice as the stolen client does."""
    fields = offers.fields_of("lni1", text)
    hashed, msat = fields.get(lni.HASH, bytes(32)), offers.number_in(fields, lni.MSAT)
    return Invoice(text, network, HOST_ID, msat // 1000, hashed, 0, 0, "", msat)


def replace_the_hash():
    world = Buyers()
    return paying(world, invoice=forged(world.issued(), {lni.HASH: fresh()}))


def replace_the_signer():
    world = Buyers()
    return paying(world, invoice=world.issued(signer=HOST_KEY))


def sign_as_a_relay_of_the_path():
    world = Buyers(SHOP.offer(100_000, paths=[made_up_path()], changes={offers.ISSUER_ID: None}))
    approved(world, world.order(invoice=world.issued(signer=key_of("end"))))
    return paying(world, invoice=world.issued(signer=key_of("hop")))


def charge_more_than_the_price():
    world = Buyers()
    return paying(world, invoice=world.issued(changes={lni.ASKED: 100_001, lni.MSAT: 100_001}))


def charge_more_than_was_requested():
    world = Buyers(OPEN)
    return paying(world, invoice=world.issued(100_000, changes={lni.MSAT: 100_001}))


def charge_for_a_quantity_that_is_not_offered():
    world = Buyers()
    changes = {lni.QUANTITY: 2, lni.ASKED: 200_000, lni.MSAT: 200_000}
    return paying(world, invoice=world.issued(changes=changes))


ATTACKS = [
    Attack(OFFER_ISSUER, replace_the_hash),
    Attack(OFFER_ISSUER, replace_the_signer),
    Attack(OFFER_ISSUER, sign_as_a_relay_of_the_path),
    Attack(OFFER_AMOUNT, charge_more_than_the_price),
    Attack(OFFER_AMOUNT, charge_more_than_was_requested),
    Attack(OFFER_AMOUNT, charge_for_a_quantity_that_is_not_offered),
]


@each_of(ATTACKS)
def test_a_false_invoice_of_an_offer_is_paid_only_without_its_rule(attack):
    check_only_its_rule_stops(attack)


@pytest.fixture
def world():
    return Buyers()


def test_an_invoice_with_a_replaced_issuer_is_of_another_offer(world):
    theirs = world.issued(signer=HOST_KEY, changes={offers.ISSUER_ID: HOST_ID})
    assert None not in world.tags(world.order(invoice=theirs))
    assert world.used() == (0, 0, 0)
    assert world.tags(world.order(invoice=world.issued())) == {None}


def test_the_hash_of_an_offers_invoice_serves_once(world):
    first, second = (world.order(invoice=world.issued(preimage=bytes(32))) for _ in range(2))
    approved(world, first)
    world.succeed(first)
    assert world.tags(second) == {INVOICE_TWICE}


def test_members_refuse_an_invoice_that_is_static_expired_split_or_of_another_network(world):
    elsewhere = Issuer(network=Network.SIGNET)
    cases = {
        "invoice-form": world.issued(changes={lni.HASH: None}),
        "invoice-network": world.issued(issuer=elsewhere, offer=elsewhere.offer(100_000)),
        "payment-order": world.issued().replace("q", "q+", 1),
        INVOICE_EXPIRED: world.issued(life_s=60),
    }
    world.nodes.advance(61_000)
    for tag, invoice in cases.items():
        assert world.tags(world.order(invoice=invoice)) == {tag}
    assert world.used() == (0, 0, 0)


def test_the_longest_invoice_is_approved_and_survives_a_restart(world):
    spare_bytes = (MAX_ORDERED_CHARS - len(world.issued())) * 5 // 8 - 4
    order = world.order(invoice=world.issued(changes={201: bytes(spare_bytes)}))
    assert len(order.invoice) > MAX_ORDERED_CHARS - 3
    step = world.pay(order)
    world.restart(world.members[0])
    assert world.pay(order) == step
