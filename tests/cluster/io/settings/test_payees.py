"""Adding a payee changes only one place in a profile, whatever the layout of the list."""

from __future__ import annotations

import pytest
from profiles.shipped import CONFIGS, NAMES

from cluster.io.settings.files import profile_of_text
from cluster.io.settings.payees import payee_lists, with_payee
from taproot import Network, address_to_script

BOB = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
OLD = "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg"
XPUB = "tpubD6NzVbkrYhZ4XDic9EBkc8B26k9kAcmxPHWNRpcY1H8UfMZ5UCeW3hwY6pGhqrXHUZz37LBajBmEzNt1VfAoQ8pDJemZPiGc3aJfyprYdnC"
HEAD = "schema: 1\nname: x\nnetwork: regtest\nlimits: {amount: {sent: unlimited}, velocity: unlimited}\n"
TAIL = "tiers:\n  - {name: t, when: {pays_only: friends}, then: ask}\n"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (f"lists:\n  friends:\n    - {OLD}\n", f"lists:\n  friends:\n    - {BOB}   # bob\n    - {OLD}\n"),
        (f"lists:\n  friends:\n  - {OLD} # x\n", f"lists:\n  friends:\n  - {BOB}   # bob\n  - {OLD} # x\n"),
        (f"lists: {{friends: [{OLD}]}}\n", f"lists: {{friends: [{BOB}, {OLD}]}}\n"),
        (f"lists:\n  friends: {OLD}   # x\n", f"lists:\n  friends: [{BOB}, {OLD}]   # x\n"),
        (f"lists:\n  friends: [\n    {OLD}]\n", f"lists:\n  friends: [\n    {BOB}, {OLD}]\n"),
        (
            f"lists: {{old-friends: [own], friends: [{OLD}]}}\n",
            f"lists: {{old-friends: [own], friends: [{BOB}, {OLD}]}}\n",
        ),
    ],
)
def test_one_place_changes(before: str, after: str) -> None:
    made = with_payee(HEAD + before + TAIL, "friends", BOB, "bob")
    assert made == HEAD + after + TAIL
    assert address_to_script(BOB, Network.REGTEST) in profile_of_text(made).listed_scripts


@pytest.mark.parametrize("name", NAMES)
def test_every_profile_that_is_shipped_takes_a_payee(name: str) -> None:
    text = (CONFIGS / f"{name}.yaml").read_text(encoding="utf-8")
    for one in payee_lists(text):
        made = with_payee(text, one, BOB, "bob")
        assert sorted({*made.splitlines()} - {*text.splitlines()}) == [f"    - {BOB}   # bob"]
    assert "rescue" not in payee_lists(text)
