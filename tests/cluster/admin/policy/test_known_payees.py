# tier: quick
"""The addresses that the Send form offers."""

import pytest
from worlds.btcd import MINER
from worlds.pairings import READY

from cluster.admin.signing.draft_facts import known_payees
from cluster.io.settings.files import profile_of_text

THIEF = "bcrt1q44erg00w93c2rd78gue87fyhuntmpwff5cm26a"
RULES = READY["solo"].partition("tiers:")[0].replace("lists:", f"lists:\n  bad: [{THIEF}]\n  good: [{MINER}]")
ASK = "{name: any, when: {pays_only: anyone}, then: ask}"


@pytest.mark.parametrize(
    "rules",
    [
        f"deny: [{{name: no-thief, when: {{pays_any: bad}}, unless: {{pays_only: good}}}}]\ntiers: [{ASK}]",
        f"tiers: [{{name: trap, when: {{pays_only: bad}}, then: freeze}}, {ASK}]",
        f"tiers: [{{name: never, when: {{pays_only: bad}}, then: refuse}}, {ASK}]",
        "tiers: [{name: any, when: {pays_only: anyone}, unless: {pays_any: bad}, then: ask}]",
    ],
)
@pytest.mark.parametrize("paid", [(), [(THIEF, "Shop", 1)]])
def test_an_address_that_the_policy_blocks_is_not_offered(rules, paid):
    assert [one["to"] for one in known_payees(paid, profile_of_text(f"{RULES}{rules}\n"))] == [MINER]
