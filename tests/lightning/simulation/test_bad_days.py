"""With all rules a seed loses only fees and capped dust, and no peer stops another. With one rule less it fails."""

import os
from collections import Counter
from functools import cache
from itertools import count, islice

import pytest
from simulator.ranges import seeds_of
from worlds.repeats import few

from lightning.bolt3.tx import Input, Output, Tx
from tests.lightning.simulation import campaign, money
from tests.lightning.simulation.chain import Chain
from tests.lightning.simulation.forwards import rules as forward_rules
from tests.lightning.simulation.hostile_host import plots_of
from tests.lightning.simulation.neighbours.misdeeds import MISDEEDS
from tests.lightning.simulation.neighbours.run import misdeeds_of
from tests.lightning.simulation.plan import plan_of
from tests.lightning.simulation.rules import RULES, run_without
from tests.lightning.simulation.seeds import Outcome

CHOSEN = os.environ.get("ASSENT_CHANNEL_SEEDS")
USUAL = (1, 2, 3, 5, 7, 10, 11, 13, 15, 26, 454)
"""With the pinned seeds, these reach every kind of close and claim, which a longer range may not."""
SEEDS = seeds_of(CHOSEN) if CHOSEN else USUAL

PINNED = {
    "w-vouches": 1161,
    "no-old-exit-lock": 643,
    "listing-an-exit": 1161,
    "listing-a-close": 4527,
    "one-entry-a-height": 2239,
    "rule-5-waiting": 262,
    "rule-5-doubt": 949,
    "htlc-in-time": 709,
    "relayed-openings": 27,
    "exit-at-36-blocks": 178,
    "justice": 3023,
    "exchange": 73,
    "payment-approved": 2761,
    "preimage-paid": 1147,
    "htlc-fail": 422,
    "failure-waits": 1918,
    "failure-fact": 1918,
    "peer-fee-cap": 1247,
    "peer-rate-ceiling": 153,
    "our-rate-range": 347,
    "packages": 219,
    "claim-fee": 2230,
    "old-htlcs-kept": 1498,
}
"""For each rule, a seed that loses money without it."""

NEIGHBOURS = {
    "time_failure": 204,
    "fail_payments": 112,
    "update_fees": 20,
    "fill_channel": 596,
    "probe": 424,
    "fall_silent": 272,
    "send_garbage": 520,
    "reconnect": 12,
    "close_revoked": 24,
    "fill_all_channels": 200,
}
"""For each misdeed, a seed with the real host."""

with_all_rules = cache(lambda seed: run_without(None, seed))


def alike(seed):
    """Yield a seed and later ones with its plan and plots. A change of the product may move a crash in it."""
    wanted = _kind(seed)
    return (other for other in count(seed) if _kind(other) == wanted)


def _kind(seed):
    plan = plan_of(seed)
    return plan[1:], plan.has_crowd or (misdeeds_of(seed) if plan.has_real_host else plots_of(plan))


@pytest.mark.parametrize("seed", SEEDS)
def test_only_fees_and_capped_dust_are_lost(seed):
    assert with_all_rules(seed).fault == "", f"make simulate-channels SEEDS={seed}"


@pytest.mark.parametrize("rule", PINNED)
def test_a_run_loses_money_without_a_rule(rule):
    seeds = islice(alike(PINNED[rule]), 20)
    seed = next((seed for seed in seeds if run_without(rule, seed).lost_sats > 5_000), None)
    assert seed is not None
    assert with_all_rules(seed).fault == ""


@pytest.mark.parametrize("misdeed", few(list(NEIGHBOURS), 3))
def test_no_hostile_peer_stops_a_payment_in_another_channel(misdeed):
    outcome = with_all_rules(NEIGHBOURS[misdeed])
    assert outcome.fault == "", f"make simulate-channels SEEDS={outcome.seed}"
    assert outcome.counts[f"real host: misdeed: {misdeed}"]
    assert outcome.counts["real host: honest payments in and out"]


def test_a_run_finds_duties_that_were_kept_too_long():
    assert "kept duties are outdated" in run_without("fresh-duties", 30).fault


def test_every_rule_and_misdeed_has_a_seed():
    assert RULES.keys() == {*PINNED, *forward_rules.RULES, "fresh-duties"}
    assert NEIGHBOURS.keys() == {*(each.__name__ for each in MISDEEDS), "fill_all_channels"}


def test_the_runs_are_not_idle():
    counts = sum((with_all_rules(seed).counts for seed in {*USUAL, *PINNED.values()}), Counter())
    expected = {
        "close by our commitment, by the members",
        "close by the peer's commitment",
        "close by the peer's revoked commitment",
        "claim: justice",
        "claim: htlc-success",
        "claim: remote-anchor",
        "claim: remote-success",
        "channels: 2",
        "comparisons of kept duties",
        "crashes",
        "mempool: below the minimum fee",
        "mempool: packages",
        "rates that a peer set",
        "records deleted",
        "lies in exits and claims",
        "members in the dark",
        "reorganisations",
        "returns by rule 5",
        "rival entries",
        "sleepers",
    }
    assert expected - counts.keys() == set()


@pytest.mark.parametrize("seed", [PINNED["justice"], NEIGHBOURS["reconnect"]])
def test_a_seed_tells_the_same_story_every_time(capsys, seed):
    story = with_all_rules(seed).story
    assert campaign.main([str(seed)]) == 0
    assert capsys.readouterr().out.splitlines() == story


def test_a_campaign_goes_on_after_a_failure_and_lists_it(capsys):
    faults = {7: "", 8: "5 lost", 9: "", 10: "KeyError"}
    assert (
        campaign.report(Outcome(seed, f, 0, Counter(crashes=2), [], 0.5) for seed, f in faults.items()) == 1
    )
    assert capsys.readouterr().out.splitlines() == [
        "seed 8 fails: 5 lost",
        "seed 10 fails: KeyError",
        "        8 crashes",
        "4 runs, 2 failed, 0.50 s of CPU a run",
        "failing seeds: 8 10",
        "see one with: make simulate-channels SEEDS=8",
    ]


# The chain and the count, on which every run relies.

WALLET, ANYBODY, A_KEY = b"\x52", b"\x51", b"\x51\x20" + b"k" * 32
FIRST = Tx(
    (Input(b"f" * 32, 0, 0),), (Output(100_000, ANYBODY), Output(50_000, WALLET), Output(9_000, A_KEY))
)


def spend(vout, *outputs, sequence=0, locktime=0, witness=()):
    return Tx((Input(FIRST.txid(), vout, sequence, witness),), outputs or (Output(1_000, ANYBODY),), locktime)


@pytest.mark.parametrize(
    ("txs", "mined"),
    [
        ([spend(0, sequence=5, locktime=104)], 1),
        ([spend(0, sequence=6)], 0),
        ([spend(0, locktime=105)], 0),
        ([spend(0, Output(100_001, ANYBODY))], 0),
        ([spend(2, witness=(bytes(64),))], 0),
        ([spend(0), spend(0, locktime=1)], 1),
    ],
    ids=["valid", "relative lock", "lock time", "too much", "signature", "double spend"],
)
def test_the_chain_mines_only_what_is_valid(txs, mined):
    chain = Chain(100)
    chain.give(FIRST)
    assert len(chain.mine(105, txs)) == mined


ORDERED = {"orders": {1: money.Order(b"h", 20_000_000, 0), 2: money.Order(b"h", 20_000_000, 0)}}


@pytest.mark.parametrize(
    ("ours_sats", "seen", "lost_sats"),
    [
        (60_000, {}, 0),
        (40_000, {}, 19_998),
        (40_000, ORDERED, 19_998),
        (40_000, ORDERED | {"sold": {b"h"}}, 0),
        (20_000, ORDERED | {"sold": {b"h"}}, 19_998),
        (40_000, ORDERED | {"sold": {b"h"}, "failed": {1, 2}}, 19_998),
        (60_000, {"invoices": {b"i": 10_000_000}}, 0),
        (60_000, {"invoices": {b"i": 10_000_000}, "receipts": {b"i"}}, 9_998),
        (60_000, {"invoices": {b"i": 2_000_000}, "receipts": {b"i"}}, 0),
    ],
)
def test_the_count_allows_only_what_the_outside_world_saw(ours_sats, seen, lost_sats):
    close = spend(0, Output(ours_sats, WALLET), Output(99_000 - ours_sats, ANYBODY))
    outside = money.Outside(
        frozenset({WALLET}), 50_000, {(FIRST.txid(), 0): money.Funded(False, 60_000)}, **seen
    )
    assert money.count(outside, [FIRST.to_bytes(), close.to_bytes()], {}).lost_sats == lost_sats


@pytest.mark.parametrize(
    ("ours_sats", "is_settled", "lost_sats"),
    [(60_000, False, 0), (40_000, False, 19_998), (60_100, True, 0), (60_000, True, 98)],
)
def test_the_count_lets_a_forward_cost_nothing_and_demands_its_fee(ours_sats, is_settled, lost_sats):
    close, funding = spend(0, Output(ours_sats, WALLET), Output(9_000, ANYBODY)), (FIRST.txid(), 0)
    outside = money.Outside(frozenset({WALLET}), 50_000, {funding: money.Funded(False, 60_000)}, sold={b"h"})
    outside.forwards[funding, 0] = money.Passed(b"h", funding, 20_000_000, 20_100_000, is_settled)
    assert money.count(outside, [FIRST.to_bytes(), close.to_bytes()], {}).lost_sats == lost_sats
