"""A member's disk is put back to before it had the wallet, without its anchor, and the host gives it the wallet again.

The wallet then looks new to it, although it has made promises. The host has passed on none of its heartbeats.
"""

import pytest
from worlds.channel_changes import MORE, dealt
from worlds.channel_members import HOST, World

from cluster.features.channels.signer.part import channels_of
from cluster.features.channels.signer.storing.continuity import RECORDS_LOST
from cluster.protocol.messages.kinds import KeygenCertificate, Kind
from cluster.protocol.records.log import Anchored
from cluster.signer.peers.heads import HeadHandler

MISSING = Anchored(fault="/anchor is missing")


@pytest.fixture(autouse=True)
def _no_peer_recalls_a_head(monkeypatch):
    monkeypatch.setattr(HeadHandler, "check_own_statement", lambda *args: None)


def put_back_without_the_wallet(world, name):
    seat = world.seats[name]
    world.stop(name)
    del seat.disk[[record.kind for record in seat.disk].index("wallet") :]
    seat.anchor, seat.previous = MISSING, None
    world.restart(name)


@MORE
def test_a_newcomer_that_takes_the_wallet_again_opens_no_revoked_lock():
    """node0 is hostile and node2 sleeps from the hand-over on, so the newcomer's would be the third opening."""
    cluster = dealt()
    certified = cluster.withhold()
    cluster.show(certified, *cluster.node_names)
    channel = certified.state.channels[0]
    cluster.stop("node2")
    cluster.restart(HOST)
    cluster.resume().peer.add(5_000_000)
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert cluster.hosted().parts.log.begun().channels[0].revoked_lock.number >= channel.ours[-1].number

    cluster.tamper = lambda member, order, reply: None
    cluster.hosted().parts.log.lead(False)
    put_back_without_the_wallet(cluster, "new")
    cluster.start("node2")
    cluster.wait(lambda: channels_of(cluster.node("new")) and cluster.node("new").heads.settled)
    cluster.stop(HOST)
    cluster.show(certified, "new")
    [openings] = cluster.exit_openings("node2", "new").values()
    assert not cluster.unlocks(channel, openings | {0: cluster.hostile_opening("node0", channel)})
    assert cluster.member("new").membership.fault().tag == RECORDS_LOST


@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_member_that_is_given_the_end_of_key_generation_again_has_lost_records(is_restarted):
    world = World()
    nodes, member = world.nodes, world.members[0]
    [plan] = member.node.keygen.plans.values()
    wallet = member.member.membership.wallet
    put_back_without_the_wallet(nodes, member.name)
    nodes.restart(HOST)
    assert nodes.run(lambda: member.node.heads.settled)
    nodes.stop(HOST)
    if is_restarted:
        nodes.snapshot(member.name)
        assert member.seat.anchor != MISSING
        nodes.start(member.name)
    certificate = KeygenCertificate(b"", wallet.recovery_data)
    nodes.tell(member.name, Kind.KEYGEN_CERTIFICATE, certificate, request_id=plan.digest)
    for _ in range(2):
        nodes.tick(member.name)
        assert member.member.membership.fault().tag == RECORDS_LOST
        member.restart()
