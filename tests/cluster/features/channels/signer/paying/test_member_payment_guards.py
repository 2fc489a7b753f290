"""Payments beside the other things that a member guards: intents, swaps, suspensions and missed entries."""

import pytest
from worlds.channel_members import HOST, TIP
from worlds.nested import fresh
from worlds.paying_members import DAY_MS, PAYEE, Payers, node_key, policy
from worlds.swaps import locking, swap_for

from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.protocol.messages.kinds import Decision, Kind, Propose, Request
from cluster.protocol.records.members import Suspended
from cluster.protocol.requests.intents import sign_intent
from cluster.protocol.requests.subject import describe
from cluster.signer.node.signing.orders import SIGNER_DOUBTED
from lightning.values import Refusal
from taproot import OutPoint

APPROVE = "{name: all, when: {pays_only: anyone}, then: approve}"
SWAPS = policy(APPROVE, "unlimited\n  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}")


def suspend(world, member, name):
    record = Suspended(world.nodes.now.wall_ms, world.nodes.seats[name].identity.public)
    world.nodes.perform(
        member.name, member.node.visited(lambda turn: turn.store(record), world.nodes.now, fresh())
    )


def test_an_intent_pays_one_invoice_of_its_payee_and_amount():
    world = Payers(text=policy(APPROVE, more="intents: required"))
    assert world.tags(world.order(100)) == {"policy-intent"}
    now_ms, coin = world.nodes.now.wall_ms, OutPoint(fresh(), 0)
    times = {"made_at_ms": now_ms, "expires_at_ms": now_ms + DAY_MS // 2, "nonce": fresh()}
    signer = world.nodes._senders["client"]
    intent = sign_intent(signer, world.wallet_id, coin, ((PAYEE, 100),), max_fee_sats=5, **times)
    assert world.tags(world.order(101, intent=intent)) == {"policy-intent-match"}
    assert world.tags(world.order(invoice=world.invoice(100_000, node_key(8)), intent=intent)) == {
        "policy-intent-match"
    }
    assert world.tags(world.order(100, cap=5_001, intent=intent)) == {"policy-intent-fee"}
    first = world.order(100, intent=intent)
    world.pay(first)
    assert world.tags(world.order(100, intent=intent)) == {"policy-intent-spent"}
    world.fail(first)
    again = world.order(invoice=first.invoice, intent=intent)
    world.pay(again)
    world.succeed(again)
    world.nodes.snapshot(world.members[0].name)
    world.restart(world.members[0])
    assert world.tags(world.order(100, intent=intent)) == {"policy-intent-spent"}


def swap_verdict(world, invoice):
    """Return a function that has the first member judge one request for a swap of this invoice."""
    psbt = locking(world.wallet.public, swap_for(invoice, TIP + 144), height=TIP, coin=fresh().hex())
    body, nodes = Request(psbt, "", fresh()), world.nodes
    subject = describe(world.wallet, body, nodes.seats["client"].identity.public)
    ids = {"wallet_id": world.wallet_id, "request_id": subject.request_id}
    propose = Propose(nodes.signed("client", Kind.REQUEST, HOST, body, DAY_MS, **ids))

    def judge():
        nodes.tell(world.members[0].name, Kind.PROPOSE, propose, **ids)
        return world.members[0].node.signing.tickets.whole[subject.request_id].judgement

    return judge


def test_a_swap_is_refused_while_a_channel_may_pay_its_invoice_even_if_it_was_approved_first():
    world = Payers(text=SWAPS)
    failed, paid = world.order(50_000), world.order(50_000)
    earlier = swap_verdict(world, paid.invoice)
    assert earlier().decision is Decision.APPROVE, earlier().reasons
    world.pay(failed), world.pay(paid)
    assert earlier().codes == swap_verdict(world, failed.invoice)().codes == ("policy-invoice-twice",)
    world.fail(failed)
    world.succeed(paid)
    world.nodes.snapshot(world.members[0].name)
    world.restart(world.members[0])
    assert swap_verdict(world, failed.invoice)().decision is Decision.APPROVE
    assert swap_verdict(world, paid.invoice)().codes == ("policy-invoice-twice",)


def test_a_suspended_member_makes_no_quorum_and_a_suspended_client_no_payment():
    world = Payers(3, 4)
    member = world.members[0]
    suspend(world, member, world.members[3].name)
    order = world.order()
    with pytest.raises(Refusal):
        world.apply(world.pay(order, [0, 1, 3]))
    world.apply(world.pay(order, [0, 1, 2]))
    suspend(world, member, world.members[2].name)
    assert world.tags(world.order(), [0]) == {SIGNER_DOUBTED}
    suspend(world, world.members[1], "client")
    assert world.tags(world.order(), [1]) == {"request-suspended"}


def test_a_booking_that_a_sleeper_keeps_stops_neither_a_retry_nor_other_payments():
    world, awake = Payers(3, 4), [0, 1, 2]
    order = world.order(50_000, cap=0, ahead=0)
    world.pay(order)  # the host never enters it, so no proof of its end exists
    world.commit(by=awake, told=awake)
    world.commit(by=awake, told=world.everyone)
    assert [world.used(i)[0] for i in world.everyone] == [0, 0, 0, 50_000]
    retry = world.order(invoice=order.invoice, cap=0)
    assert world.tags(retry, [3]) == {NOT_READY}
    world.apply(world.pay(retry, awake))
    world.nodes.advance(DAY_MS + 60_000)
    assert [world.tags(world.order(50_000, cap=0), [3]) for _ in range(2)] == [{None}] * 2
