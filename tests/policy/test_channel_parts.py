# tier: ci
"""Every tool states the daily sum that a member of a channel wallet really allows."""

from types import SimpleNamespace

import pytest
from e2e.tour import REPOSITORY

from assent.cli.commands import run
from cluster.features.channels.signer.setup.policy import channel_policy_lines
from cluster.io.settings.files import profile_of_texts
from cluster.signer.judge.profiles import Profiles
from policy.exposure.losses import DAY, _of_rule
from policy.exposure.phases import Budget
from policy.judging.asked import budgets_of
from policy.judging.facts import WalletFacts

READY = REPOSITORY / "configs" / "channels.yaml"


def printed(capsys, *words):
    assert run(["policy", *map(str, words)]) == 0
    return " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("t", "n", "w", "part"), [(2, 3, 3, "200_000sat"), (3, 4, 3, "133_333sat"), (3, 5, 4, "150_000sat")]
)
def test_approve_explain_and_the_file_agree(capsys, t, n, w, part):
    lines = channel_policy_lines(Profiles(profile_of_texts, "mainnet"), "mainnet", ("laptop",), w=w, n=n)
    assert f"until {part} in 24 hours" in lines[0]
    assert f"{part} in a {t}-of-{n}" in printed(capsys, "explain", READY)
    assert part in READY.read_text()


def test_who_can_counts_the_part_of_a_3_of_4(capsys):
    text = printed(capsys, "who-can", *[READY] * 4, "--roles", "a,b,c,d", "--threshold", 3, "--stolen", "a")
    assert "133_333sat in a 3-of-4" in text and "in 24h: at most 20_199_998" in text


def test_who_can_assumes_no_more_evil_members_than_a_member_does():
    profile = profile_of_texts(READY.read_text() + "evil_nodes: 4\n", "")
    [rule] = (rule for tier in profile.tiers for rule in budgets_of(tier) if rule.per)
    wallet = WalletFacts(True, "", profile.network, 6, 4, 0)
    [budget] = _of_rule("", rule, profile, SimpleNamespace(by_channel=True), wallet, DAY)
    assert budget == Budget("", 133_333, None, 1)  # 5 of 6 approve, and at most 3 are evil
