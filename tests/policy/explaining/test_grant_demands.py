"""What the tiers still demand of a granted payment."""

from pathlib import Path

import pytest
from worlds.spends import STRANGER

from cluster.io.settings.files import profile_of_text
from policy.explaining.grant_demands import grant_demands

CONFIGS = Path(__file__).parents[3] / "configs"
HEAD = (
    "schema: 1\nname: x\nnetwork: regtest\nlimits: {amount: {sent: unlimited}, velocity: unlimited}\ntiers:\n"
)


def demands(text, most_sats):
    return grant_demands(profile_of_text(text), STRANGER, most_sats)


@pytest.mark.parametrize(("most_sats", "above"), [(10_000_000, [None]), (10_000_001, [10_000_000, None])])
def test_the_top_tier_is_named_from_its_first_sat_and_for_a_used_budget(most_sats, above):
    listed = demands((CONFIGS / "tiers.yaml").read_text(), most_sats)
    assert [demand.above_sats for demand in listed] == above
    assert all("the signature of offline" in demand.outcome for demand in listed)


def test_tiers_that_only_ask_the_owner_demand_nothing():
    assert demands((CONFIGS / "solo.yaml").read_text(), 10**10) == []


@pytest.mark.parametrize(
    ("when", "then", "said"),
    [
        ("own", "ask", "a payment fits no tier, and is refused"),
        ("anyone, sent_up_to: 500sat", "grant", "a payment above 500sat fits no tier"),
        ("anyone, inputs_up_to: 2", "ask", "depending on"),
        ("anyone", "refuse", "a payment is refused"),
        ("anyone", "{grant: true, ask: {match: true}}", "still needs your approval"),
        ("anyone", "{wait: {delay: 12h}}", "still needs a delay of 12"),
        ("anyone", "{ask: {people: {treasurer: 2}}}", "still needs its approvers"),
        ("anyone", "ask, quorum: {nodes: 3}", "still needs 3 signers"),
        ("anyone", "ask, quorum: {never_only: [home, phone]}", "other than home or phone"),
    ],
)
def test_whatever_a_grant_does_not_replace_is_named(when, then, said):
    [demand] = demands(f"{HEAD}  - {{name: a, when: {{pays_only: {when}}}, then: {then}}}\n", 1_000)
    assert said in demand.describe()
