"""Every tag about channels has a hostile host that only its rule stops. A new tag fails here until it has one."""

from worlds.removed_rules import ANY_TAG, refusals

from lightning.claims import ClaimTag
from lightning.log.tags import Tag
from policy.explaining.channel_rules import RULES
from policy.judging.lightning import channel_tags, payments
from tests.lightning.attacks import (
    test_tags_of_claims,
    test_tags_of_forward_entries,
    test_tags_of_forward_verdicts,
    test_tags_of_loops,
    test_tags_of_offers,
    test_tags_of_payments,
    test_tags_of_the_log,
    test_tags_of_verdicts,
    test_tags_on_mainnet,
)

FILES = (
    test_tags_of_forward_verdicts,
    test_tags_of_loops,
    test_tags_of_claims,
    test_tags_of_forward_entries,
    test_tags_of_offers,
    test_tags_of_payments,
    test_tags_of_the_log,
    test_tags_of_verdicts,
    test_tags_on_mainnet,
)
WITHOUT_ATTACK = {
    Tag.SAFE_TYPE: "only the host checks it; members build no other type, and take no update before `funded`",
    "policy-wallet-known": "a node without a share of the wallet is no member, so no order reaches its policy",
    "policy-booking": "a member always has a clock, and derives the spend id itself",
    "policy-leaf": "a channel wallet has no recovery leaves, and an order cannot name one",
}


def all_tags():
    declared = {value for name, value in vars(channel_tags).items() if name.isupper()}
    used = {*refusals(), *dict(payments.CHECKS)} - {ANY_TAG}
    return {*Tag, *ClaimTag, *RULES, *declared, *used}


def test_every_tag_has_an_attack_or_a_reason_why_there_can_be_none():
    attacked = {attack.tag for file in FILES for attack in file.ATTACKS}
    assert all_tags() - attacked == set(WITHOUT_ATTACK)


def test_no_member_refuses_with_the_tag_that_is_left_to_the_host():
    assert Tag.SAFE_TYPE not in refusals()
