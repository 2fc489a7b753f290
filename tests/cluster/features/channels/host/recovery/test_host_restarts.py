# tier: all
"""Restarts, lost records and broken connections lose nothing, and cost no exit lock unless a signature needs one."""

import os
from random import Random

import pytest
from worlds.channel_members import HOST
from worlds.channels import COINS_SATS, Cluster
from worlds.wire import rough

from cluster.features.channels.protocol.members.orders import Propose
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.views import Ending
from lightning.wire import messages as wire

BEFORE_SATS, PUSH_SATS = sum(COINS_SATS), 300_000
MESSAGES = {True: {HOST: 165, "node0": 55, "peer": 15}, False: {HOST: 430, "node0": 110, "peer": 30}}
"""By whether we fund, a little more than the messages that each party sends and gets in a channel's life."""

POINTS = [(we_fund, who, at) for we_fund, of in MESSAGES.items() for who in of for at in range(of[who])]
if os.environ.get("ASSENT_STORIES") != "all":
    POINTS = Random(34).sample(POINTS, 16)


def exit_lock(cluster):
    return cluster.channel.next_signers.exit_lock.number


def offered_nonces(cluster):
    return {message.nonces for message in cluster.peer.heard if isinstance(message, wire.ChannelReestablish)}


def reconnect(cluster):
    cluster.cut()
    cluster.connect()
    cluster.wait(lambda: cluster.peer.is_live and not cluster.peer.outbox and not cluster.to_peer)


def try_to_open(cluster, we_fund):
    """Return True if the funding transaction is broadcast."""
    if we_fund:
        if psbt := cluster.begin():
            cluster.pay(psbt)
        return psbt is not None
    cluster.connect()
    cluster.peer.open(1_000_000, PUSH_SATS * 1000)
    return cluster.run(lambda: cluster.blocks.mempool, ms=40_000)


@pytest.mark.parametrize(("we_fund", "victim", "at"), POINTS)
def test_a_restart_at_any_message_loses_nothing(we_fund, victim, at):
    """For the peer, the connection breaks. An opening may fail before coins move, and then succeeds again."""
    cluster, seen = Cluster(*((2, 3) if we_fund else (3, 4)), books=2), []

    def restart_once(*parties):
        seen.extend(party for party in parties if party == victim)
        if victim in parties and len(seen) == at + 1:
            cluster.cut() if victim == "peer" else cluster.restart(victim)

    cluster.on_message = restart_once
    if not try_to_open(cluster, we_fund):
        assert len(seen) > at and cluster.balance_sats() == BEFORE_SATS
        assert all(
            shown.trouble or shown.phase is ChannelPhase.PENDING for shown in cluster.status().channels
        )
        cluster.peer.forget()
        cluster.run(ms=5_000)
        assert try_to_open(cluster, we_fund)
    cluster.confirm()
    if not we_fund:
        cluster.exchange()
    cluster.close()
    cluster.wait(lambda: cluster.peer.closes)
    assert cluster.finish().view.ending is Ending.MUTUAL
    assert cluster.balance_sats() - BEFORE_SATS in ((-900,) if we_fund else (PUSH_SATS, PUSH_SATS - 400))
    assert at < MESSAGES[we_fund][victim] - 1 or len(seen) <= at


@pytest.mark.parametrize("has_nonces", [True, False])
def test_restarts_use_no_exit_lock_until_the_peer_signs(has_nonces):
    cluster = Cluster()
    cluster.connect()
    cluster.peer.open(1_000_000)
    cluster.wait(lambda: cluster.blocks.mempool)
    if not has_nonces:  # the host has yet to ask for those of commitment 1
        cluster.restart("node0")
    cluster.confirm()
    for name in (*cluster.node_names, HOST, *cluster.node_names):
        cluster.restart(name)
        cluster.run(ms=8_000)
        reconnect(cluster)
    assert exit_lock(cluster) == 1 and len(offered_nonces(cluster)) == 1
    cluster.exchange()
    assert exit_lock(cluster) == 1 + 1 + 2


def test_a_sleeping_signer_is_replaced_and_catches_up_later():
    cluster = Cluster(3, 4).accept()
    cluster.stop("node0")
    cluster.exchange()
    assert cluster.channel.next_signers.ids == (1, 2, 3)
    cluster.restart("node0")
    cluster.wait(lambda: cluster.member("node0").membership.state == cluster.hosted().parts.records.state)
    cluster.stop("node1")
    cluster.exchange()
    assert not cluster.channel.must_close


def test_the_host_leaves_its_peers_while_too_few_members_answer():
    cluster = Cluster().open()
    cluster.stop("node2")
    cluster.wait(lambda: cluster.connection is None)
    cluster.run(ms=5_000)
    shown = cluster.shown()
    assert (
        not shown.is_connected and shown.trouble.tag == "members-asleep" and "node2" in shown.trouble.reason
    )
    cluster.restart("node2")
    assert cluster.wait_for(lambda shown: shown.is_connected).trouble is None


def test_lost_repeated_and_late_messages_stop_nothing():
    cluster = Cluster(3, 4).accept()
    cluster.hook = rough(Random(5), lose=0.15, repeat=0.1, alter=0, late_ms=40)
    cluster.peer.add(5_000_000)
    cluster.wait(lambda: cluster.peer.is_quiet, ms=600_000)
    cluster.close()
    cluster.wait(lambda: cluster.peer.closes, ms=600_000)
    assert not cluster.channel.must_close


def stall_an_entry_at(cluster, holder):
    """Let the peer sign a commitment, and stop the host once only `holder` has its entry."""
    others, member = [name for name in cluster.node_names if name != holder], cluster.member(holder)

    def to_holder_only(envelope):
        has_entry = cluster.hosted().parts.records.pending is not None
        return [] if has_entry and envelope.addressee in others else [envelope]

    honest, cluster.hook = cluster.hook, to_holder_only
    cluster.peer.add(5_000_000)
    cluster.wait(lambda: member.membership.pending is not None)
    cluster.stop(HOST)
    cluster.hook = honest
    return member.membership.pending.entry


def test_a_host_without_records_completes_the_entry_that_one_member_holds():
    cluster = Cluster().accept()
    entry, proposed = stall_an_entry_at(cluster, "node2"), []
    cluster.tamper = lambda _, order, reply: proposed.append(order) or reply
    cluster.seats[HOST].disk.clear()
    cluster.restart(HOST)
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert next(order for order in proposed if isinstance(order, Propose)).entry == entry


def test_a_host_without_records_exits_with_members_who_differ_over_the_last_entry():
    cluster = Cluster().accept()
    stall_an_entry_at(cluster, "node2")
    cluster.stop("node0")
    cluster.seats[HOST].disk[:] = [
        record for record in cluster.seats[HOST].disk if record.kind != "channel-host"
    ]
    cluster.books.clear()
    cluster.restart(HOST)
    assert cluster.close(force=True).refused is None
    assert cluster.finish().view.ending is Ending.OURS


def test_an_exit_resumes_from_the_members_approvals_alone():
    cluster = Cluster().accept()
    disk = list(cluster.seats[HOST].disk)
    cluster.tamper = lambda member, order, reply: None
    cluster.close(force=True)
    cluster.wait(lambda: cluster.member("node1").membership.exits_approved)
    cluster.seats[HOST].disk, cluster.tamper = disk, None
    cluster.restart(HOST)
    assert cluster.finish().view.ending is Ending.OURS


def test_a_snapshot_keeps_one_record_for_a_whole_state_and_one_for_each_channel(monkeypatch):
    monkeypatch.setattr("lightning.log.deltas.WHOLE_EVERY", 1)
    cluster = Cluster().accept()
    cluster.exchange()
    cluster.run(ms=3_000)
    before = cluster.status().state
    cluster.snapshot(HOST)
    cluster.restart(HOST)
    assert sum(record.kind == "channel-host" for record, _ in cluster.seats[HOST].chain.standing()) == 2
    assert cluster.hosted().parts.records.state == before
    cluster.exchange()
