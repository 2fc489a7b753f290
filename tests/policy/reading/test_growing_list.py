"""The key `change.payees`: how it is read, inherited, compared and explained."""

from __future__ import annotations

import pytest

from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.strict_yaml import SettingsError
from cluster.protocol.requests.changes.policy_changes import rule_of
from policy.comparing.diff import Direction, compare
from policy.explaining.prose import explain_profile

SAFE = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"

PLAIN = """
schema: 1
name: firm
network: regtest
lists: {suppliers: [own], banks: [own]}
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: small, when: {pays_only: suppliers, sent_up_to: 0.1btc}, then: approve}
  - {name: large, when: {pays_only: banks}, then: approve}
change: {cooldown: 48h}
"""
OPEN = PLAIN.replace("48h}", "48h, payees: suppliers}")
CHILD = "schema: 1\nname: child\nnetwork: regtest\nextends: firm\n"
OPEN_CHILD = CHILD + "change: {cooldown: 48h, payees: suppliers}\n"


def direction(old: str, new: str, old_base: str = "", new_base: str = "") -> Direction:
    return compare(profile_of_texts(old, old_base), profile_of_texts(new, new_base)).direction


def test_writing_the_key_loosens_and_removing_it_tightens() -> None:
    assert direction(PLAIN, OPEN) is Direction.LOOSER
    assert direction(OPEN, PLAIN) is Direction.TIGHTER
    assert any("add a payee to suppliers" in it.text for it in explain_profile(profile_of_texts(OPEN, "")))


@pytest.mark.parametrize(
    "edit", [("payees: suppliers", "payees: banks"), ("pays_only: banks", "pays_only: suppliers")]
)
def test_giving_future_payees_another_tier_loosens_although_the_lists_are_equal(
    edit: tuple[str, str],
) -> None:
    assert profile_of_texts(OPEN.replace(*edit), "").digest != profile_of_texts(OPEN, "").digest
    assert direction(OPEN, OPEN.replace(*edit)) in {Direction.LOOSER, Direction.BOTH}


def test_the_lists_name_is_not_part_of_the_digest() -> None:
    renamed = OPEN.replace("suppliers", "vendors")
    assert profile_of_texts(renamed, "").digest == profile_of_texts(OPEN, "").digest
    assert direction(OPEN, renamed) is Direction.SAME


def test_a_profile_and_its_base_must_both_have_the_key() -> None:
    assert rule_of(profile_of_texts(OPEN_CHILD, OPEN)).payees == "suppliers"
    assert rule_of(profile_of_texts(CHILD, OPEN)).payees == ""
    assert direction(CHILD, OPEN_CHILD, OPEN, OPEN) is Direction.LOOSER
    with pytest.raises(SettingsError, match="lacks this key"):
        profile_of_texts(OPEN_CHILD, PLAIN)
    with pytest.raises(SettingsError, match="not a list that can grow"):
        profile_of_texts(OPEN_CHILD.replace("suppliers", "banks"), OPEN)


@pytest.mark.parametrize(
    ("text", "path"),
    [
        (OPEN.replace("payees: suppliers", "payees: nobody"), "change.payees"),
        (OPEN.replace("[own],", f"[{SAFE}],") + "rescue: {to: suppliers, fee: 1000sat}", "rescue.to"),
        (OPEN + "deny: [{name: big, when: {sent_above: 1btc}, unless: {pays_only: suppliers}}]", "deny[0]"),
        (OPEN.replace("banks: [own]", "banks: [suppliers]") + "deny: [{name: x, when: {pays_any: banks}}]", "deny[0]"),
        (OPEN.replace("pays_only: banks", "pays_any: suppliers"), "tiers[1]"),
    ],
)  # fmt: skip
def test_only_the_pays_only_of_a_tier_may_use_the_list(text: str, path: str) -> None:
    with pytest.raises(SettingsError) as raised:
        profile_of_texts(text, "")
    assert raised.value.path == path
