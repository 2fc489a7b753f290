"""A member does not repeat its verdict on a payment that was stopped, but keeps the booking."""

from functools import partialmethod

import pytest
from worlds import channel_members
from worlds.channel_gate import GateWorld
from worlds.channel_members import HOST, OTHER
from worlds.paying_members import DAY_MS, Payers, node_key, policy
from worlds.policed import PolicedWorld
from worlds.rejecting import hand, rejection
from worlds.tagged import TAG, TOKEN

from cluster.devices.tag_stops import TagStop
from cluster.features.channels.protocol.members.payment_orders import AskLapsed
from cluster.protocol.messages.changes.tags import TAG_WITHDRAWN, TOKEN_REVOKED, Tags
from cluster.protocol.messages.kinds import ApproverReply, Decision, Kind, PersonRelay
from cluster.protocol.requests.precedents import payees_of
from cluster.signer.node.owner_commands import Freeze, NothingToAnswer, Suspend, Thaw
from cluster.signer.node.signing.orders import SIGNER_DOUBTED
from lightning.log.steps import End, Pay
from policy.judging.lightning.channel_tags import CLIENT, FROZEN


def suspend(world, name):
    world.nodes.answer("node0", Suspend(world.nodes.seats[name].identity.public))


def archive(world):
    world.nodes.snapshot("node0")
    world.restart(world.members[0])


STOPS = {
    "policy-frozen": lambda world, order: world.nodes.answer("node0", Freeze(world.wallet_id)),
    "request-suspended": lambda world, order: suspend(world, "client"),
    SIGNER_DOUBTED: lambda world, order: suspend(world, "node1"),
    "policy-owner-no": lambda world, order: world.owners_say(order, yes=False, by=[0]),
}


@pytest.mark.parametrize("code", STOPS)
def test_a_stopped_payment_gets_no_verdict_and_stays_booked_until_its_end(code):
    world = Payers()
    order = world.order(ahead=1)
    world.pay(order)
    archive(world)
    STOPS[code](world, order)
    world.commit(Pay(order.payment))
    for _ in range(2):
        assert world.tags(order, [0]) == {code}
        verdict = world.approval(order, 0)[Kind.VERDICT].body
        assert (verdict.decision, verdict.codes) == (Decision.REFUSE, (code,))
        archive(world)
    world.commit()
    assert world.members[0].batch(AskLapsed(order.request))[0].tag == "policy-payment-lapsed"
    assert world.used() == (105, 1, 5)
    world.commit(End(order.payment))
    archive(world)
    assert world.used() == (0, 0, 0)


@pytest.mark.parametrize("code", STOPS)
def test_a_verdict_that_a_hostile_host_has_kept_still_pays_and_is_counted_once(code):
    world = Payers()
    order = world.order()
    step = world.pay(order)
    STOPS[code](world, order)
    world.commit(step)
    assert world.pay(order) == step
    with pytest.raises(NothingToAnswer):
        world.owners_say(order, yes=False, by=[1])
    world.succeed(order)
    for _ in range(2):
        archive(world)
        assert world.used() == (100, 1, 0)


def test_a_thaw_and_the_suspension_of_an_outsider_leave_the_verdict():
    world = Payers()
    order = world.order()
    step = world.pay(order)
    world.nodes.answer("node0", Freeze(world.wallet_id))
    world.nodes.answer("node0", Thaw(world.wallet_id))
    suspend(world, OTHER)
    assert world.pay(order) == step


@pytest.fixture
def company(monkeypatch):
    """Return members whose payments need one treasurer."""
    people = {"ann": ("treasurer",), "bob": ("treasurer",), "eve": ("auditor",)}
    monkeypatch.setattr(PolicedWorld, "__init__", partialmethod(PolicedWorld.__init__, people=people))
    monkeypatch.setattr(channel_members, "made", channel_members.made.__wrapped__)
    return Payers(
        text=policy("{name: all, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 1}}}}")
    )


def says(world, name, order, *, yes):
    spend_id = world.approval(order, 0)[Kind.VERDICT].body.spend_id
    if not yes:
        tickets = world.nodes.node("node0").signing.tickets
        ticket, trace = tickets.whole.get(order.payment.id), tickets.trace(order.payment.id)
        subject = ticket.subject if ticket else tickets.precedents.read_ended(trace)
        hand(world.nodes, "node0", rejection(world.nodes, name, subject, payees_of(subject)))
        return
    ids = {"wallet_id": world.wallet_id, "request_id": order.payment.id}
    body = ApproverReply(spend_id, yes, world.nodes.now.wall_ms)
    reply = world.nodes.signed(name, Kind.PERSON_SAYS, HOST, body, DAY_MS, **ids)
    world.nodes.tell("node0", Kind.PERSON_RELAY, PersonRelay(reply), **ids)


def test_an_approver_whom_the_policy_asks_stops_it_by_a_rejection_or_by_being_suspended(company):
    rejected, void, later = (company.order() for _ in range(3))
    for order in (rejected, void):
        says(company, "ann", order, yes=True)
        assert company.tags(order, [0]) == {None}
    says(company, "eve", rejected, yes=False)
    assert company.tags(rejected, [0]) == {None}
    says(company, "bob", rejected, yes=False)
    archive(company)
    assert company.tags(rejected, [0]) == {"policy-person-no"}
    suspend(company, "ann")
    for name in ("ann", "bob"):
        says(company, name, later, yes=True)
    for _ in range(2):
        assert [company.tags(order, [0]) for order in (void, later)] == [{"request-suspended"}, {None}]
        archive(company)


@pytest.mark.parametrize("is_booked", [False, True])
def test_a_rejection_covers_the_next_invoice_of_the_same_node(company, is_booked):
    key = node_key()
    rejected, later = (company.order(invoice=company.invoice(msat, key)) for msat in (100_000, 101_000))
    if is_booked:
        says(company, "ann", rejected, yes=True)
        assert company.tags(rejected, [0]) == {None}
    says(company, "bob", rejected, yes=False)
    archive(company)
    says(company, "ann", later, yes=True)
    assert company.approval(later, 0)[Kind.VERDICT].body.report.people == ("bob",)
    assert company.tags(later, [0]) != {None}
    says(company, "bob", later, yes=True)
    assert company.tags(later, [0]) == {None}
    repeat = company.order(invoice=company.invoice(101_000, key))
    assert company.approval(repeat, 0)[Kind.VERDICT].body.report.repeat_of == later.payment.id[:4]


def test_a_verdict_on_a_new_channel_is_not_repeated_in_a_freeze_or_for_a_suspended_client():
    world = GateWorld()
    ask = world.ask(world.proposal())
    stops = {"node0": Freeze(world.id), "node1": Suspend(world.seats["client"].identity.public)}
    for (name, stop), tag in zip(stops.items(), (FROZEN, CLIENT), strict=True):
        assert world.order(name, ask).verdict
        world.answer(name, stop)
        assert world.order(name, ask).tag == tag


@pytest.mark.parametrize(
    ("stop", "code"), [(TagStop(TOKEN), TOKEN_REVOKED), (TagStop(TAG, b"p" * 16), TAG_WITHDRAWN)]
)
def test_a_stopped_tag_gets_no_verdict_whether_the_payment_is_booked_or_new(stop, code):
    world = Payers()
    tags = Tags(TOKEN, (TAG,), ())
    booked = world.order(tags=tags)
    assert world.tags(booked, [0]) == {None}
    nodes = world.nodes
    for name in ("coord", "client"):
        nodes.restart(name)
    nodes.perform("client", nodes.client.sign_stops([stop], nodes.now, nodes.entropy())[1])
    assert nodes.run(lambda: len(stop.confirming_nodes(nodes.client.board)) == len(nodes.node_names))
    assert world.tags(booked) == {code}
    archive(world)
    assert world.tags(booked, [0]) == {code}
