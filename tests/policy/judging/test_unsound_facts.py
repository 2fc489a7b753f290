"""The rules refuse impossible values without relying on the parser, and name a fact that they lack."""

import pytest
from profiles.cases_grants import INTENT
from profiles.cases_swaps import GOOD, HASH, INVOICE, KEY, SWAPS
from profiles.harness import NOW_MS, OURS, PROFILE, chain, change, coin, facts, output, profile, spend
from worlds.paying_members import policy
from worlds.values import replace

from cluster.io.settings.files import profile_of_texts
from policy.judging.facts import Debts
from policy.judging.judge import judge
from policy.judging.lightning import channel_tags
from policy.judging.lightning.channels import LEAST_FEERATE, Opening, Standing, opening_violations
from policy.verdict import Outcome
from taproot import ChannelPayment, Network, OutPoint, WalletPath
from taproot.spend import MAX_MONEY_SATS, LoopTerms, spend_of_payment

FEES = "fee: 5_000sat, fee_share: 1%, fees: {window: 30d, sum: 1btc}"
LOOP_OUT = f'loop_out: {{providers: ["node:{KEY.hex()}"], open: 1btc, {FEES}}}'
PAYING = policy("{name: a, when: {pays_only: anyone}, then: approve}")
CHANNELS = profile_of_texts(PAYING.replace("channels: {", f"channels: {{{LOOP_OUT}, "), "")
PAYMENT = ChannelPayment(replace(INVOICE, amount_msat=498_000_000), 0, 1_100, 10)
LOOP = replace(PAYMENT, loop=LoopTerms(KEY, KEY, 1_200, 497_000, 300))
OFFERED = replace(LOOP, invoice=replace(LOOP.invoice, offer_id=bytes(32)))

KINDS = {
    "spend": (profile(), facts()),
    "locked": (profile(), facts(spend(locktime=NOW_MS // 1000))),
    "intent": (profile(PROFILE + "intents: required\n"), facts(intent=INTENT)),
    "swap": (profile(SWAPS), GOOD),
    "payment": (CHANNELS, facts(spend_of_payment(PAYMENT), chain=chain())),
    "loop out": (CHANNELS, facts(spend_of_payment(LOOP), chain=chain(), debts=Debts())),
}


def refusals(kind, tag, **changes):
    """Change the facts of an approved request, and return the texts of the refusals that have the tag."""
    rules, approved = KINDS[kind]
    assert judge(rules, approved).outcome is Outcome.APPROVE
    result = judge(rules, replace(approved, **changes))
    assert (result.outcome, result.booking) == (Outcome.REFUSE, None)
    return [reason.text for reason in result.reasons if reason.tag == f"policy-{tag}"]


ALL_MONEY = {
    "inputs": (coin(amount_sats=MAX_MONEY_SATS), coin(1)),
    "outputs": (output(amount=999_000), change(amount=MAX_MONEY_SATS)),
}
IMPOSSIBLE = {
    "another network": ("network", {"network": Network.MAINNET}),
    "a short txid": ("prevouts", {"inputs": (coin(outpoint=OutPoint(bytes(31), 0)),)}),
    "a negative output": ("sums", {"outputs": (output(amount=-1), change(amount=999_001))}),
    "more than all bitcoin": ("sums", ALL_MONEY),
    "a negative fee": ("sums", {"outputs": (output(), change(amount=500_001)), "fee_sats": -1}),
    "a negative locktime": ("locktime", {"locktime": -1}),
    "a negative branch": (
        "change-gap",
        {"outputs": (output(), output(1, 499_000, OURS, path=WalletPath(-1, 0)))},
    ),
}


@pytest.mark.parametrize("case", IMPOSSIBLE)
def test_a_spend_with_an_impossible_value_is_refused(case):
    tag, changes = IMPOSSIBLE[case]
    assert refusals("spend", tag, spend=spend(**changes))


@pytest.mark.parametrize(
    ("kind", "tag", "changes", "cause"),
    [
        ("spend", "booking", {"spend_id": b""}, "no id"),
        ("locked", "locktime", {"clock": None}, "clock"),
        ("intent", "intent-expired", {"clock": None}, "clock"),
        ("intent", "intent-spent", {"book": None}, "recovery"),
        ("swap", "invoice-expired", {"clock": None}, "clock"),
        ("swap", "invoice-twice", {"book": None}, "recovery"),
        ("swap", "invoice-twice", {"lockups": {HASH: (frozenset(),)}}, "channel"),
        ("payment", "invoice-expired", {"clock": None}, "clock"),
        ("payment", "invoice-twice", {"book": None}, "recovery"),
        ("payment", "payment-expiry", {"chain": None}, "chain backend"),
        ("loop out", "loop-terms", {"chain": None}, "chain backend"),
        ("loop out", "loop-terms", {"spend": spend_of_payment(OFFERED)}, "`loop_out.providers`"),
        ("loop out", "loop-open", {"debts": Debts(is_incomplete=True)}, "`loop_out.forgiven`"),
    ],
)
def test_a_refusal_names_its_cause(kind, tag, changes, cause):
    """A rule that raises refuses with the same tag, but leaves the owner nothing to act on."""
    [text] = refusals(kind, tag, **changes)
    assert cause in text


OPENING = Opening(KEY, True, 1_000_000, 0, "client", "client", LEAST_FEERATE, 2_016, 144, 10_000, 1_000, 8)


@pytest.mark.parametrize(
    ("rules", "changes", "tags"),
    [
        (CHANNELS, {}, []),
        (None, {}, [channel_tags.CHANNEL]),
        (CHANNELS, {"push_msat": 1}, [channel_tags.NO_PUSH]),
        (CHANNELS, {"feerate": LEAST_FEERATE - 1}, [channel_tags.TERMS]),
        (CHANNELS, {"feerate": OPENING.max_feerate + 1}, [channel_tags.TERMS]),
    ],
    ids=["valid", "no policy", "a gift", "a rate below the floor", "a rate above the cap"],
)
def test_the_policy_checks_a_new_channel_without_relying_on_the_log(rules, changes, tags):
    violations = opening_violations(rules, replace(OPENING, **changes), Standing(3, 3, 1, NOW_MS))
    assert [violation.tag for violation in violations] == tags
