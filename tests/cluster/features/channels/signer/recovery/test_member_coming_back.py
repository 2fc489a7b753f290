"""A member that may have lost records comes back by a fresh `back` step, and keeps the promises that it forgot."""

import pytest
from msgspec.structs import replace
from worlds.channel_gate import GateWorld
from worlds.channel_log import tag_of
from worlds.channel_members import World
from worlds.channel_returns import bring_back, lose
from worlds.paying_members import DAY_MS, Payers

from cluster.features.channels.protocol.members import orders, payment_orders
from cluster.features.channels.signer.recovery.coming_back import BACK
from cluster.features.channels.signer.storing.continuity import RECORDS_LOST
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.log import Anchored
from cluster.signer.node.owner_commands import ClockConfirmed, QuarantineEnded
from lightning.log import returning, validator
from lightning.log.certificates import certificate_of
from lightning.log.state import MAX_AHEAD, MAX_ENTRIES_AHEAD
from lightning.log.steps import Entry, Open, Rename
from lightning.log.tags import Tag
from lightning.values import Refusal
from policy.judging.lightning import channel_tags as tags


def restored(t=3, n=4):
    """Return a world with an open channel, and its last member, whose disk is from before that channel."""
    world = World(t, n)
    member = world.members[-1]
    disk = list(member.seat.disk)
    world.open()
    lose(member, disk)
    return world, member, disk


def test_a_member_vouches_again_only_from_the_second_commitment_after_its_return():
    world, member, _ = restored()
    bring_back(world, member)
    assert member.report().back is None and member.seat.told[-1].code == BACK
    world.nodes.snapshot(member.name)
    member.restart()
    for _ in range(2):
        world.commit(world.take())
        assert world.certificate.acks[-1].listed == (world.channel.id,)
    ours = world.channel.ours[-1]
    world.commit(world.take(), by=(0, 1, 3))
    assert world.secret(ours, (0, 1, 3))
    ours = world.channel.ours[-1]
    assert world.exit_tx(ours, world.exit_openings(ours, (0, 1, 3)))


def test_a_member_acknowledges_nothing_until_the_others_have_certified_its_return():
    world, member, _ = restored()
    member.ask(orders.CatchUp(world.state, world.certificate))
    steps = (member.report().back,)
    entry, state = world.entry(*steps), world.apply(*steps)
    acks = tuple(world.members[i].acknowledge(entry) for i in (0, 1))
    assert (
        member.refusal(orders.Propose(entry)) == member.refusal(orders.Propose(entry, acks)) == RECORDS_LOST
    )
    too_few = certificate_of(world.group, entry, state, acks)
    assert member.refusal(orders.CatchUp(state, too_few)) == Tag.LOG_CERTIFICATE
    assert member.member.membership.continuity.is_lost


def test_a_member_asks_only_after_its_quarantine_with_an_anchor_and_a_confirmed_clock():
    world = World(3, 4).open()
    member, nodes = world.members[3], world.nodes
    del member.seat.disk[-1:]
    member.restart()
    assert member.report().back is None and "assent quarantine end" in member.report().trouble
    nodes.answer(member.name, QuarantineEnded())
    assert member.report().back is None
    nodes.answer(member.name, ClockConfirmed())
    assert member.report().back.statement.lineage == member.node.heads.lineage > 0
    member.seat.anchor = Anchored()
    member.restart()
    nodes.answer(member.name, QuarantineEnded())
    assert member.report().back is None and "`anchor:`" in member.report().trouble


def test_a_member_that_missed_its_own_entry_comes_back_by_any_later_state():
    world, member, _ = restored()
    bring_back(world, member, told=(0, 1, 2))
    world.commit(world.take(), by=(0, 1, 2))
    assert member.report().trouble
    world.tell((3,))
    world.commit(by=(0, 1, 3))


@pytest.mark.parametrize("is_lost_again", [False, True], ids=["restart", "second loss"])
def test_a_return_that_is_interrupted_needs_a_new_step_and_no_step_serves_twice(is_lost_again):
    world, member, disk = restored()
    first = member.report().back
    bring_back(world, member, told=(0, 1, 2))
    if is_lost_again:
        lose(member, disk)
    else:
        member.restart()
        world.nodes.answer(member.name, ClockConfirmed())
    world.tell((3,))
    assert member.refusal(orders.Propose(world.entry())) == RECORDS_LOST
    assert tag_of(world.apply, first) == Tag.ONCE
    bring_back(world, member)
    world.commit(by=(0, 1, 3))
    assert [each.count for each in world.state.returns] == [2]


def test_a_back_step_needs_the_signature_of_its_member():
    world, member, _ = restored()
    back = member.report().back
    for forged in (
        replace(back, verdict=replace(back.verdict, member=0)),
        replace(back, statement=replace(back.statement, nonce=bytes(32))),
    ):
        assert tag_of(world.apply, forged) == Tag.LOG_VERDICTS


def test_where_all_must_acknowledge_a_lost_member_goes_last_vouches_for_nothing_and_makes_no_nonce():
    world, member, _ = restored(2, 3)
    member.ask(orders.CatchUp(world.state, world.certificate))
    entry = world.entry(Rename(world.channel.id, world.named(ids=(1, 2))))
    acks = tuple(world.members[i].acknowledge(entry) for i in (0, 1))
    for shown in (acks[:1], acks[:1] * 2, (acks[0], replace(acks[1], signature=bytes(64)))):
        assert member.refusal(orders.Propose(entry, shown)) == Tag.LOG_CERTIFICATE
    assert member.ask(orders.Propose(entry, acks)).ack.listed == (world.channel.id,)
    assert member.member.membership.promises.nonces == () and member.report().back


@pytest.mark.parametrize(("t", "n"), [(2, 3), (3, 4)])
def test_a_member_that_is_back_helps_to_exit_while_a_hostile_one_is_silent(t, n):
    world, member, _ = restored(t, n)
    bring_back(world, member)
    ours = world.channel.ours[-1]
    assert world.exit_tx(ours, world.exit_openings(ours, range(1, n)))


def test_a_member_that_is_back_refuses_old_invoices_and_counts_its_budgets_as_used_up():
    world = Payers(3, 4)
    member, paid = world.members[3], world.order()
    disk = list(member.seat.disk)
    assert world.tags(paid) == {None}
    # Its peers have heard of nothing later, so they confirm this disk, and it starts no new lineage.
    member.seat.disk[:], member.seat.anchor = disk, Anchored(fault="/anchor is missing")
    member.restart()
    world.nodes.restart("spare")
    assert world.nodes.run(lambda: member.node.heads.settled)
    world.nodes.stop("spare")
    world.wake(member)
    bring_back(world, member)
    assert member.node.heads.lineage == 0
    assert world.tags(world.order(invoice=paid.invoice), by=(3,)) == {tags.INVOICE_TWICE}
    world.nodes.advance(2_000)
    assert None not in world.tags(world.order(), by=(3,))
    world.nodes.advance(8 * DAY_MS)
    world.wake(member)
    assert world.tags(world.order(), by=(3,)) == {None}


def test_a_member_never_says_that_a_payment_lapsed_which_it_may_have_approved():
    world = Payers(3, 4)
    member, order = world.members[3], world.order(ahead=1)
    disk = list(member.seat.disk)
    assert world.tags(order, by=(3,)) == {None}
    lose(member, disk)
    bring_back(world, member)
    world.commit()
    assert world.members[0].refusal(payment_orders.AskLapsed(order.request)) is None
    assert member.refusal(payment_orders.AskLapsed(order.request)) == tags.PAYMENT_LAPSED
    [last] = world.state.returns
    beyond = replace(order.payment, last_height=last.height + MAX_AHEAD)
    assert not returning.may_have_approved(world.group, world.state, 3, beyond)


def come_back_in(world, name, disk):
    """Give a node of a `GateWorld` an old disk, and bring it back."""
    anchor, seat = world.node(name).head, world.seats[name]
    world.stop(name)
    seat.disk[:], seat.anchor = disk, Anchored(anchor, 0, "")
    super(GateWorld, world).restart(name)
    world.answer(name, QuarantineEnded())
    world.answer(name, ClockConfirmed())
    world.show_chain()
    if world.certificate is not None:
        world.order(name, orders.CatchUp(world.state, world.certificate))
    member = world.member(name)
    entry = Entry(world.state.height + 1, world.certificate, (member.coming_back.request(),))
    world.state = validator.apply(world.group, world.state, entry)
    acks = [world.order(other, orders.Propose(entry)).ack for other in world.node_names if other != name]
    world.certificate = certificate_of(world.group, entry, world.state, acks)
    for each in world.node_names:
        world.order(each, orders.CatchUp(world.state, world.certificate))
    assert member.membership.is_ready


def test_a_member_neither_funds_nor_gives_up_a_channel_from_before_its_return_and_forgotten_verdicts_are_void():
    world = GateWorld(3, 4)
    psbt, channel_id = world.pending(), world.opening.channel
    disk, proposal = list(world.seats["node3"].disk), world.proposal(we_fund=False)
    verdicts = tuple(world.order(name, world.ask(proposal)).verdict for name in world.node_names[1:])
    assert world.refusal(orders.AskAbandon(channel_id), "node3") is None
    come_back_in(world, "node3", disk)

    decision, codes = world.verdict(psbt, "node3", owner=True)
    assert decision is Decision.REFUSE and tags.ABANDONED in codes
    assert world.refusal(orders.AskAbandon(channel_id), "node3") == tags.ABANDONED
    assert world.member("node3").judging.gate.needs_exit(world.state.channel(channel_id))

    with pytest.raises(Refusal, match="member 3 was restored"):
        world.commit(Open(proposal, verdicts, world._named(0)))
    assert world.refusal(world.ask(proposal), "node3") == Tag.LOG_VERDICTS
    later = replace(proposal, last_height=world.state.height + MAX_ENTRIES_AHEAD)
    world.give(1_000_000)  # it cannot know whether the funding has taken the first coin
    assert world.refusal(world.ask(later), "node3") is None


def test_a_channel_whose_verdict_a_member_forgot_counts_against_its_caps():
    world = GateWorld(3, 4)
    disk = list(world.seats["node3"].disk)
    world.begin(we_fund=False)
    come_back_in(world, "node3", disk)
    assert [each.proposal for each in world.member("node3").judging.decisions.entered()] == [world.opening]
