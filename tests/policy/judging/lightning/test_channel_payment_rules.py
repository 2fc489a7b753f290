"""How profiles judge a payment through channels, and how the tools around them count it."""

import random
import re

import pytest
from profiles.shipped import texts
from worlds.paying_members import PAYEE, policy

from cluster.io.settings.files import profile_of_texts
from policy.budget.bookings import WALLET, Scope
from policy.budget.tally import MINUTE_MS, Paid, Tally, rolled_up
from policy.explaining.advice import advice
from policy.exposure.survey import survey
from policy.trying.golden import run_cases
from policy.trying.simulate import event_of, simulate
from policy.verdict import Outcome

NODE = f"node:{PAYEE[1:].hex()}"
COIN = f"{'11' * 32}:0"


def result(when="pays_only: anyone", case="", more="", velocity="unlimited", edit=("", "")):
    test = f'tests: [{{name: a, pay: {{"{NODE}": 100sat}}, by_channel: true, expect: approve{case}}}]'
    text = policy(f"{{name: a, when: {{{when}}}, then: approve}}", velocity, f"{more}\n{test}")
    profile = profile_of_texts(text.replace(*edit), "")
    return profile, run_cases(profile)[0]


def codes(**how):
    _, judged = result(**how)
    return () if judged.outcome is Outcome.APPROVE else judged.codes


@pytest.mark.parametrize(
    "how",
    [
        {"when": "pays_only: invoices"},
        {"when": f'pays_only: "{NODE}"'},
        {"when": "fee_rate_up_to: 1sat/vB, inputs_up_to: 1", "case": ", fee: 13sat"},
        {"more": "deny: [{name: d, when: {fee_rate_above: 1sat/vB}}]", "case": ", fee: 13sat"},
        {"edit": ("max_share: unlimited", "max_share: unlimited, min: 500sat, min_rate: 5sat/vB")},
        {"more": "intents: required", "case": ", intent: {device: client}"},
        {"velocity": "[{window: 24h, sum: 100sat, per: kind}]", "case": ", spent: [{ago: 1h, amount: 1btc}]"},
    ],
)
def test_rules_about_transactions_do_not_refuse_a_payment(how):
    assert codes(**how) == ()


SPENT = ", spent: [{ago: 1h, amount: 1sat, by_channel: true}]"


@pytest.mark.parametrize(
    ("how", "tag"),
    [
        ({"when": f'coins_only: "{COIN}"'}, "policy-coins"),
        ({"when": "by_channel: false"}, "policy-by-channel"),
        ({"more": "deny: [{name: d, when: {pays_any: invoices}}]"}, "policy-deny"),
        ({"more": "receive_only: true"}, "policy-receive-only"),
        ({"more": "intents: required"}, "policy-intent"),
        (
            {"more": "intents: required", "case": ", intent: {device: client, spent: true}"},
            "policy-intent-spent",
        ),
        ({"edit": ("channels:", "# channels:")}, "policy-channel"),
        ({"case": ", fee: 14sat"}, "policy-payment-fee"),
        ({"case": ", swap: {timeout: 15d}"}, "policy-payment-expiry"),
        ({"case": ", swap: {expired: true}"}, "policy-invoice-expired"),
        ({"case": ", in_doubt: true"}, "policy-invoice-expired"),
        ({"case": ", swap: {twice: true}"}, "policy-invoice-twice"),
        ({"velocity": "[{window: 24h, sum: 200sat}]", "case": SPENT}, "policy-velocity-sum"),
        ({"velocity": "[{window: 24h, sum: 100sat, per: kind}]", "case": SPENT}, "policy-velocity-sum"),
        ({"velocity": "[{window: 24h, recipients: 2}]", "case": SPENT}, "policy-velocity-recipients"),
        (
            {"velocity": "unlimited\n  pace: {min_blocks: 6}", "case": f"{SPENT}, chain: {{}}"},
            "policy-blocks-between",
        ),
    ],
)
def test_a_payment_is_refused_with_the_tag_of_its_rule_and_with_advice(how, tag):
    profile, judged = result(**how)
    assert (judged.outcome, judged.codes) == (Outcome.REFUSE, (tag,))
    assert "no advice" not in advice(judged.judgement.reasons[0], profile, judged.facts)


def test_a_refusal_says_when_payments_leave_the_window():
    _, judged = result(velocity="[{window: 24h, sum: 200sat}]", case=SPENT.replace("1h", "20h"))
    assert "frees up in about 4 hours" in judged.judgement.reasons[0].text


def test_a_test_case_pays_one_node_through_channels():
    with pytest.raises(ValueError, match="by_channel: needs one payment"):
        result(edit=(f'"{NODE}"', "own"))


def test_the_channel_policy_of_release_10_keeps_its_digest_and_asks_about_a_payment():
    text = re.sub(
        r"  - name: small-invoice.*?approve\n", "", texts("channels").text, count=1, flags=re.DOTALL
    )
    profile = profile_of_texts(re.sub(r"  payments: .*\n", "", text), "")
    assert profile.digest.hex() == "92d0e0e413b3c2543615fa4851246d0ba0a32bf86f63cbc32be2e9bed1d20619"
    assert next(each for each in run_cases(profile) if each.case.by_channel).outcome is Outcome.ASK


def test_a_replay_counts_payments_against_the_draft():
    profile, judged = result(velocity="[{window: 24h, sum: 250sat, per: kind}]")
    events = [
        event_of(profile, judged.case, number, said=Outcome.APPROVE, signed=True) for number in range(3)
    ]
    assert simulate(profile, events).would == {Outcome.APPROVE: 2, Outcome.REFUSE: 1}


def test_the_loss_analysis_counts_at_least_the_daily_sum_of_payments():
    profile, _ = result("by_channel: true, velocity: {window: 24h, sum: 200_000sat, per: kind}")
    report = survey(dict.fromkeys("abc", profile), threshold=2, now_ms=10**12)
    assert 200_000 <= report.worst(place="a stranger").sats <= 400_000


def test_a_tally_agrees_with_the_sum_of_its_rows_also_when_they_are_rolled_up():
    rng = random.Random(1)
    rows = [
        Paid(
            rng.randrange(9 * MINUTE_MS),
            rng.choice([b"a", b"b", b"c"]),
            "client",
            b"",
            False,
            rng.randrange(99),
            1,
        )
        for _ in range(60)
    ]
    tally = Tally(rows)
    for row in rows[40:]:
        tally.remove(row)
    for start_ms in range(0, 10 * MINUTE_MS, MINUTE_MS):
        kept = [row for row in rows[:40] if row.at_ms >= start_ms]
        for each in (tally, Tally(rolled_up(rows[:40]))):
            assert each.usage(start_ms).sum_sats == sum(row.sats + 1 for row in kept)
            assert each.usage(start_ms, Scope.recipient(b"a")).count == sum(row.payee == b"a" for row in kept)
        assert tally.recipients(start_ms, WALLET) == len({row.payee for row in rows if row.at_ms >= start_ms})
