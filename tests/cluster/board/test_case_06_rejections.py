"""One approver's flood of rejections, or her full quota, blocks no other payment and nobody else's rejection."""

import pytest
from worlds.company import DAY_MS
from worlds.refusing import OTHER
from worlds.rejecting import Firm, hand, rejection
from worlds.values import replace

from cluster.protocol.board.statements import statement_id
from cluster.protocol.board.table import RULES
from cluster.protocol.messages.changes.board import StatementKind

QUOTA = 40
KIND = StatementKind.REJECTION


@pytest.fixture
def firm(monkeypatch):
    monkeypatch.setitem(RULES, KIND, replace(RULES[KIND], quota=QUOTA))
    return Firm()


def flood(firm, model, count):
    """Let the thief of ann's device reject made-up requests, and return the statements."""
    world = firm.world
    made_up = [replace(model, request_id=world.entropy(), spend_id=world.entropy()) for _ in range(count)]
    statements = [rejection(world, "ann", subject, [world.entropy()]) for subject in made_up]
    hand(world, "node0", *statements)
    return statements


def test_a_full_quota_blocks_no_payment_and_no_other_approvers_rejection(firm):
    world, first = firm.world, firm.refused()
    last = flood(firm, first.subject, 2 * QUOTA)[-1]
    assert not firm.needs_ann((OTHER, 5_000))
    assert len(firm.kept("node1")) == QUOTA
    assert not world.coordinator.board.receipts(statement_id(last))
    assert firm.needs_ann(coins="c"), "her earlier rejection was not pushed out"
    refused = firm.refused((OTHER, 6_000), by="bob", coins="d")
    assert world.person("bob").views[refused.subject.request_id].is_delivered
    assert firm.awaited(firm.pay((OTHER, 7_000), coins="e")) == {"bob"}


def test_a_payment_is_signed_while_the_flood_goes_on(firm):
    world, view = firm.world, firm.pay((OTHER, 5_000))
    firm.approve(view, "bob")
    world.says("tom", view.subject.request_id, True)
    for _ in range(QUOTA // 2):
        flood(firm, view.subject, 1)
        world.run(ms=100)
    assert view.final is not None


def test_her_device_says_why_it_signs_no_more_until_the_week_is_over(firm):
    world, first = firm.world, firm.refused()
    flood(firm, first.subject, QUOTA)
    view = firm.pay((OTHER, 5_000), coins="b")
    world.run(ms=8_000)
    with pytest.raises(ValueError, match="freeze the wallet"):
        world.says("ann", view.subject.request_id, False)
    assert firm.approve(view, "ann", "bob")
    firm.later(7 * DAY_MS)
    late = firm.refused((OTHER, 6_000), coins="c")
    assert world.person("ann").views[late.subject.request_id].is_delivered
