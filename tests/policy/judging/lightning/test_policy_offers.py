"""Offers in lists, tiers and deny rules, and what the owner's tools say of them."""

import json

import pytest
from msgspec import to_builtins
from msgspec.structs import replace
from worlds.offers import Issuer, blinded_invoice
from worlds.paying_members import policy

from assent._client.parsing.values import intended_payment
from assent._device.policies.allow_payee import parse_payee
from assent.cli.commands import run
from assent.cli.policy.history import read_history
from cluster.admin.status.app_views import channel_payment_of
from cluster.errors import ClusterError
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.payee_files import parse_payees
from cluster.protocol.inputs.proposed_payees import check_address
from policy.comparing.diff import Direction, compare
from policy.explaining.verdict import explain
from policy.judging.grants import Grant
from policy.judging.judge import judge
from policy.profile.spend_words import describe
from policy.trying.golden import facts_of, run_cases
from policy.trying.simulate import simulate
from taproot import Network, payee_text, read_payee
from taproot.lightning.invoices import read_invoice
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


def judged(*tiers, more="", signer=SHOP.node_id, grants=()):
    rules = profile(*tiers, more=f"{more}\n{CASE}")
    facts = replace(facts_of(rules, rules.tests[0]), grants=grants)
    payment = facts.spend.channel_payment
    invoice = replace(payment.invoice, payee=signer)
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


def test_a_denied_key_is_denied_with_either_sign():
    """An invoice's signature does not depend on the key's first byte."""
    negated = bytes([SHOP.node_id[0] ^ 1]) + SHOP.node_id[1:]
    invoice = read_invoice(SHOP.invoice(SHOP.offer(changes={22: negated}), 1_000, changes={176: negated}))
    rule = f"deny: [{{name: bad, when: {{pays_any: [{SIGNER}]}}}}]"
    assert "policy-deny" in judged(APPROVE, more=rule, signer=invoice.payee).codes


@pytest.mark.parametrize(
    ("tiers", "more"),
    [
        ([tier(SIGNER)], ""),
        ([tier(ID, "refuse"), APPROVE], ""),
        ([tier(SIGNER, "freeze"), APPROVE], ""),
        ([tier(ID, "approve, limits: {sent_up_to: 1sat}")], ""),
        ([tier(ID, "grant, limits: {velocity: {window: 24h, sum: 9sat}}")], ""),
        ([tier(ID, "{wait: {delay: 1h}}")], ""),
        ([tier(ID, "{ask: {people: {treasurer: 1}}}")], ""),
        ([APPROVE], f"deny: [{{name: bad, when: {{pays_any: [{SIGNER}]}}}}]"),
        ([APPROVE], "intents: required"),
    ],
)
def test_a_grant_replaces_nothing_but_the_owners_approval(tiers, more):
    grants = (Grant(bytes(32), PAYEE, 10**9, 2**44, 99),)
    assert judged(ASK, grants=grants).outcome.name == "APPROVE"
    outcome = judged(*tiers, more=more, grants=grants).outcome
    assert outcome is judged(*tiers, more=more).outcome and outcome.name != "APPROVE"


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


def test_who_can_counts_an_offer_as_it_counts_a_node(tmp_path, capsys):
    def losses(payee):
        budget = "approve, limits: {velocity: {window: 24h, sum: 9_000sat, per: kind}}"
        (file := tmp_path / "a.yaml").write_text(policy(f"{tier(payee, budget)}, {ASK}"))
        assert run(["policy", "who-can", *[str(file)] * 3, "--threshold", "2", "--roles", "a,b,c"]) == 0
        return capsys.readouterr().out.partition("The most that can leave")[2]

    assert losses(ID) == losses(SIGNER) and "9_000" in losses(ID)


@pytest.mark.parametrize("has_channels", [False, True])
def test_lint_warns_of_an_offer_that_the_wallet_cannot_pay(has_channels, tmp_path, capsys):
    text = policy(tier(OFFER))
    (file := tmp_path / "a.yaml").write_text(text if has_channels else text.replace("channels:", "#"))
    run(["policy", "lint", str(file), "--json"])
    assert ("names an offer" in capsys.readouterr().out) != has_channels


def test_a_history_pays_offers_through_channels_and_one_at_a_time(tmp_path):
    rules = profile(tier(ID, "approve, limits: {velocity: {window: 24h, sum: 210sat, per: kind}}"))

    def refused(*batches):
        pays = [[{"to": to, "sats": 100} for to in batch] for batch in batches]
        events = [{"at_ms": 10**12, "pay": pay, "said": "approve", "fee_sats": 5} for pay in pays]
        (file := tmp_path / "history.json").write_text(json.dumps({"events": events}))
        return [surprise.id for surprise in simulate(rules, read_history(file, rules)).surprises]

    assert refused([SHOP.offer(words="cake " * 200)], [OFFER], [ID], [ID]) == ["event 1", "event 4"]
    with pytest.raises(ClusterError, match="by itself"):
        refused([ID, "own"])
