"""The host keeps a forward's verdicts, its entries or its preimage to itself, and leaves the members alone."""

import pytest
from worlds.channel_fellows import DUTY_MS
from worlds.channel_log import tag_of
from worlds.channel_returns import roll_back
from worlds.forwards_on_chain import ForwardNodes

from cluster.features.channels.protocol.members.orders import AskExit
from cluster.features.channels.signer.chain import outlook
from cluster.features.channels.signer.chain.known_preimages import KnownPreimages
from cluster.features.channels.signer.fellowship.exchange import Exchange
from lightning.log.receiving import EXIT_BLOCKS
from lightning.log.steps import FactKind, Preimage, Rename, Unforward
from lightning.log.tags import Tag


def claims_upstream(world, forward):
    return world.claims(world.up().exits_at(forward.incoming.expiry - EXIT_BLOCKS))


def restart(world, member):
    world.nodes.snapshot(member.name)
    member.restart()


@pytest.mark.parametrize("has_rule", [True, False])
def test_verdicts_that_are_kept_until_the_incoming_htlc_expires_find_the_outgoing_channel_closed(
    monkeypatch, has_rule
):
    if not has_rule:
        monkeypatch.setattr(outlook, "overdue_outgoing", lambda state, tip: set())
    world = ForwardNodes()
    forward = world.start()
    for member in world.members:
        restart(world, member)
    world.nodes.listen()
    ours = world.down().exits_at(forward.expiry + 2)
    if has_rule:
        assert not ours.htlcs
    else:
        world.nodes.mine_to(forward.incoming.expiry)
        world.update(world.adding(forward))
        assert (ours, len(world.channel.theirs[-1].balances.htlcs)) == (None, 1)


def test_a_forward_that_expired_while_all_members_were_off_forces_its_exit():
    world = ForwardNodes()
    forward = world.forward()
    for member in world.members:
        world.nodes.stop(member.name)
    world.nodes.mine_to(forward.expiry + 200)
    for member in world.members:
        member.restart()
    world.nodes.listen()
    assert world.down().exits_at(forward.expiry + 201)


def test_only_a_certified_unforward_ends_the_duty():
    world = ForwardNodes()
    forward, claiming = world.start(), world.members[0].member.claiming
    world.commit(Unforward(forward.id), told=())
    world.nodes.mine_to(forward.incoming.expiry)
    assert claiming.overdue() == set(forward.channels)
    world.tell(world.everyone)
    assert claiming.overdue() == set()


@pytest.mark.parametrize("has_rule", [True, False])
def test_a_member_that_never_heard_of_a_forward_helps_to_end_it_in_both_channels(monkeypatch, has_rule):
    if not has_rule:
        monkeypatch.setattr(Exchange, "_take_log", lambda *args: None)
    world = ForwardNodes(3, 4)
    world.everyone = 0, 1, 2
    forward = world.forward()
    world.nodes.stop("node2")
    world.nodes.listen("node3")
    ours = world.exits_at(forward.expiry + 2)
    assert (ours is not None) == has_rule
    if has_rule:
        assert world.claims(ours)
        world.peer_takes(ours)
        assert claims_upstream(world, forward)


def test_a_restored_member_states_nothing_and_still_claims_upstream():
    world = ForwardNodes()
    old_disk, forward = list(world.members[0].seat.disk), world.forward()
    world.nodes.listen()
    world.peer_takes(world.exits_at(forward.expiry + 2))
    upstream = world.up().exits_at(forward.incoming.expiry - EXIT_BLOCKS)
    world.nodes.stop("node2")
    roll_back(world.nodes, "node0", old_disk)
    assert not world.nodes.blocks.mempool
    assert world.claims(upstream)
    world.nodes.mine(6)
    assert (world.fates(0), world.fates(1)) == ([], [FactKind.HTLC_CLAIMED])


@pytest.mark.parametrize("has_rule", [True, False])
def test_the_preimage_of_an_entry_that_lost_to_a_rival_outlasts_restarts_and_reaches_the_fellows(
    monkeypatch, has_rule
):
    if not has_rule:
        monkeypatch.setattr(KnownPreimages, "displaced", lambda self: [])
    world = ForwardNodes(3, 4)
    forward, victim = world.forward(), world.members[3]
    world.peer_fails()
    world.exchange()
    assert world.fates(3) == [FactKind.HTLC_GONE]
    victim.acknowledge(world.entry(Preimage(world.preimages[forward.payment_hash])))
    restart(world, victim)
    world.commit(by=(0, 1, 2), told=world.everyone)
    restart(world, victim)
    world.nodes.listen().run(ms=5_000)
    assert [world.fates(0), world.fates(3)] == [[] if has_rule else [FactKind.HTLC_GONE]] * 2
    if has_rule:
        world.nodes.stop(victim.name)
        assert claims_upstream(world, forward)


@pytest.mark.parametrize("has_rule", [True, False])
def test_an_exit_with_a_settlement_that_nobody_acknowledged_is_claimed_upstream(monkeypatch, has_rule):
    if not has_rule:
        monkeypatch.setattr(KnownPreimages, "in_opened", lambda self: ())
    world = ForwardNodes()
    forward = world.forward()
    world.peer_settles(forward)
    take = world.take()
    world.nodes.mine_to(forward.expiry + 2)
    replies = [it.ask(AskExit(forward.channel, None, world.entry(take))) for it in world.members[:2]]
    openings = {index: reply.point for index, reply in enumerate(replies)}
    world.nodes.blocks.offer(world.exit_tx(replies[0].commitment, openings))
    restart(world, world.members[0])
    world.nodes.stop("node1")
    world.nodes.mine(6)
    assert world.fates(0) == world.fates(2) == []
    world.nodes.listen()
    assert claims_upstream(world, forward) == has_rule


def test_a_forward_that_goes_well_stores_its_preimage_only_in_the_log():
    world = ForwardNodes()
    forward, claiming = world.forward(), world.members[0].member.claiming
    world.peer_settles(forward)
    world.exchange()
    world.answer_upstream()
    world.nodes.mine_to(forward.incoming.expiry)
    assert (claiming.has_preimage(forward.payment_hash), claiming.overdue()) == (False, set())


def test_kept_verdicts_get_no_signature_while_the_exit_is_kept_from_confirming():
    world = ForwardNodes()
    forward = world.start()
    world.nodes.listen().mine_to(forward.expiry + 2)
    assert world.nodes.run(lambda: world.nodes.blocks.mempool, ms=DUTY_MS)
    restart(world, world.members[0])
    world.commit(sign := world.signing(world.adding(forward)), Rename(forward.channel, world.named()))
    assert tag_of(world.deliver, sign) == Tag.NOT_CLOSED
    world.commit(world.peer.revoke())  # a hostile peer needs no signature for that
    assert tag_of(world.take) == Tag.NOT_CLOSED
