"""The approval table follows the policies and the threshold, and never shows more approvals than are needed."""

from __future__ import annotations

from worlds.pairings import READY

from cluster.features.pairing.protocol.approval_table import Approvers, Wait, approval_table
from cluster.io.settings.files import profile_of_text

NOBODY = (Approvers(),)
TREASURERS = (("treasurer", 2),)


def rows(threshold, **policies):
    """Return (amount limit, alternatives) for each row. A policy is a built-in name, a text or None."""
    profiles = {name: text and profile_of_text(READY.get(text, text)) for name, text in policies.items()}
    return [(row.scope.max_sats, row.alternatives) for row in approval_table(profiles, threshold)]


def owners(count, nodes):
    return (Approvers((), count, tuple(nodes)),)


def test_the_threshold_decides_whether_small_payments_need_an_approval():
    policies = {"a": "solo", "b": "solo", "c": "drawer"}
    assert rows(2, **policies) == [(200_000, NOBODY), (10_000_000, NOBODY), (None, owners(2, "abc"))]
    assert rows(3, **policies) == [
        (200_000, owners(1, "c")),
        (10_000_000, owners(1, "c")),
        (None, owners(3, "abc")),
    ]


def test_a_receive_only_node_never_counts_towards_the_threshold():
    assert rows(2, a="solo", b="solo", c="shop")[-1] == (None, owners(2, "ab"))
    assert rows(3, a="solo", b="solo", c="shop") == [(None, ())]


def test_treasurers_are_shown_together_with_any_way_around_them():
    assert rows(2, a="company", b="company", c="company") == [
        (50_000_000, NOBODY),
        (None, (Approvers(TREASURERS),)),
    ]
    assert rows(2, a="company", b="company", c="drawer", d="drawer")[-1] == (
        None,
        (Approvers(TREASURERS), *owners(2, "cd")),
    )
    assert rows(2, a="company", b="drawer")[-1] == (None, (Approvers(TREASURERS, 1, ("b",)),))


def test_a_couple_is_told_that_the_spare_stands_in_after_a_wait_only_if_that_is_so():
    def waits(threshold, **policies):
        profiles = {name: text and profile_of_text(READY[text]) for name, text in policies.items()}
        return [row.wait for row in approval_table(profiles, threshold)]

    wait = Wait(("ann", "bob"), 3 * 86_400_000)
    assert waits(2, ann="couple", bob="couple", spare="couple-spare") == [None, wait, wait]
    assert waits(2, ann="couple", bob="couple") == [None] * 3
    assert not any(waits(2, ann=None, bob="couple", spare="drawer")), "ann and the spare need not wait"


def test_the_amounts_come_from_the_policies():
    generous = READY["solo"].replace("sent_up_to: 200_000sat", "sent_up_to: 900_000sat")
    assert rows(2, a="drawer", b=generous)[0] == (900_000, owners(1, "a"))


def test_a_condition_that_the_table_cannot_show_is_not_relied_on():
    strict = "{pays_only: anyone, sent_up_to: 1btc}"
    loophole = (
        READY["drawer"]
        .replace(strict, "{pays_only: anyone, sent_above: 1000sat}")
        .replace("then: {ask: {match: true}}", "then: approve")
    )
    assert rows(2, a=loophole, b=loophole) == [(None, NOBODY)]


def test_an_unknown_policy_is_assumed_to_sign_everything_and_voids_the_budgets():
    assert rows(2, a=None, b=None, c="drawer") == [(None, NOBODY)]
    assert rows(2, a=None, b="drawer", c="drawer") == [(None, owners(1, "bc"))]
    table = approval_table({"a": None, "b": profile_of_text(READY["solo"])}, 2)
    assert [row.scope.budgets for row in table] == [frozenset()] * 3
