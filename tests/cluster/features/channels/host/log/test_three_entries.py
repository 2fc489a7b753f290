# tier: all
"""A payment's last revocation waits for the next payment's entry, and nothing else waits for that."""

import pytest
from msgspec.structs import replace
from worlds.channel_changes import dealt
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.channels import Cluster
from worlds.many_peers import Many

from cluster.features.channels.admin.figures import exit_height
from cluster.features.channels.host.log import log_leader
from cluster.features.channels.host.log.log_leader import LAST_WAIT_MS
from cluster.features.channels.host.log.outbox import Outbox
from cluster.features.channels.host.status import accounts
from cluster.features.channels.host.updating import updates
from cluster.features.channels.protocol.members.handover import AskHandover
from cluster.features.channels.protocol.members.orders import CatchUp, Certified, Orders
from cluster.features.channels.protocol.members.signing_orders import SignCommitment
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.htlc_deadlines import has_revoked_its_htlcs, htlcs_in_flight
from lightning.log.mutual import is_quiet
from lightning.values import decode, encode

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


def test_a_payment_sends_no_state_and_orders_each_signature_with_its_certificate(monkeypatch):
    cluster, messages, send = receive(pay(Cluster().accept())), [], Outbox._send

    def note(outbox, member, orders, session_id):
        messages.append({type(order) for order in decode(encode({"orders": orders}), Orders).orders})
        send(outbox, member, orders, session_id)

    monkeypatch.setattr(Outbox, "_send", note)
    cluster.hosted().parts.members.blame([0])  # the last member to answer is then a signer
    pay(receive(cluster))
    assert not any(CatchUp in kinds for kinds in messages)
    assert {Certified in kinds for kinds in messages if SignCommitment in kinds} == {True}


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


def test_a_peer_whose_revocation_waits_at_the_host_does_not_count_as_silent(monkeypatch):
    monkeypatch.setattr(accounts, "UNANSWERED_MS", 2_000)
    cluster = pay(Cluster().accept())
    cluster.run(ms=3_000)
    facts = cluster.shown().facts
    assert len(cluster.channel.theirs) == 2 and not facts.is_halted and facts.cause is None


def test_a_settled_receipt_keeps_no_coins_from_a_funding():
    cluster = receive(Cluster().accept())
    assert state(cluster).accepted
    assert cluster.member("node0").judging.gate._htlcs([30], (), is_funding=True) == (0, 0)


@pytest.mark.parametrize("work", [pay, receive])
def test_a_forced_close_during_the_wait_ends(work):
    cluster = work(Cluster().accept())
    cluster.close(force=True)
    assert cluster.finish().phase is ChannelPhase.CLOSED


@pytest.mark.parametrize("is_host_up", [True, False])
def test_the_commitment_whose_secret_waits_is_punished_or_else_pays_our_balance(is_host_up):
    cluster, signed = Cluster().accept().listen(), []
    cluster.on_message = lambda *_: signed.append(cluster.peer.commitment_tx())
    pay(cluster).on_message = lambda *_: None
    if not is_host_up:
        cluster.stop(HOST)
    cluster.is_peer_up, before = False, cluster.balance_sats()
    cluster.blocks.offer(max(signed, key=lambda tx: len(tx.outputs)))
    cluster.mine()
    if not is_host_up:
        cluster.restart(HOST)
    for _ in range(3):
        cluster.run(ms=5_000)
        cluster.mine()
    assert cluster.balance_sats() - before > (950_000 if is_host_up else 290_000)


@pytest.mark.parametrize("work", [pay, receive])
def test_a_new_host_takes_over_during_the_wait(work):
    cluster = Hosts().open()
    cluster.pay_invoice(cluster.peer_invoice(8 * MSAT)[0])
    work(cluster)
    cluster.stop(HOST)
    cluster.shelves[OTHER] |= cluster.books
    cluster.hand_to(OTHER)
    cluster.wait(lambda: cluster.connection and is_quiet(cluster.channel))
    assert not pay(cluster).channel.must_close


@pytest.mark.parametrize("work", [pay, receive])
def test_the_members_change_during_the_wait(work, monkeypatch):
    for module in (log_leader, updates):
        monkeypatch.setattr(module, "LAST_WAIT_MS", 3_600_000)
    cluster = dealt()
    cluster.tamper = lambda member, order, reply: None if isinstance(order, AskHandover) else reply
    cluster.wait(lambda: cluster.hosted().parts.log.is_working and cluster.connection)
    assert not is_quiet(work(cluster).channel)
    cluster.tamper = None
    assert not work(cluster.resume()).channel.must_close
