"""A member goes on after any ordinary restart, and promises nothing after a start that its anchor does not prove."""

import pytest
from worlds.channel_members import Nodes, World

from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.features.channels.signer.part import channels_of
from cluster.features.channels.signer.storing.continuity import NO_ANCHOR_SET, RECORDS_LOST
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import Anchored, Head
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.signer.node.owner_commands import QuarantineEnded
from cluster.signer.peers.heads import REBUILT_MS
from lightning.bolt3.commitment import funding_output
from lightning.log.sessions import our_commitment
from lightning.log.steps import Rename
from lightning.sightings import Closing, Funding, Sight, Trace, watch_of

MISSING = Anchored(fault="/anchor is missing")


def promising_orders(world):
    channel_id, force = world.channel.id, world.close_request(force=True)
    return (
        orders.Propose(world.entry()),
        orders.AskVerdict(world.proposal),
        orders.AskAbandon(channel_id),
        orders.AskSecret(channel_id, 0),
        signing_orders.AskNonces(channel_id, Place.CLOSEE, (0, 1)),
        orders.AskExit(channel_id, force),
    )


def tags(world, member):
    return {getattr(reply, "tag", None) for reply in member.batch(*promising_orders(world))}


def let_peers_answer(world):
    nodes, name = world.nodes, world.members[0].name
    nodes.restart("coord")
    assert nodes.run(lambda: nodes.node(name).heads.settled)
    nodes.stop("coord")


def restored_disk(world, member, copy):
    member.seat.disk[:] = copy
    member.restart()
    assert tags(world, member) == {RECORDS_LOST}
    world.nodes.answer(member.name, QuarantineEnded())


def restored_disk_without_its_anchor(world, member, copy):
    # The peers have heard of no later record, so they confirm the old disk.
    member.seat.disk[:], member.seat.anchor = copy, MISSING
    member.restart()
    assert tags(world, member) == {NOT_READY}
    let_peers_answer(world)
    assert member.node.heads.lineage == 0


def recovered_from_the_seed(world, member, copy):
    wallet = [record for record in copy if record.kind in {"wallet", "copy-confirmed", "wallet-complete"}]
    member.seat.disk[:] = [note(RecoveredRecord(world.nodes.now.wall_ms, confirmed=False), NO_ID), *wallet]
    member.seat.anchor = Anchored(Head(), 0, "")
    member.restart()
    assert tags(world, member) == {RECORDS_LOST}
    world.nodes.tick(member.name, REBUILT_MS)


LOSSES = [restored_disk, restored_disk_without_its_anchor, recovered_from_the_seed]


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize("copied", ["before the first channel", "before the exit"])
def test_a_member_that_may_have_lost_records_never_promises_again(loss, copied):
    world = World()
    member = world.members[0]
    copy = list(member.seat.disk)
    world.open()
    copy = list(member.seat.disk) if copied == "before the exit" else copy
    member.open_exit(world.channel)
    loss(world, member, copy)
    for _ in range(2):
        assert member.node.heads.settled
        member.ask(orders.CatchUp(world.state, world.certificate))
        assert tags(world, member) == {RECORDS_LOST} and "lost records" in member.report().trouble
        world.nodes.snapshot(member.name)
        member.restart()  # the anchor matches again
    assert [notice.code for notice in member.seat.told].count(RECORDS_LOST) == 1


def test_a_member_that_lost_records_still_signs_claims_and_states_no_fact():
    world = World().open()
    member, channel = world.members[0], world.channel
    recovered_from_the_seed(world, member, list(member.seat.disk))
    member.ask(orders.CatchUp(world.state, world.certificate))
    funding = Funding(101, funding_output(channel.terms), False)
    trace = Trace(
        watch_of(world.group, channel), funding, Closing(110, our_commitment(channel, channel.ours[0]).tx)
    )
    member.member.claiming.see(Sight(300, 253, {channel.id: trace}), world.nodes.now)
    report = member.report()
    [claim] = report.claims
    nonces = member.ask(signing_orders.AskClaimNonces(claim, (0, 1))).nonces
    other = world.members[1].ask(signing_orders.AskNonces(channel.id, Place.CLOSER, (0, 1)))
    assert member.ask(signing_orders.SignClaim(claim, (nonces, other.nonces))).psigs and report.facts == ()


def test_a_member_acknowledges_no_first_entry_before_its_start_is_proven():
    world = World()
    member = world.members[0]
    world.nodes.restart(member.name)
    assert (member.refusal(orders.Propose(world.entry())), member.member.membership.pending) == (
        NOT_READY,
        None,
    )


def test_a_member_waits_until_its_start_is_proven():
    world = World().open()
    member = world.members[2]
    world.nodes.restart(member.name)
    assert tags(world, member) == {NOT_READY} and "starting" in member.report().trouble
    member.restart()
    world.commit()
    assert member.report().trouble == ""


def test_a_member_killed_before_it_wrote_the_anchor_goes_on_and_first_writes_it():
    world = World().open()
    member, entry = world.members[0], world.entry()
    anchor, height = member.seat.anchor, len(member.seat.disk)
    ack = member.acknowledge(entry)
    assert member.seat.anchor.head.height == len(member.seat.disk) > height
    member.seat.anchor = anchor
    for _ in range(2):  # and is killed again while it starts
        world.nodes.restart(member.name)
    member.restart()
    assert member.acknowledge(entry) == ack and member.seat.anchor.head.height > height


def test_the_anchor_covers_a_promise_even_if_the_start_is_doubted_in_the_same_commit():
    member = World().members[0]
    nodes = member.world.nodes
    nodes.perform(member.name, member.node.damaged("a record is altered", nodes.now, nodes.entropy()))
    assert not member.node.heads.settled and member.seat.anchor.head == member.node.head


def test_a_start_without_the_anchor_does_no_harm_if_the_anchor_returns_before_it_is_rewritten():
    world = World().open()
    member = world.members[0]
    anchor = member.seat.anchor
    for absent, tag in ((MISSING, NOT_READY), (Anchored(), NO_ANCHOR_SET)):
        member.seat.anchor = absent
        member.restart()
        assert tags(world, member) == {tag}
    let_peers_answer(world)
    assert tags(world, member) == {NO_ANCHOR_SET}
    member.seat.anchor = anchor
    member.restart()
    world.commit(Rename(world.channel.id, world.named()))


def test_a_wallet_that_is_made_after_a_loss_is_not_affected():
    nodes = Nodes()
    old = nodes.make_channel_wallet(0, "old")
    del nodes.seats["node0"].disk[-1:]
    nodes.restart("node0")
    nodes.answer("node0", QuarantineEnded())
    nodes.start("node0")
    new = nodes.make_channel_wallet(1, "new")
    nodes.run(ms=3_000)
    for _ in range(2):
        members = channels_of(nodes.node("node0")).members
        memberships = [members[wallet.wallet_id].membership for wallet in (old, new)]
        assert [(each.is_ready, len(each.state.returns)) for each in memberships] == [(True, 1), (True, 0)]
        nodes.snapshot("node0")
        nodes.start("node0")
