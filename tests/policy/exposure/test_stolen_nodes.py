"""The loss from a stolen node is never too low: with fees, with `or_after`, and with rules that samples cannot test."""

import pytest
from msgspec.structs import replace
from profiles.harness import NOW_MS, profile

from policy.exposure.answers import Member, facts_for, old_coins
from policy.exposure.circumstances import Circumstance
from policy.exposure.places import places_of
from policy.exposure.survey import survey
from policy.judging.facts import WalletFacts
from policy.judging.judge import judge
from policy.verdict import Outcome

BTC = 100_000_000
DAILY = "velocity: [{window: 24h, sum: 1btc}]"
ANYONE = "{name: all, when: {pays_only: anyone}, then: approve}"


def written(tiers=ANYONE, more="", limits=f"amount: {{sent: unlimited}}, {DAILY}"):
    return profile(f"schema: 1\nname: x\nnetwork: regtest\nlimits: {{{limits}}}\ntiers: [{tiers}]\n{more}\n")


def tier(when, then="approve", name="first"):
    return f"{{name: {name}, when: {{pays_only: anyone, {when}}}, then: {then}}}"


def surveyed(made):
    return survey(dict.fromkeys("abc", made), threshold=2, now_ms=NOW_MS, stolen=["c"])


def really_signs(made, sats, fee_sats=2_000):
    """Judge a payment to a stranger with a real fee, at a node that has a chain backend."""
    wallet = WalletFacts(True, "wallet", made.network, 3, 2, 20, ("a", "b", "c"))
    now = Circumstance(NOW_MS, roles=("clerk",))
    facts = facts_for(Member.of("a", made), places_of([made])[0][0], sats, now, wallet)
    coin = replace(facts.spend.inputs[0], amount_sats=sats + fee_sats)
    spend = replace(facts.spend, inputs=(coin,), fee_sats=fee_sats)
    facts = replace(facts, spend=spend, chain=old_coins(spend, NOW_MS), initiator_person="dora")
    return judge(made, facts).outcome is Outcome.APPROVE


@pytest.mark.parametrize(
    ("made", "unchecked"),
    [
        (written(tier("confirmations: 3")), ("confirmations",)),
        (written(tier("tip_within: 2h, coin_age: 1d")), ("coin_age", "tip_within")),
        (written(f"{tier('balance_share_above: 50%', 'ask')}, {ANYONE}"), ("balance_share_above",)),
        (written(more="deny: [{name: x, when: {pays_only: anyone}, unless: {confirmations: 3}}]"), ("confirmations",)),
        (written(limits=f"amount: {{sent: unlimited, share: 10%}}, {DAILY}"), ("limits.amount.share",)),
        (written(limits=f"amount: {{sent: unlimited}}, {DAILY}, pace: {{min_blocks: 1}}"), ("limits.pace.min_blocks",)),
        (written(tier("fee_above: 1_000sat")), ("fee_above",)),
        (written(tier("asked_by_role: [clerk]")), ()),
    ],
)  # fmt: skip
def test_a_rule_that_a_real_theft_passes_hides_no_loss(made, unchecked):
    assert really_signs(made, BTC // 4)
    found = surveyed(made)
    assert (found.worst(place="a stranger").sats, found.unchecked) == (BTC, unchecked)
    assert not (unchecked and found.worst().exact)


def test_a_strict_tier_that_a_thief_can_skip_hides_no_loss():
    strict = tier("fee_up_to: 1_000sat", "approve, limits: {velocity: {window: 24h, sum: 10_000sat}}")
    made = written(f"{strict}, {ANYONE}")
    assert really_signs(made, BTC // 4)
    assert surveyed(made).worst().sats == BTC


@pytest.mark.parametrize("flag", ["bump", "consolidation"])
def test_a_tier_that_only_adds_fees_pays_no_stranger(flag):
    loss = surveyed(written(tier(f"{flag}: true"))).worst()
    assert (loss.sats, loss.fees_sats, loss.total_sats) == (0, BTC, BTC)


def test_fees_come_on_top_of_a_limit_on_the_amount_sent():
    limits = "amount: {sent: 1_000_000sat}, fee: {max: 5_000sat}, velocity: [{window: 24h, count: 2}]"
    loss = surveyed(written(limits=limits)).worst()
    assert (loss.sats, loss.fees_sats, loss.total_sats) == (2_000_000, 10_000, 2_010_000)


def test_a_budget_that_counts_the_fees_is_not_counted_twice():
    loss = surveyed(written()).worst()
    assert (loss.sats, loss.fees_sats, loss.total_sats, loss.is_total_exact) == (BTC, BTC, BTC, True)


def test_fees_without_a_budget_can_take_everything():
    own = "{name: own, when: {pays_only: own}, then: approve}"
    loss = surveyed(written(own, limits="amount: {sent: unlimited}, velocity: unlimited")).worst()
    assert (loss.sats, loss.fees_sats, loss.total_sats) == (0, None, None)


def test_a_thief_outwaits_or_after():
    def with_quorum(quorum):
        return surveyed(
            written(f"{{name: all, when: {{pays_only: anyone}}, then: approve, quorum: {quorum}}}")
        )

    lasting, lapsing = with_quorum("{roles: [a, b]}"), with_quorum("{roles: [a, b], or_after: 3d}")
    assert (lasting.worst().sats, lasting.worst().waits) == (BTC // 2, False)
    assert (lapsing.worst().sats, lapsing.worst().waits, lapsing.worst().exact) == (BTC, True, True)
    band = lapsing.bands[0]
    assert band.alone == band.asked_early == (frozenset("ab"),)
    assert len(band.waiting) == len(band.asked) == 3
    assert all(dict(kept.places)["a stranger"] for kept in lapsing.kept)
