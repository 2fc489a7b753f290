"""Grants and budgets over many payments, whichever quorums the host picks, and what a member keeps of them."""

from itertools import combinations, cycle

import pytest
from worlds.paying_members import DAY_MS, PAYEE, Payers, node_key, policy

from cluster.features.channels.protocol.members.payment_orders import (
    UNDECIDED,
    AskPayment,
    PaymentJudged,
    ShowEnded,
    ShowPreimage,
)
from cluster.protocol.records.signer.swaps import SwapLocked
from cluster.signer.node.owner_commands import Freeze, GrantEnded
from lightning.invoices import InvoiceTerms, write_invoice
from lightning.log.steps import End
from lightning.preimages import hash_of
from lightning.values import Refusal
from policy.budget.bookings import Scope

APPROVE = "{name: all, when: {pays_only: anyone}, then: approve}"
BY_GRANT = policy("{name: granted, when: {pays_only: anyone}, then: grant}")
ASKS = policy("{name: all, when: {pays_only: anyone}, then: ask}")
EVERYONE = (0, 1, 2, 3)


def pay_all(world, orders, fee_msat=0):
    """Have every member judge the orders in one batch, end the approved ones as paid, and return their sum."""
    replies = [member.batch(*(AskPayment(order.request) for order in orders)) for member in world.members]
    approved = [
        order
        for order, *each in zip(orders, *replies, strict=True)
        if all(isinstance(reply, PaymentJudged) for reply in each)
    ]
    world.succeed(*approved, fee_msat=fee_msat)
    return sum(order.payment.msat for order in approved) // 1000


@pytest.mark.parametrize(
    ("t", "n", "text", "sats"), [(2, 3, ASKS, 50), (3, 4, BY_GRANT, 200)], ids=["2-of-3", "3-of-4"]
)
def test_a_grant_stops_exactly_at_its_sum_across_failures_snapshots_and_restarts(t, n, text, sats):
    world, paid = Payers(t, n, text), 0
    world.grant(10_000)
    failed = world.order(9_995)
    world.pay(failed)
    world.fail(failed)
    for _ in range(3):
        paid += pay_all(
            world, [world.order(sats - 2, cap=2_000) for _ in range(3_400 // sats)], fee_msat=2_000
        )
        world.nodes.advance(DAY_MS // 2)
        for member in world.members:
            world.nodes.snapshot(member.name)
            world.restart(member)
    assert paid == 10_000 // sats * (sats - 2)
    assert world.tags(world.order(0.001, cap=0)) == {UNDECIDED if text == ASKS else "policy-grant-sum"}


@pytest.mark.parametrize(("t", "n"), [(2, 3), (3, 4)])
def test_the_fees_of_tiny_invoices_cannot_exceed_the_grant(t, n):
    world = Payers(t, n, BY_GRANT.replace("channels: {", "channels: {payments: {fee: 100sat}, "))
    world.grant(1_200)
    assert pay_all(world, [world.order(1, cap=100_000) for _ in range(14)], fee_msat=100_000) == 11
    world.nodes.snapshot(world.members[0].name)
    world.restart(world.members[0])
    assert world.tags(world.order(1, cap=88_001)) == {"policy-grant-sum"}
    assert world.tags(world.order(1_200 - 11 * 101, cap=0)) == {None}


def test_alternating_quorums_with_a_hostile_member_get_no_more_than_the_grant():
    world, paid = Payers(3, 4, BY_GRANT), 0
    world.grant(900)
    for honest, _ in zip(cycle(combinations(range(3), 2)), range(15), strict=False):
        order = world.order(95)  # and a cap of 5 sat
        replies = world.asked(order, honest)
        assert all(
            reply.verdict.beside == (0, 1, 2, 3) for reply in replies if isinstance(reply, PaymentJudged)
        )
        replies = world.asked(order, honest, (order.request,) * 3)
        paid += 100 * all(isinstance(reply, PaymentJudged) and not reply.verdict.beside for reply in replies)
    assert paid == 900


def test_a_grant_pays_without_a_member_that_is_off_at_a_higher_cost():
    world, up = Payers(3, 4, BY_GRANT), [0, 1, 2]
    world.grant(300)
    order = world.order(195)
    with pytest.raises(Refusal):
        world.apply(world.pay(order, up))
    world.apply(world.pay(order, up, world.approvals(order, up)))
    world.restart(world.members[0])
    assert world.tags(world.order(1), [0]) == {"policy-grant-sum"}


def demanded_with_one_off(world, order):
    """Show member 0 the approvals of all members but the last, and return whom its verdict demands."""
    [reply] = world.asked(order, [0], (order.request,) * 3)
    return reply.verdict.beside


@pytest.mark.parametrize("is_booked", [True, False])
@pytest.mark.parametrize(
    ("sum_sats", "payments", "demanded"), [(300, 2, ()), (299, 2, EVERYONE), (300, 1, EVERYONE)]
)
def test_a_member_does_without_another_only_if_the_grant_has_the_higher_cost_left(
    sum_sats, payments, demanded, is_booked
):
    world = Payers(3, 4, BY_GRANT)
    world.grant(sum_sats, payments)
    order = world.order(195)
    if is_booked:
        assert world.tags(order, [0]) == {None}
    assert demanded_with_one_off(world, order) == demanded


@pytest.mark.parametrize("stop", ["freeze", "revoke"])
def test_a_payment_goes_on_demanding_every_member_after_a_freeze_or_the_end_of_its_grant(stop):
    world = Payers(3, 4, BY_GRANT)
    world.grant(900)
    order = world.order(200)
    world.commit(world.pay(order))
    [grant] = world.members[0].node.judge.grants.of(world.wallet_id)
    world.nodes.answer("node0", Freeze(world.wallet_id) if stop == "freeze" else GrantEnded(grant.id))
    assert demanded_with_one_off(world, order) == EVERYONE


def test_a_host_that_repeats_its_request_to_do_without_a_member_fills_no_disk():
    world = Payers(3, 4, BY_GRANT)
    world.grant(900)
    order, disk = world.order(200), world.members[0].seat.disk
    assert demanded_with_one_off(world, order) == ()
    stored = len(disk)
    assert (demanded_with_one_off(world, order), len(disk)) == ((), stored)


@pytest.mark.parametrize(("cap_msat", "tag"), [(13_000, None), (13_001, UNDECIDED)])
def test_a_grant_replaces_the_owner_only_up_to_the_default_cap_on_fees(cap_msat, tag):
    world = Payers(text=ASKS.replace("channels: {", "channels: {payments: {fee: 100sat}, "))
    world.grant(900)
    assert world.tags(world.order(100, cap=cap_msat)) == {tag}


def test_a_member_reports_the_rest_of_the_whole_grant():
    world = Payers(3, 4, BY_GRANT)
    world.grant(900)
    assert pay_all(world, [world.order(200)]) == 200
    node = world.members[0].node
    [grant] = node.judge.grants.of(world.wallet_id)
    assert node.judge.left_of(grant, node.keygen.wallets[world.wallet_id]).sum_sats == 700


def test_a_velocity_limit_counts_paid_payments_for_its_window_and_open_ones_beyond():
    world = Payers(text=policy(APPROVE, "[{window: 24h, sum: 2_000sat}]"))
    assert pay_all(world, [world.order(495)]) == 495
    assert world.tags(world.order(500)) == {None}
    assert world.tags(world.order(1, cap=0)) == {"policy-velocity-sum"}
    world.nodes.advance(DAY_MS + 60_000)
    assert world.tags(world.order(995)) == {"policy-velocity-sum"}
    assert world.tags(world.order(490)) == {None}


@pytest.mark.parametrize("is_logged", [True, False])
def test_a_payment_whose_preimage_is_out_stays_booked_although_the_log_says_that_nothing_was_sent(is_logged):
    """The peer took the HTLC on chain, the host kept the close out of the log, and the peer then failed the HTLC."""
    world, preimage = Payers(text=policy(APPROVE)), b"p" * 32
    terms = InvoiceTerms(900_000, hash_of(preimage), bytes(32), world.nodes.now.wall_ms // 1000, 3_600, "")
    order, member = world.order(invoice=write_invoice(node_key(), "regtest", terms)), world.members[0]
    world.commit(world.pay(order))
    booked = world.used()
    if not is_logged:
        member.ask(ShowPreimage(preimage))
    member.ask(ShowEnded(world.proof(End(order.payment, 0, preimage if is_logged else None))))
    assert world.used() == booked
    assert None not in world.tags(world.order(invoice=order.invoice), [0])


def test_a_longer_window_finds_the_payments_that_snapshots_have_archived():
    world = Payers(text=policy(APPROVE, "[{window: 1h, sum: 2_000sat}]"))
    member = world.members[0]
    for _ in range(3):
        assert pay_all(world, [world.order(900)]) == 900
        world.nodes.advance(DAY_MS)
        world.nodes.snapshot(member.name)
    world.restart(member)
    assert world.used() < (2_700, 3, 0)
    world.adopt(member, policy(APPROVE, "[{window: 7d, sum: 5_500sat}]"))
    assert world.tags(world.order(51, cap=0), [0]) == {"policy-velocity-sum"}
    assert world.tags(world.order(50, cap=0), [0]) == {None}


def test_a_payee_counts_as_paid_before_only_after_a_success():
    world = Payers(
        text=policy(
            "{name: known, when: {paid_before: true}, then: approve}, " + APPROVE.replace("approve", "ask")
        )
    )
    for ends in (world.fail, world.succeed):
        order = world.order()
        assert world.tags(order) == {UNDECIDED}
        world.owners_say(order, yes=True)
        world.pay(order)
        ends(order)
    assert world.tags(world.order(), [1]) == {None}
    world.nodes.snapshot(world.members[0].name)
    world.restart(world.members[0])
    assert world.tags(world.order()) == {None}
    assert world.tags(world.order(invoice=world.invoice(1_000, node_key(8)))) == {UNDECIDED}


def test_an_invoice_that_a_swap_pays_gets_no_verdict():
    world = Payers()
    order, member = world.order(), world.members[0]
    locked = SwapLocked(0, order.payment.payment_hash, 500, ((bytes(32), 0),), ())
    world.nodes.perform(
        member.name,
        member.node.visited(lambda turn: turn.store(locked, bytes(32)), world.nodes.now, bytes(32)),
    )
    assert world.tags(order, [0]) == {"policy-invoice-twice"}


def test_a_member_keeps_and_replays_no_payment_that_has_ended():
    world = Payers(text=policy(APPROVE, "[{window: 24h, sum: 1btc}]"))
    member, kept = world.members[0], []
    for _ in range(3):
        orders = [world.order() for _ in range(20)]
        member.batch(*(AskPayment(order.request) for order in orders))
        world.succeed(*orders)
        world.nodes.snapshot(member.name, kept_ms=3_600_000)
        tickets = member.node.signing.tickets
        kept.append(
            (len(tickets.whole) + len(tickets.ended), len(list(world.nodes.chain(member.name).standing())))
        )
    assert [tickets for tickets, _ in kept] == [0, 0, 0]
    assert kept[2][1] - kept[1][1] <= 1
    world.restart(member)
    assert world.used(0, Scope.recipient(PAYEE)) == (6_000, 60, 0)
