"""Offers in lists, tiers and deny rules, and what the owner's tools say of them."""

import pytest
from msgspec import to_builtins
from msgspec.structs import replace
from worlds.offers import Issuer, blinded_invoice
from worlds.paying_members import policy

from assent._client.values import intended_payment
from assent._device.policies.allow_payee import parse_payee
from assent.cli.commands import run
from cluster.admin.app_views import channel_payment_of
from cluster.errors import ClusterError
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.payee_files import parse_payees
from cluster.protocol.inputs.proposed_payees import check_address
from policy.comparing.diff import Direction, compare
from policy.explaining.verdict import explain
from policy.judging.judge import judge
from policy.profile.spend_words import describe
from policy.trying.golden import facts_of, run_cases
from taproot import Network, payee_text, read_payee
from taproot.invoices import read_invoice
from taproot.spend import ChannelPayment, spend_of_payment

SHOP = Issuer()
OFFER = SHOP.offer(words="coffee " * 80)
PAYEE = read_payee(OFFER, Network.REGTEST)
ID, SIGNER = payee_text(PAYEE, Network.REGTEST), f"node:{SHOP.node_id.hex()}"
CASE = f"tests: [{{name: it, pay: {{{ID}: 100sat}}, by_channel: true, expect: approve}}]"


def tier(to, then="approve", key="pays_only", name="first"):
    return f"{{name: {name}, when: {{{key}: [{to}]}}, then: {then}}}".replace("[anyone]", "anyone")


APPROVE, ASK = tier("anyone", name="rest"), tier("anyone", "ask", name="rest")


def profile(*tiers, more=""):
    return profile_of_text(policy(", ".join(tiers), more=more), "test")


def judged(*tiers, more=""):
    rules = profile(*tiers, more=f"{more}\n{CASE}")
    facts = facts_of(rules, rules.tests[0])
    payment = facts.spend.channel_payment
    invoice = replace(payment.invoice, payee=SHOP.node_id)
    return judge(rules, replace(facts, spend=spend_of_payment(replace(payment, invoice=invoice))))


@pytest.mark.parametrize("key", ["pays_only", "pays_any"])
def test_a_node_approves_no_offer_but_its_stricter_rules_match_the_signer(key):
    for to in (OFFER, ID, "invoices", f"{SIGNER}, {ID}"):
        assert judged(tier(to, key=key), ASK).outcome.name == "APPROVE"
    for to in (SIGNER, SHOP.offer(words="cake")):
        assert judged(tier(to, key=key), ASK).outcome.name == "ASK"
    for then, outcome in (
        ("ask", "ASK"),
        ("refuse", "REFUSE"),
        ("{wait: {delay: 1h}}", "WAIT"),
        ("grant", "REFUSE"),
    ):
        assert judged(tier(SIGNER, then, key), APPROVE).outcome.name == outcome
    assert judged(tier(SIGNER, "freeze", key), APPROVE).freezes
    assert judged(tier(SIGNER, "approve, notify: true", key), APPROVE).notices
    assert judged(tier("anyone", f"approve, unless: {{{key}: [{SIGNER}]}}"), ASK).outcome.name == "ASK"
    assert not judged(tier(ID, name="shop"), tier(SIGNER, "freeze", key)).freezes


@pytest.mark.parametrize(
    ("rule", "is_denied"),
    [
        (f"when: {{pays_any: [{SIGNER}]}}", True),
        (f"when: {{pays_any: [{ID}]}}", True),
        ("when: {pays_any: invoices}", True),
        (f"when: {{pays_any: anyone}}, unless: {{pays_only: [{SIGNER}]}}", True),
        (f"when: {{pays_any: anyone}}, unless: {{pays_only: [{ID}]}}", False),
        (f"when: {{pays_any: [node:{Issuer('other').node_id.hex()}]}}", False),
    ],
)
def test_a_deny_rule_matches_the_offer_and_its_signer(rule, is_denied):
    assert ("policy-deny" in judged(APPROVE, more=f"deny: [{{name: bad, {rule}}}]").codes) == is_denied


def test_a_comparison_knows_that_a_node_may_sign_an_offer():
    strict, shop = tier(SIGNER, "refuse"), tier(ID, name="shop")
    assert compare(profile(strict, shop), profile(shop, strict)).direction not in (
        Direction.SAME,
        Direction.TIGHTER,
    )
    assert compare(profile(tier(SIGNER)), profile(tier(ID))).direction not in (
        Direction.SAME,
        Direction.TIGHTER,
    )
    assert compare(profile(tier("invoices")), profile(tier(ID))).direction is Direction.TIGHTER
    assert profile(tier(OFFER)).digest == profile(tier(ID)).digest


@pytest.mark.parametrize("typed", [OFFER, OFFER.upper(), ID], ids=["lower", "upper", "id"])
def test_files_proposals_and_intents_store_the_id(typed):
    for content in (typed, f"name,address\nshop,{typed}", f"shop,{typed}"):
        assert parse_payees(content.encode(), "list", Network.REGTEST) == {PAYEE}
    payee = parse_payee(typed, "regtest", "", "")
    assert payee.text == payee.address == ID
    check_address(payee.address, Network.REGTEST)
    assert intended_payment(typed, "5sat", "regtest") == (PAYEE, 5)


@pytest.mark.parametrize("address", ["shop@example.com", "lnurl1dp68gurn8ghj7"])
def test_a_policy_cannot_name_a_lightning_address(address):
    for read in (
        lambda: profile(tier(address)),
        lambda: parse_payees(address.encode(), "list", Network.REGTEST),
        lambda: parse_payee(address, "regtest", "", ""),
    ):
        with pytest.raises((ClusterError, ValueError), match="ask the payee for an offer"):
            read()


def test_a_case_counts_fees_against_an_offers_grant():
    terms = (
        "pay: {shop: 40sat}, by_channel: true, grants: [{to: shop, up_to: 100sat, payments: 9}], "
        "spent: [{ago: 1h, amount: 50sat, fee: 5sat, to: shop, by_channel: true, grant: 1}]"
    )
    cases = f"{{name: a, {terms}, fee: 5sat, expect: approve}}, {{name: b, {terms}, fee: 6sat, expect: ask}}"
    rules = profile(APPROVE, more=f"lists: {{shop: [{ID}]}}\ntests: [{cases}]")
    assert [result.passes for result in run_cases(rules)] == [True, True]
    facts = facts_of(rules, rules.tests[1])
    lines = explain(judge(rules, facts), rules, facts)
    assert "up to 6sat for routing, but only 45sat is left" in lines[1]


def test_an_approval_tells_what_is_proven_from_what_is_claimed():
    of_offer, blinded = (
        spend_of_payment(ChannelPayment(read_invoice(text), 5_000, 1, 1))
        for text in (SHOP.invoice(SHOP.offer(changes={18: "Acme\x1b[2J"}), 1_000), blinded_invoice(1_000))
    )
    lines, data = describe(of_offer), to_builtins(channel_payment_of(of_offer))
    assert lines[0].endswith(f"offer:{data['offer_id']}") and all(map(str.isprintable, lines))
    assert data["signer"] == SHOP.node_id.hex() and data["signer"] in lines[2]
    assert ["unverified" in line for line in lines if "Acme" in line] == [True]
    assert "names nobody" in describe(blinded)[2] and "offer_id" not in to_builtins(
        channel_payment_of(blinded)
    )


def test_explain_and_who_can_say_what_an_offer_proves(tmp_path, capsys):
    files = [tmp_path / f"{name}.yaml" for name in "abc"]
    for file in files:
        file.write_text(policy(f"{tier('shop')}, {ASK}", more=f"lists: {{shop: [{OFFER}, {SIGNER}]}}"))
    for words, shown in (
        (["explain", str(files[0])], "1 Lightning node and 1 offer"),
        (["who-can", *map(str, files), "--threshold", "2", "--roles", "a,b,c"], "Pay offers in shop"),
    ):
        assert run(["policy", *words]) == 0
        out = " ".join(capsys.readouterr().out.split())
        assert shown in out and "only claims" in out
