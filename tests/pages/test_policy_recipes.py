# tier: quick
"""Each recipe of docs/guides/write-a-policy.md does what the page says, once it is put into a ready policy."""

import re
from pathlib import Path

import pytest
import yaml
from profiles.shipped import CONFIGS

from assent.cli.manual.passages import passages, under_heading
from cluster.io.settings.files import profile_of_text
from policy.trying.golden import run_cases

PAGE = Path(__file__).resolve().parents[2] / "docs/guides/write-a-policy.md"
# The rule on the balance needs oracles, and has test_balance_recipe.py.
SECTION = under_heading(PAGE.read_text(encoding="utf-8"), "recipes").partition("### Ask for more above")[0]
RECIPES = {
    part.anchor: recipe
    for part in passages(SECTION)
    for recipe in re.findall(r"```yaml\n(.*?)```", part.body, re.DOTALL)
}
RESCUE = "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg"
CASES = {
    "set-a-daily-or-monthly-spending-limit": [
        "pay: {stranger: 0.099btc}, owner: true, expect: approve",
        "pay: {stranger: 0.1btc}, owner: true, expect: refuse, tag: policy-velocity-sum",
        "pay: {stranger: 0.05btc}, spent: [{ago: 23h, amount: 0.06btc}], owner: true, expect: refuse",
        "pay: {stranger: 0.05btc}, spent: [{ago: 25h, amount: 0.06btc}], owner: true, expect: approve",
        "pay: {stranger: 0.05btc}, spent: [{ago: 20d, amount: 0.46btc}], owner: true, expect: refuse",
    ],
    "pay-only-listed-payees-an-allowlist": [
        "pay: {friends: 1btc}, expect: ask",
        "pay: {own: 1btc}, expect: ask",
        "pay: {stranger: 0.001btc}, owner: true, expect: refuse, tag: policy-destination",
        f"pay: {{{RESCUE}: 1btc}}, change: false, owner: true, expect: approve",
    ],
    "block-an-address-a-denylist": [
        "pay: {stranger: 0.001btc}, expect: approve",
        "pay: {blocked: 0.001btc, stranger: 0.001btc}, owner: true, expect: refuse, tag: policy-deny",
    ],
    "require-approvals-by-amount": [
        "pay: {stranger: 0.001btc}, expect: approve",
        "pay: {stranger: 0.001btc}, spent: [{ago: 1h, amount: 0.005btc}], expect: ask",
        "pay: {stranger: 0.1btc}, expect: ask",
        "pay: {stranger: 0.1btc}, owner: true, expect: approve",
        "pay: {stranger: 0.11btc}, owner: true, people: {treasurer: 1}, expect: ask",
        "pay: {stranger: 0.11btc}, people: {treasurer: 2}, expect: approve",
    ],
    "delay-large-payments": [
        "pay: {stranger: 0.1btc}, owner: true, expect: approve",
        "pay: {stranger: 0.11btc}, owner: true, waited: 23h, expect: wait",
        "pay: {stranger: 0.11btc}, owner: false, waited: 23h, expect: refuse",
        "pay: {stranger: 0.11btc}, waited: 24h, expect: ask",
        "pay: {stranger: 0.11btc}, owner: true, waited: 24h, expect: approve",
    ],
    "pay-only-in-office-hours": [
        "pay: {stranger: 1btc}, at: 2026-11-24 10:30, expect: ask",
        "pay: {stranger: 1btc}, at: 2026-11-24 17:30, expect: refuse, tag: policy-hours",
        "pay: {stranger: 1btc}, at: 2026-11-28 10:30, expect: refuse, tag: policy-days",
        f"pay: {{{RESCUE}: 1btc}}, change: false, at: 2026-11-28 03:00, owner: true, expect: approve",
    ],
}


def solo_with(recipe: str) -> str:
    """Return the policy `solo` with a rescue address, the recipe and its cases."""
    policy = yaml.safe_load((CONFIGS / "solo.yaml").read_text(encoding="utf-8"))
    for key, value in yaml.safe_load(RECIPES[recipe]).items():
        policy[key] = policy[key] | value if isinstance(value, dict) else value
    policy["rescue"] = {"to": RESCUE, "fee": "500_000sat"}
    policy["tests"] = [yaml.safe_load(f"{{name: case {n}, {case}}}") for n, case in enumerate(CASES[recipe])]
    return yaml.safe_dump(policy)


@pytest.mark.parametrize("recipe", sorted(RECIPES | CASES))
def test_a_recipe_does_what_the_page_says(recipe: str) -> None:
    results = run_cases(profile_of_text(solo_with(recipe)))
    assert len(results) == len(CASES[recipe])
    assert [(r.case.name, r.outcome, r.codes) for r in results if not r.passes] == []
