"""A member's verdicts on payments, its bookings, and what a hostile host or a stolen client can do with them."""

import pytest
from msgspec.structs import replace
from worlds import swaps
from worlds.channel_members import OTHER, TIP
from worlds.nested import fresh
from worlds.paying_members import DAY_MS, Payers, policy

from cluster.features.channels.protocol.members.orders import BEHIND, NOT_READY
from cluster.features.channels.protocol.members.payment_orders import (
    UNDECIDED,
    AskLapsed,
    AskPayment,
    ShowEnded,
)
from cluster.protocol.messages.kinds import Decision, Final, Kind, NonceRequest, Order, Request, SignedMessage
from cluster.signer.node.owner_commands import Freeze
from lightning.log.certificates import check_verdicts
from lightning.log.steps import End, Lapsed, Pay
from lightning.values import Refusal

APPROVE = "{name: all, when: {pays_only: anyone}, then: approve}"
TWICE, HEIGHT, REQUEST = "policy-invoice-twice", "policy-payment-height", "policy-payment-request"


@pytest.fixture
def world():
    return Payers()


def test_the_ready_policy_approves_a_small_invoice_and_books_it_with_its_fee_cap_once(world):
    order = world.order(100.5)
    step = world.pay(order)
    world.restart(world.members[0])
    assert world.pay(order) == step
    assert world.used() == (106, 1, 5)
    world.commit(step)
    assert world.state.payments[0].is_approved


def test_the_ready_policy_asks_above_its_amount_and_beyond_its_daily_sum(world):
    assert world.tags(world.order(50_001)) == {UNDECIDED}
    orders = [world.order(50_000, cap=0) for _ in range(4)]
    assert [world.tags(order) for order in orders] == [{None}] * 4
    world.succeed(*orders)
    assert world.tags(world.order(1, cap=0)) == {UNDECIDED}
    world.nodes.advance(DAY_MS + 60_000)
    assert world.tags(world.order(50_000)) == {None}


def test_a_success_lowers_the_booking_and_a_failure_releases_it(world):
    paid, failed = world.order(100, cap=9_000), world.order(700)
    world.commit(world.pay(paid), world.pay(failed))
    assert world.used() == (814, 2, 14)
    world.commit(End(failed.payment))
    world.succeed(paid, fee_msat=1_001)
    assert world.used() == (102, 1, 2)
    for _ in range(2):
        world.succeed(paid)
        world.nodes.snapshot(world.members[0].name)
        world.restart(world.members[0])
        assert world.used() == (102, 1, 2)


@pytest.mark.parametrize(
    ("changes", "tag"),
    [
        ({"cap": 13_001}, "policy-payment-fee"),
        ({"last_block": TIP + 2_017}, "policy-payment-expiry"),
        ({"last_block": TIP}, "policy-payment-expiry"),
        ({"ahead": -1}, HEIGHT),
        ({"ahead": 1_025}, BEHIND),
        ({"sender": OTHER}, REQUEST),
    ],
)
def test_an_order_beyond_the_limits_is_refused_and_books_nothing(world, changes, tag):
    assert world.tags(world.order(**changes)) == {tag}
    assert world.used() == (0, 0, 0)
    assert world.tags(world.order(cap=13_000, last_block=TIP + 2_016, ahead=1_024)) == {None}


def test_an_expired_invoice_or_request_is_refused(world):
    short, late = world.order(invoice=world.invoice(1_000, life_s=60)), world.order()
    world.nodes.advance(61_000)
    assert world.tags(short) == {"policy-invoice-expired"}
    world.nodes.advance(DAY_MS)
    assert world.tags(late) == {"request-expired"}


def test_only_the_host_gets_a_verdict_and_only_on_a_signed_order_for_this_wallet(world):
    member, order = world.members[0], world.order()
    psbt = world.nodes.signed(
        "client", Kind.REQUEST, OTHER, Request(b"psbt\xff", "", fresh()), wallet_id=world.wallet_id
    )
    foreign = world.nodes.signed("client", Kind.REQUEST, OTHER, Request(b"", "", fresh()), wallet_id=fresh())
    for request in (psbt, foreign, SignedMessage(order.request.letter, bytes(64))):
        assert member.refusal(AskPayment(request)) == REQUEST
    assert member.refusal(AskPayment(order.request), OTHER) == "channel-not-the-host"


def test_a_restarted_member_defers_a_payment_until_it_sees_the_chain(world):
    order, member = world.order(), world.members[0]
    member.restart()
    assert world.tags(order, [0]) == {NOT_READY}
    assert world.approval(order, 0)[Kind.VERDICT].body.decision is Decision.WAIT
    world.wake(member)
    assert world.tags(order, [0]) == {None}


def test_a_freeze_stops_new_payments_but_not_one_that_the_log_has_approved(world):
    order = world.order()
    step = world.pay(order)
    world.commit(step)
    world.nodes.answer(world.members[0].name, Freeze(world.wallet_id))
    assert world.tags(world.order(), [0]) == {"policy-frozen"}
    assert world.pay(order) == step


# One invoice, one payment.


@pytest.mark.parametrize("archives", [False, True])
def test_an_invoice_is_paid_again_only_after_a_certified_failure(world, archives):
    def again():
        for member in world.members if archives else ():
            world.nodes.snapshot(member.name)
            world.restart(member)
        return world.order(invoice=first.invoice)

    first = world.order()
    step = world.pay(first)
    assert world.tags(again()) == {TWICE}
    world.fail(first)
    second = again()
    assert world.tags(second) == {None}
    with pytest.raises(Refusal):
        world.apply(step)
    world.succeed(second)
    assert world.tags(again()) == {TWICE}
    assert world.tags(first) == world.tags(second) == {HEIGHT}
    assert world.used() == (100, 1, 0)


def test_a_booking_is_released_only_by_the_certified_end_of_exactly_its_payment(world):
    order, member = world.order(), world.members[0]
    world.pay(order)
    world.fail(order._replace(payment=replace(order.payment, last_height=order.payment.last_height + 1)))
    member.ask(ShowEnded(world.proof(End(replace(order.payment, id=fresh())))))
    assert member.refusal(ShowEnded(world.proof(End(order.payment), by=[0, 1]))) == "policy-log-certificate"
    assert world.used() == (105, 1, 5)


def test_money_that_was_sent_without_a_preimage_is_no_failure(world):
    order = world.order()
    world.pay(order)
    world.members[0].ask(ShowEnded(world.proof(End(order.payment, 40_000))))
    assert world.used() == (40, 1, 0)
    assert world.tags(world.order(invoice=order.invoice), [0]) == {TWICE}


def test_a_member_that_missed_the_end_reports_it_and_defers_a_retry():
    world = Payers(3, 4)
    order, sleeper = world.order(), world.members[3]
    world.pay(order)
    world.fail(order, by=[0, 1, 2], told=world.everyone)
    assert sleeper.report().unsettled == (order.payment.id,)
    retry = world.order(invoice=order.invoice)
    assert world.tags(retry, [3]) == {NOT_READY}
    sleeper.ask(ShowEnded(world.proof(End(order.payment))))
    assert sleeper.report().unsettled == ()
    assert world.tags(retry, [3]) == {None}


# Lapsing.


def test_members_state_a_lapse_only_after_the_last_height_and_never_of_a_payment_in_the_log(world):
    unseen, withheld, entered = (world.order(ahead=1) for _ in range(3))
    world.pay(withheld)
    world.commit(world.pay(entered))
    assert world.members[0].refusal(AskLapsed(unseen.request)) == BEHIND
    world.commit()
    assert world.used() == (105, 1, 5)
    for order in (unseen, withheld):
        verdicts = [member.ask(AskLapsed(order.request)).verdict for member in world.members]
        check_verdicts(world.group, Lapsed(order.payment), verdicts)
        assert world.tags(order) == {HEIGHT}
    assert world.members[0].refusal(AskLapsed(entered.request)) == "policy-payment-lapsed"


def test_a_member_states_no_lapse_of_a_payment_that_it_approved_and_lost_sight_of():
    world = Payers(3, 4)
    order = world.order(ahead=1)
    world.pay(order)
    for _ in range(2):
        world.commit(by=[0, 1, 2])
    world.tell([3])
    assert world.members[3].refusal(AskLapsed(order.request)) == "policy-payment-lapsed"
    assert world.used(3) == (105, 1, 5)


# People and quorums.


def test_an_owner_is_asked_once_and_the_approval_counts_after_the_last_height(world):
    order, node = world.order(60_000, ahead=0), world.members[0].node
    assert world.tags(order) == world.tags(order) == {UNDECIDED}
    [prompt] = node.questions(world.nodes.now)
    assert "routing fee: at most 5sat" in prompt.lines
    world.commit(Pay(order.payment))
    world.owners_say(order, yes=True)
    world.commit(world.pay(order))
    assert world.used() == (60_005, 1, 5)


def test_a_rejection_covers_every_later_order_for_the_invoice(world):
    order, member = world.order(60_000), world.members[0]
    world.tags(order)
    world.owners_say(order, yes=False, by=[0])
    world.fail(order)
    world.nodes.advance(2 * DAY_MS)
    world.nodes.tick(member.name)
    world.nodes.snapshot(member.name)
    world.restart(member)
    assert world.tags(world.order(invoice=order.invoice, cap=0), [0]) == {"policy-owner-no"}


def test_an_approval_covers_no_order_with_a_higher_fee_cap(world):
    order = world.order(60_000)
    world.tags(order)
    world.owners_say(order, yes=True)
    assert world.tags(world.order(invoice=order.invoice, cap=900_000)) == {UNDECIDED}


def test_the_end_of_a_payment_withdraws_the_question_to_the_owner(world):
    order = world.order(60_000)
    world.tags(order)
    world.fail(order)
    assert not world.members[0].node.questions(world.nodes.now)
    assert world.tags(order) == {"payment-ended"}


def test_a_verdict_counts_only_beside_the_role_that_its_tier_demands():
    world = Payers(
        3, 4, policy("{name: a, when: {pays_only: anyone}, then: approve, quorum: {roles: [role3]}}")
    )
    order = world.order()
    with pytest.raises(Refusal):
        world.apply(world.pay(order, [0, 1, 2]))
    world.apply(world.pay(order, [0, 1, 3]))


def test_other_conditions_need_approvals_that_meet_them():
    tier = (
        "{name: a, when: {pays_only: anyone}, then: approve, quorum: {never_only: [[role0, role1, role2]]}}"
    )
    world = Payers(3, 4, policy(tier))
    order, other = world.order(), world.order()
    assert world.tags(order) == {UNDECIDED}
    assert world.tags(order, [0], world.approvals(order, [0, 1, 2])) == {UNDECIDED}
    assert world.tags(order, [0], world.approvals(other, [0, 1, 3])) == {"approval-request"}
    assert world.used() == (0, 0, 0)
    step = world.pay(order, [0, 1, 2, 3], world.approvals(order, [0, 1, 3]))
    with pytest.raises(Refusal):
        world.apply(replace(step, verdicts=step.verdicts[:3]))
    world.apply(step)


def test_a_payment_gets_ordinary_verdicts_but_never_nonces_or_a_signature(world):
    order, name = world.order(), world.members[0].name
    ids = {"wallet_id": world.wallet_id, "request_id": order.payment.id}
    for _ in ("open", "booked"):
        sent = world.approval(order, 0)
        assert (sent.keys(), sent[Kind.VERDICT].body.decision) == ({Kind.VERDICT}, Decision.APPROVE)
        for kind, body in [
            (Kind.NONCE_REQUEST, NonceRequest(0)),
            (Kind.ORDER, Order((), ())),
            (Kind.FINAL, Final((), (), b"")),
        ]:
            step = world.nodes.tell(name, kind, body, **ids)
            assert not {record.kind for record in step.store} & {"signed", "final"}
            assert not world.members[0].seat.vault._nonces
        world.pay(order, [0])


def test_a_chosen_amount_is_approved_and_booked_by_itself_and_its_hash_is_paid_once():
    world = Payers(text=policy("{name: all, when: {pays_only: anyone}, then: ask}"))
    invoice = swaps.invoice(world.nodes.now.wall_ms // 1000, sats=0, features=1 << 8 | 1 << 14)
    small, large = (world.order(invoice=invoice, msat=msat) for msat in (100_000, 900_000))
    assert world.tags(small) == {UNDECIDED}
    world.owners_say(small, yes=True)
    assert None not in world.tags(large)
    assert world.pay(small).payment.msat == 100_000
    assert world.used()[0] == 105
    world.succeed(small)
    assert world.tags(world.order(invoice=invoice, msat=200_000)) == {"policy-invoice-twice"}
