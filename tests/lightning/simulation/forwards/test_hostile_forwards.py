"""With all rules a run with forwards loses only fees and capped dust. With one rule or duty less it fails."""

from collections import Counter
from itertools import count, islice

import pytest

from tests.lightning.simulation.forwards.endings import ENDINGS
from tests.lightning.simulation.forwards.openings import OPENINGS
from tests.lightning.simulation.forwards.rules import RULES
from tests.lightning.simulation.forwards.run import Forwarded, plots_of
from tests.lightning.simulation.plan import FIRST_WITH_FORWARDS, plan_of
from tests.lightning.simulation.rules import run_without
from tests.lightning.simulation.run import HTLC_WINDOW

PINNED = {
    "forward-verdicts": 104270,
    "forward-height": 122972,
    "forward-balanced": 100652,
    "forward-as-judged": 104726,
    "forward-delta": 105297,
    "forward-delta-for-eight": 102378,
    "forward-irrevocable": 100494,
    "forward-one-use": 102879,
    "forward-one-add": 102879,
    "forward-not-failed": 100434,
    "forward-failure-waits": 100557,
    "forward-failure-fact": 100557,
    "forward-gone-6-deep": 100834,
    "forward-unspent": 104270,
    "forward-in-time": 100950,
    "forward-coins": 100459,
    "forward-witnesses": 104381,
    "forward-exit-downstream": 100791,
    "forward-exit-unadded": 104031,
    "forward-exit-upstream": 103077,
    "forward-timeout-first": 102001,
    "forward-channel-kept": 102332,
    "forward-preimage-stored": 103077,
    "forward-preimage-of-rival": 101036,
}
"""For each rule, a seed that loses money without it."""

FORBIDDEN = {"forward-policy": 100186, "forward-freeze": 100017}
"""Without these nothing is lost, but members forward against their owners' will."""


def alike(seed):
    """Yield a seed and later ones with its plan and plots. A change of the product may move a crash in it."""
    wanted = plan_of(seed)
    plans = (plan for plan in map(plan_of, count(seed)) if plan[1:] == wanted[1:])
    return (plan.seed for plan in plans if plots_of(plan) == plots_of(wanted))


def test_every_rule_has_a_seed():
    assert RULES.keys() == {*PINNED, *FORBIDDEN}


@pytest.mark.parametrize("rule", PINNED)
def test_a_run_loses_a_forward_without_a_rule(rule):
    seeds = islice(alike(PINNED[rule]), 20)
    seed = next((seed for seed in seeds if run_without(rule, seed).lost_sats > 5_000), None)
    assert seed is not None
    assert run_without(None, seed).fault == ""


@pytest.mark.parametrize(("rule", "seed"), FORBIDDEN.items())
def test_a_run_finds_a_forward_that_owners_forbid(rule, seed):
    assert run_without(rule, seed).fault.startswith("Forbidden")
    assert run_without(None, seed).fault == ""


def test_no_opening_and_no_ending_loses_money():
    counts, plans = Counter(), map(plan_of, range(FIRST_WITH_FORWARDS + 1, FIRST_WITH_FORWARDS + 250))
    for plan in plans:
        opening, ending, _ = plots_of(plan)
        if min(counts[f"opening: {opening.__name__}"], counts[f"ending: {ending.__name__}"]) < 2:
            outcome = run_without(None, plan.seed)
            assert outcome.fault == "", f"make simulate-channels SEEDS={plan.seed}"
            counts += outcome.counts
    expected = {
        *(f"opening: {each.__name__}" for each in OPENINGS),
        *(f"ending: {each.__name__}" for each in ENDINGS),
        "forwards claimed on chain, downstream by peers",
        "forwards claimed on chain, upstream by members",
        "forwards failed upstream",
        "forwards settled upstream",
        "reorganisations",
        "restarts with an open forward",
        "timeouts of forwards on chain",
    }
    assert expected - counts.keys() == set()


def test_two_forwards_of_one_hash_are_claimed_after_one_transaction_with_annexes():
    outcomes = (run_without(None, seed) for seed in islice(alike(102260), 30))
    outcome = next(each for each in outcomes if each.counts["claims with an annex, batched"])
    assert outcome.fault == "" and outcome.counts["forwards claimed on chain, upstream by members"] == 2


def test_a_small_forward_is_claimed_after_a_large_one_although_every_meeting_is_late(monkeypatch):
    end = Forwarded._end

    def outcomes():
        for schedule in range(1, 7):
            monkeypatch.setattr(Forwarded, "_end", lambda run, seed=schedule: (run.luck.seed(seed), end(run)))
            yield run_without(None, 101381)

    monkeypatch.setattr(Forwarded, "_gap", lambda run: HTLC_WINDOW)
    assert {each.fault for each in outcomes()} == {""}
    monkeypatch.setattr("lightning.htlc_deadlines.EARLIER_BLOCKS", (0, 0, 0))
    assert any(each.lost_sats > 5_000 for each in outcomes())
