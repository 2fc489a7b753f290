"""The same amount to the same payee is pointed out on every approval screen, and never stopped."""

import pytest
from worlds.company import DAY_MS
from worlds.refusing import OTHER, READY, Office
from worlds.spends import STRANGER

from cluster.signer.node.owner_commands import Answer


def short(view):
    return view.subject.request_id.hex()[:8]


def reported(view):
    repeats = (node.verdict.report.repeat_of for node in view.nodes.values() if node.verdict)
    return {request_id.hex() for request_id in repeats if request_id}


@pytest.mark.parametrize("archives", [False, True])
def test_one_bill_under_two_keys_warns_those_who_approved_it_and_those_who_did_not(archives):
    office = Office()
    first = office.pay()
    assert office.approve(first, "ann", "bob")
    office.later(29 * DAY_MS)
    office.restart(archives=archives)
    second = office.pay((OTHER, 1_000), (STRANGER, 40_000), coins="b")
    assert reported(second) == {short(first)}
    for name in ("ann", "tom", *office.world.node_names):
        [line] = office.warnings(second, name)
        assert line.startswith("REPEAT: ")
        assert f"in request {short(first)}" in line
        assert ("you approved 40_000sat" in line) is (name == "ann")
    assert all(code.startswith("policy-") for n in second.nodes.values() for code in n.verdict.codes)
    assert office.approve(second, "ann", "bob"), "rent repeats"


def test_two_open_requests_point_at_each_other_and_then_at_the_signed_one():
    office = Office()
    first, second = office.pay(), office.pay(coins="b")
    for name in ("node0", "tom"):
        assert f"request {short(first)} also waits to pay 40_000sat" in office.warnings(second, name)[0]
        assert f"request {short(second)} also waits" in office.warnings(first, name)[0]
    assert reported(second) == set()
    assert office.approve(first, "ann", "bob")
    assert reported(second) == {short(first)}


@pytest.mark.parametrize("takes_it_back", [False, True])
def test_an_owner_is_reminded_of_an_approval_although_the_node_did_not_sign(takes_it_back):
    office = Office(READY.replace("then: {ask: {people: {treasurer: 2}}}", "then: ask"))
    first = office.pay()
    for yes in (True, False)[: 1 + takes_it_back]:
        office.world.answer("node0", Answer(first.subject.request_id, yes))
    office.later(8 * DAY_MS)
    office.restart(archives=True)
    [line] = office.warnings(office.pay(coins="b"), "node0")
    assert line.startswith("REFUSED BEFORE: you" if takes_it_back else "REPEAT: you approved 40_000sat")


@pytest.mark.parametrize(
    ("paid", "coins", "days"),
    [
        ((STRANGER, 40_000), "ab", 0),
        ((STRANGER, 40_001), "b", 0),
        ((OTHER, 40_000), "b", 0),
        ((STRANGER, 40_000), "b", 30),
    ],
    ids=["a shared coin", "another amount", "another payee", "a month later"],
)
def test_what_is_no_repeat(paid, coins, days):
    office = Office()
    assert office.approve(office.pay(), "ann", "bob")
    office.later(days * DAY_MS)
    second = office.pay(paid, coins=coins)
    lines = [line for name in ("ann", "tom", "node0") for line in office.warnings(second, name)]
    assert (reported(second), [line for line in lines if "REPEAT" in line]) == (set(), [])
