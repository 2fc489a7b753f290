"""A member stores and signs nothing for a payment whose request, approvals or circumstances are wrong."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST, TIP
from worlds.lending_members import OPEN, Lenders
from worlds.nested import fresh
from worlds.paying_members import DAY_MS, Payers, policy
from worlds.swaps import locking, swap_for

from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.protocol.members.payment_orders import UNDECIDED, AskLapsed, AskPayment
from cluster.features.channels.signer.paying import payments
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import Kind, Propose, Request
from cluster.protocol.requests.approvals import VERDICT_LIFE_MS
from cluster.protocol.requests.request_store import Quota
from cluster.protocol.requests.subject import describe
from cluster.signer.judge.chain_report import WalletOnChain
from cluster.signer.node.owner_commands import Suspend
from cluster.signer.node.signing.orders import SIGNER_DOUBTED
from lightning.log.steps import Pay
from policy.judging.facts import CoinFacts
from policy.judging.lightning.channel_tags import LOOP_RETURNED, PAYMENT_LAPSED, PAYMENT_REQUEST
from policy.judging.tags import QUORUM_NODES
from taproot import CHANGE, OutPoint, WalletPath

NEEDS_APPROVALS = policy(
    "{name: a, when: {pays_only: anyone}, then: approve, quorum: {never_only: [[role0, role1, role2]]}}"
)


@pytest.fixture
def world():
    return Payers()


def refusal(world, order):
    """Return the tag with which the first member refuses an order, after checking that it has stored nothing."""
    member = world.members[0]
    world.nodes.tick(member.name)
    stored = len(member.seat.disk)
    tag = member.refusal(order)
    assert member.seat.disk[stored:] == []
    return tag


# The request.


def test_an_expired_request_is_not_even_stored(world):
    order = world.order()
    world.nodes.advance(DAY_MS + 1)
    assert refusal(world, AskPayment(order.request)) == "request-expired"


def proposed(world, wallet, body):
    """Open a request at the first member as a coordinator does, and return one with its id for the channel wallet."""
    nodes, member = world.nodes, world.members[0]
    request_id = describe(wallet, body, nodes.seats["client"].identity.public).request_id
    ids = {"wallet_id": wallet.wallet_id, "request_id": request_id}
    request = nodes.signed("client", Kind.REQUEST, HOST, body, DAY_MS, **ids)
    nodes.tell(member.name, Kind.PROPOSE, Propose(request), **ids)
    assert request_id in member.node.signing.tickets.whole
    return nodes.signed("client", Kind.REQUEST, HOST, body, DAY_MS, **ids | {"wallet_id": world.wallet_id})


def test_a_known_request_to_sign_a_transaction_is_no_payment(world):
    swap = swap_for(world.invoice(50_000_000), TIP + 144)
    psbt = locking(world.wallet.public, swap, height=TIP, coin=fresh().hex())
    request = proposed(world, world.wallet, Request(psbt, "", fresh()))
    assert refusal(world, AskPayment(request)) == PAYMENT_REQUEST


def test_a_known_payment_of_another_wallet_is_not_made_from_this_one(world):
    for name in (HOST, "client"):
        world.nodes.restart(name)
    other = world.nodes.make_channel_wallet(1, "second")
    world.nodes.stop(HOST)
    world.nodes.see_chain("node0", dict.fromkeys((world.wallet_id, other.wallet_id), WalletOnChain()))
    request = proposed(world, other, stored_message(world.order().request).body)
    assert refusal(world, AskPayment(request)) == PAYMENT_REQUEST


def test_a_member_states_no_lapse_of_a_payment_that_entered_the_log_without_its_approval(world):
    order = world.order(ahead=0)
    world.commit(Pay(order.payment))
    assert refusal(world, AskLapsed(order.request)) == PAYMENT_LAPSED


# What passes by itself.


def test_a_payment_waits_until_the_chain_backend_reports_this_wallet(world):
    order = AskPayment(world.order().request)
    world.nodes.see_chain("node0")
    assert refusal(world, order) == NOT_READY
    world.wake(world.members[0])
    assert world.members[0].refusal(order) is None


def test_a_payment_waits_while_its_client_has_too_many_open_requests(world):
    world.members[0].node.signing.tickets.quota = Quota(open=1)
    asking, order = world.order(60_000), world.order()
    assert world.tags(asking, [0]) == {UNDECIDED}
    assert refusal(world, AskPayment(order.request)) == NOT_READY
    world.fail(asking)
    assert world.tags(order, [0]) == {None}


def test_a_payment_waits_while_too_many_are_booked_and_have_not_ended(world, monkeypatch):
    monkeypatch.setattr(payments, "MAX_OPEN", 1)
    first, order = world.order(), world.order()
    world.pay(first)
    assert refusal(world, AskPayment(order.request)) == NOT_READY
    world.succeed(first)
    assert world.tags(order, [0]) == {None}


# Other members' approvals.


def suspended(world, approval):
    world.nodes.answer("node0", Suspend(approval.header.sender))
    return approval.signed


def expired(world, approval):
    world.nodes.advance(VERDICT_LIFE_MS + 1)
    return approval.signed


def of_another_spend(world, approval):
    ids = {"wallet_id": world.wallet_id, "request_id": approval.header.request_id}
    return world.nodes.signed("node3", Kind.VERDICT, HOST, replace(approval.body, spend_id=fresh()), **ids)


@pytest.mark.parametrize(
    ("spoil", "tag"), [(suspended, SIGNER_DOUBTED), (expired, UNDECIDED), (of_another_spend, QUORUM_NODES)]
)
def test_only_a_trusted_members_fresh_approval_of_this_payment_makes_a_quorum(spoil, tag):
    world = Payers(3, 4, NEEDS_APPROVALS)
    order = world.order()
    spoiled = spoil(world, world.approval(order, 3)[Kind.VERDICT])
    assert refusal(world, AskPayment(order.request, (*world.approvals(order, [0, 1]), spoiled))) == tag
    assert world.used() == (0, 0, 0)


# The return of a loop out.


def test_a_return_pays_no_debt_until_the_clock_is_confirmed():
    world = Lenders()
    order, member = world.paid(), world.members[0]
    member.restart()
    proof = world.mined(order, *world.claimed(order))
    assert (refusal(world, proof), world.debts().owed_sats) == (NOT_READY, OPEN)
    world.wake(member)
    world.show(world.mined(order, *world.claimed(order)))
    assert world.debts().owed_sats == 0


def test_a_return_to_an_address_beyond_the_gap_limit_pays_no_debt():
    world = Lenders()
    order, public = world.paid(), world.wallet.public
    lockup, claim = world.claimed(order)
    script = public.script(WalletPath(CHANGE, 2 * public.gap_limit))
    claim = replace(claim, outputs=(replace(claim.outputs[0], script=script),))
    proof, coins = world.mined(order, lockup, claim), {OutPoint(claim.txid(), 0): CoinFacts(1, 0)}
    world.nodes.see_chain("node0", {world.wallet_id: WalletOnChain(coins=coins)})
    assert (refusal(world, proof), world.debts().owed_sats) == (LOOP_RETURNED, OPEN)
