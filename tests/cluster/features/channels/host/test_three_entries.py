"""A payment's last revocation waits for the next payment's entry, and nothing else waits for that."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.many_peers import Many

from cluster.features.channels.admin.figures import exit_height
from cluster.features.channels.host.log_leader import LAST_WAIT_MS
from lightning.htlc_deadlines import has_revoked_its_htlcs, htlcs_in_flight
from lightning.log.mutual import is_quiet

MSAT = 5_000_000


def pay(cluster):
    assert cluster.pay_invoice(cluster.peer_invoice(MSAT)[0]).preimage
    cluster.run(ms=2_000)
    return cluster


def receive(cluster):
    assert isinstance(cluster.be_paid(cluster.invoice(MSAT))[0], bytes)
    cluster.run(ms=2_000)
    return cluster


def state(cluster):
    return cluster.hosted().parts.records.state


def test_each_payment_takes_three_entries_and_shows_nothing_in_flight_afterwards():
    cluster = receive(pay(Cluster().accept()))
    for work in (receive, pay, pay, receive):
        height, began_ms = state(cluster).height, cluster.now.monotonic_ms
        work(cluster)
        assert state(cluster).height == height + 3 and cluster.now.monotonic_ms < began_ms + 3_000
        assert not htlcs_in_flight(cluster.channel) and exit_height(state(cluster), cluster.channel) is None
        assert not cluster.hosted().is_busy


@pytest.mark.parametrize("work", [pay, receive])
def test_the_last_revocation_counts_after_the_wait_or_at_once_for_a_close(work):
    cluster = work(Cluster().accept())
    assert not is_quiet(cluster.channel)
    cluster.wait(lambda: is_quiet(cluster.channel), ms=LAST_WAIT_MS)
    work(cluster).close()
    cluster.wait(lambda: cluster.blocks.mempool, ms=1_000)


@pytest.mark.parametrize("work", [pay, receive])
def test_the_peers_close_does_not_wait(work):
    cluster = work(Cluster().accept())
    cluster.peer.shut_down()
    cluster.wait(lambda: cluster.blocks.mempool, ms=1_000)


def test_the_secret_of_a_peer_that_leaves_during_the_wait_enters_the_log():
    cluster = pay(Cluster().accept())
    cluster.is_peer_up = False
    cluster.cut()
    cluster.wait(lambda: is_quiet(cluster.channel), ms=1_000)


@pytest.mark.parametrize("work", [pay, receive])
def test_a_host_that_stops_for_a_month_during_the_wait_causes_no_exit(work):
    cluster = work(Cluster().accept().listen())
    cluster.stop(HOST)
    cluster.mine(4_320)
    assert not any(cluster.member(name).exits.is_wanted(cluster.channel_id) for name in cluster.node_names)
    cluster.restart(HOST)
    cluster.wait(lambda: is_quiet(cluster.channel))
    cluster.run(ms=1_000)
    assert not work(cluster).blocks.mempool and not cluster.channel.must_close


def test_an_htlc_of_a_commitment_without_enough_vouches_keeps_its_deadline():
    cluster = receive(Cluster().accept())
    certificate = cluster.hosted().parts.records.certificate
    first, *others = certificate.acks
    unvouched = replace(certificate, acks=(replace(first, listed=(cluster.channel_id,)), *others))
    assert has_revoked_its_htlcs(cluster.group, certificate, cluster.channel)
    assert not has_revoked_its_htlcs(cluster.group, unvouched, cluster.channel)


def test_the_host_visits_another_channel_only_once_a_second():
    world, visits = Many(2, 3), []
    world.add_peer()
    idle = world.hosted().visits.channels[world.channel_id]
    world.add_peer()
    receive(pay(world))
    idle.keep_note, began_ms = lambda: visits.append(None), world.now.monotonic_ms
    pay(receive(world))
    assert 2 <= len(visits) <= 2 + (world.now.monotonic_ms - began_ms) // 1_000
