"""Get, reuse or do without real members' verdicts on a forward."""

import pytest
from worlds.channel_members import TIP
from worlds.forwarding_members import CHANNEL_SATS, FORWARD_SATS, OFF, Forwarders

from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.protocol.members.orders import BEHIND, AskExit, Propose
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.closing.exits import NOT_APPROVED
from cluster.signer.node.owner_commands import Freeze
from lightning.log.state import Fail
from lightning.log.steps import StartForward, Unforward
from lightning.log.tags import Tag
from policy.judging.lightning import channel_tags as tags


def refusals(world, order):
    return {member.refusal(order) for member in world.members}


def entering(world, *steps):
    return refusals(world, Propose(world.entry(*steps)))


def test_a_refused_forward_reaches_no_commitment_and_closes_no_channel():
    world = Forwarders()
    world.adopt(world.members[2], OFF)
    forward = world.start()
    assert world.tag(forward, 2) == tags.NO_ROUTING
    given = tuple(member.ask(AskForward(forward.id)).verdict for member in world.members[:2])
    for verdicts in (given, (*given, given[0])):
        assert entering(world, world.sending(forward, verdicts)) == {Tag.LOG_VERDICTS}
    world.up().update(Fail(forward.incoming.id, 0), before=(Unforward(forward.id),))
    world.see(forward.incoming.expiry + 10)
    for key in forward.channels:
        assert refusals(world, AskExit(key)) == {NOT_APPROVED}


def test_verdicts_serve_once_and_not_after_unforward():
    world = Forwarders()
    first = world.start(htlc := world.incoming())
    kept = world.judged(first)
    world.commit(Unforward(first.id))
    assert entering(world, world.sending(first, kept)) == {Tag.HTLC_ONE_USE}
    assert entering(world, StartForward(first)) == {Tag.ONCE}
    second = world.start(htlc)
    assert entering(world, world.sending(second, kept)) == {Tag.LOG_VERDICTS}
    world.commit(sign := world.sending(second, world.judged(second)))
    world.deliver(sign)
    world.exchange()
    assert world.tag(second) == Tag.HTLC_ONE_USE
    assert entering(world, world.sending(second, *sign.verdicts)) == {Tag.HTLC_ONE_USE}


def test_kept_verdicts_close_the_outgoing_channel_long_before_the_incoming_htlc_expires():
    world = Forwarders()
    world.judged(forward := world.start())
    world.set_policy(OFF)
    world.see(forward.expiry + 1)
    assert refusals(world, AskExit(forward.channel)) == {NOT_APPROVED}
    world.see(forward.expiry + 2)
    assert refusals(world, AskExit(forward.channel)) == {None}


def test_no_verdict_comes_before_the_certificate_past_a_hidden_close_or_against_the_present_policy():
    world = Forwarders()
    forward = world.forward_of(world.incoming())
    order = AskForward(forward.id)
    world.commit(StartForward(forward), told=())
    assert refusals(world, order) == {BEHIND}
    world.tell(world.everyone)
    for link in (world.upstream, world.downstream):
        world.see(closed=[link])
        assert refusals(world, order) == {tags.ROUTING_IN_TIME}
    world.see()
    for stop in (
        lambda: world.set_policy(OFF),
        lambda: world.allow(more="receive_only: true"),
        lambda: world.command(Freeze(world.wallet_id)),
    ):
        world.allow()
        assert refusals(world, order) == {None}
        stop()
        assert refusals(world, order) == {tags.NO_ROUTING}


def test_an_approved_forward_with_the_hash_of_our_invoice_opens_no_lock():
    world = Forwarders()
    invoice = world.invoice()
    forward = world.start(htlc := world.incoming(payment_hash=invoice.payment_hash))
    world.commit(world.sending(forward, world.judged(forward)))
    assert entering(world, world.up().accepting(invoice, htlc.id)) == {Tag.HTLC_ONE_USE}
    assert refusals(world, AskPreimage(invoice.payment_hash)) == {Tag.PREIMAGE_PAID}


def test_only_a_forward_that_may_be_approved_binds_coins_even_after_both_channels_have_closed():
    world, enough = Forwarders(), 2 * CHANNEL_SATS + FORWARD_SATS
    forward, short = world.start(), (enough - 1, 50_000)
    world.see(TIP, short)
    assert world.may_spend_last_coin()
    world.judged(forward)
    world.set_policy(OFF)
    world.commit(Unforward(forward.id), told=())  # a rival could still add it
    world.nodes.snapshot(world.members[0].name)
    world.members[0].restart()
    for closed in ((), (world.upstream, world.downstream)):
        world.see(TIP, (enough, 50_000), closed=closed)
        assert world.may_spend_last_coin()
        world.see(TIP, short, closed=closed)
        assert not world.may_spend_last_coin()
    world.tell(world.everyone)
    assert world.may_spend_last_coin()


@pytest.mark.parametrize(("t", "tag"), [(2, tags.NO_ROUTING), (3, None)])
def test_nothing_is_forwarded_where_one_quorum_can_exit_without_the_other_knowing(t, tag):
    world = Forwarders(t, 4)
    assert world.tag(world.start()) == tag


def test_a_member_that_stops_verifying_witnesses_after_its_verdict_warns_its_owner():
    world = Forwarders()
    assert world.tag(world.start()) is None
    for witnesses, counts in ((False, [1, 0, 0]), (True, [0, 0, 0])):
        world.see(witnesses=witnesses)
        for member in world.members:
            member.report()
        assert [len(member.member.warnings) for member in world.members] == counts
