"""A host cannot save up verdicts, because a booking stays in every window while the log can still pay it."""

import pytest
from worlds.channel_members import TIP
from worlds.paying_members import DAY_MS, Payers, node_key, policy

from cluster.admin.policy.policy_tools import _budgets
from cluster.features.channels.protocol.members.orders import CatchUp
from cluster.features.channels.protocol.members.payment_orders import UNDECIDED
from cluster.signer.node.owner_commands import Freeze
from lightning.log.steps import Pay

APPROVE = "{name: all, when: {pays_only: anyone}, then: approve}"


def next_day(world):
    world.nodes.advance(DAY_MS + 120_000)
    for member in world.members:
        world.wake(member)


def test_a_host_saves_up_at_most_one_days_budget_of_verdicts():
    def order():
        return world.order(invoice=world.invoice(49_000_000, life_s=3_600))

    world = Payers()
    saved = [world.pay(order()) for _ in range(4)]
    for _ in range(4):
        next_day(world)
        world.nodes.snapshot(world.members[0].name)
        world.restart(world.members[0])
        assert world.tags(order()) == {UNDECIDED}
    node = world.members[0].node
    assert 196_020 in {
        budget.used
        for budget in _budgets(node, node.judge, world.wallet, world.nodes.now).budgets
        if "7" not in budget.window
    }
    for member in world.members:
        world.nodes.answer(member.name, Freeze(world.wallet_id))
    world.commit(*saved)
    assert sum(held.payment.msat for held in world.state.payments if held.is_approved) == 196_000_000


@pytest.mark.parametrize(
    "limit",
    [
        "count: 3",
        "sum: 3_000sat",
        "sum: 3_000sat, per: initiator",
        "sum: 3_000sat, per: recipient",
        "recipients: 3",
    ],
)
def test_a_booking_that_the_log_holds_counts_once_in_every_kind_of_limit_until_it_ends(limit):
    def order(payee):
        return world.order(invoice=world.invoice(900_000, node_key(payee if "recipients" in limit else 7)))

    world = Payers(text=policy(APPROVE, f"[{{window: 24h, {limit}}}]"))
    first = order(7)
    assert world.tags(first) == {None}
    world.commit(Pay(first.payment))
    next_day(world)
    [tag] = world.tags(order(8))
    assert tag and tag.startswith("policy-velocity")
    world.succeed(first)
    assert world.tags(order(8)) == {None}


def test_a_booking_whose_lapse_a_member_has_missed_leaves_the_window():
    world = Payers(3, 4)
    while world.tags(world.order(40_000, ahead=1), [3]) == {None}:
        pass
    for _ in range(3):
        world.commit(by=(0, 1, 2))
    world.members[3].ask(CatchUp(world.state, world.certificate))
    next_day(world)
    assert world.members[3].member.payments.ends.unsettled()
    assert world.tags(world.order(40_000), [3]) == {None}


def test_an_open_booking_is_the_last_spend_for_the_blocks_between_spends(monkeypatch):
    world = Payers(text=policy(APPROVE, "unlimited\n  pace: {min_blocks: 2}"))
    first = world.order()
    assert world.tags(first) == {None}
    monkeypatch.setattr("worlds.channel_members.TIP", TIP + 10)
    next_day(world)
    assert world.tags(world.order()) == {"policy-blocks-between"}
    world.succeed(first)
    assert world.tags(world.order()) == {None}
