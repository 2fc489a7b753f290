"""A channel's whole life, between real members and a single-key peer."""

from itertools import product

import pytest
from worlds.channel_members import HOST, OTHER
from worlds.channels import COINS_SATS, SATS, Cluster
from worlds.nested import quorums

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.host.opening.proposals import free_closing_index
from cluster.features.channels.protocol.clients.requests import CancelChannel
from cluster.protocol.requests.service.channel_results import ChannelPhase
from frost.locks import opening, unlock
from lightning.book import Purpose, lock_label
from lightning.log.state import Stage
from lightning.views import Ending
from lightning.wire import messages as wire

BEFORE_SATS, FUNDING_FEE_SATS, PUSH_SATS = sum(COINS_SATS), 500, 300_000


def heard(cluster, kind):
    return [message for message in cluster.peer.heard if isinstance(message, kind)]


def test_a_channel_that_we_fund_closes_together_for_the_requested_fee():
    cluster = Cluster().open()
    assert cluster.shown().trouble is None and cluster.shown().is_connected
    assert cluster.close(fee_sats=400).refused is None
    assert cluster.finish().view.ending is Ending.MUTUAL
    assert cluster.balance_sats() == BEFORE_SATS - FUNDING_FEE_SATS - 400


def test_a_peers_channel_closes_to_an_own_address_however_far_the_change_has_gone(monkeypatch):
    monkeypatch.setattr(Members, "change_index", lambda _: 20_999)
    cluster = Cluster().accept()
    [wallet] = (hosted.parts for hosted in host_of(cluster.coordinator).wallets.values())
    assert [channel.proposal.closing_index for channel in wallet.records.state.channels] == [999]
    assert free_closing_index(wallet) == 0


def test_the_peer_opens_and_closes_at_its_own_cost():
    cluster = Cluster(3, 4).accept()
    assert heard(cluster, wire.AcceptChannel)[0].minimum_depth == 6
    cluster.peer.shut_down()
    assert cluster.finish().view.ending is Ending.MUTUAL
    assert cluster.balance_sats() == BEFORE_SATS + PUSH_SATS


def test_the_channel_is_ready_only_after_six_blocks():
    cluster = Cluster()
    cluster.pay(cluster.begin())
    cluster.mine(5)
    cluster.peer.confirm()
    cluster.run(ms=10_000)
    assert cluster.shown().phase is ChannelPhase.PENDING and not heard(cluster, wire.ChannelReady)
    cluster.mine()
    cluster.wait(lambda: heard(cluster, wire.ChannelReady))
    assert cluster.channel.stage is Stage.FUNDED


def test_htlcs_and_fee_updates_are_taken_and_the_htlcs_failed():
    cluster = Cluster().accept()
    cluster.peer.add(5_000_000, 1_000)
    cluster.peer.add(7_000_000)  # it crosses our signature
    cluster.peer.set_fee(1_000)
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert [failure.id for failure in heard(cluster, wire.UpdateFailMalformedHtlc)] == [0, 1, 2]
    cluster.wait(lambda: len(cluster.channel.ours) == 1)  # by an empty entry
    balances = cluster.channel.ours[0].balances
    assert (balances.ours_msat, balances.feerate, balances.htlcs) == (PUSH_SATS * 1000, 1_000, ())


@pytest.mark.parametrize("by_peer", [False, True])
def test_a_close_waits_until_the_htlcs_are_failed(by_peer):
    cluster = Cluster().accept()
    cluster.peer.add(5_000_000)
    if by_peer:
        cluster.peer.shut_down()
    else:
        cluster.close()
    cluster.finish()
    kinds = [type(message) for message in cluster.peer.heard]
    # An HTLC that arrives during our close gets an early `shutdown`, so that no more follow.
    later = wire.Shutdown if by_peer else wire.ClosingComplete
    assert kinds.index(wire.UpdateFailMalformedHtlc) < kinds.index(later)
    assert cluster.balance_sats() - BEFORE_SATS in (PUSH_SATS, PUSH_SATS - 400)


def test_a_later_request_raises_the_fee_and_a_repeat_changes_nothing():
    cluster = Cluster().open()
    cluster.close(fee_sats=400, request_id=b"1" * 32)
    cluster.wait(lambda: cluster.peer.closes)
    cluster.run(ms=1_000)
    cluster.close(fee_sats=400, request_id=b"1" * 32)
    cluster.close(fee_sats=300)
    cluster.cut()
    cluster.run(ms=5_000)
    cluster.close(fee_sats=900)
    cluster.wait(lambda: len(cluster.peer.closes) == 2)
    assert [offer.fee_sats for offer in heard(cluster, wire.ClosingComplete)] == [400, 900]
    cluster.finish()
    assert cluster.balance_sats() == BEFORE_SATS - FUNDING_FEE_SATS - 900


def test_without_a_balance_we_shut_down_and_the_peer_offers():
    cluster = Cluster().accept(push_msat=0)
    cluster.close()
    assert cluster.finish().view.ending is Ending.MUTUAL
    assert not heard(cluster, wire.ClosingComplete)


def test_our_forced_close_is_swept_into_the_wallet():
    cluster = Cluster().open()
    cluster.close(force=True)
    view = cluster.finish().view
    assert view.ending is Ending.OURS and SATS - 5_000 < view.returned_sats < SATS
    assert cluster.balance_sats() > BEFORE_SATS - 10_000


def test_the_peers_forced_close_is_swept_and_the_channel_stays_listed_without_its_book():
    cluster = Cluster().accept()
    cluster.blocks.offer(cluster.peer.commitment_tx())
    assert cluster.finish().view.ending is Ending.THEIRS
    assert cluster.balance_sats() > BEFORE_SATS + PUSH_SATS - 2_000
    cluster.mine(110)
    cluster.wait(lambda: not cluster.hosted().parts.records.state.channels)
    cluster.snapshot(HOST)
    cluster.restart(HOST)
    assert cluster.shown().phase is ChannelPhase.CLOSED and not cluster.books


@pytest.mark.parametrize(
    ("t", "n", "quorum"), [(t, n, ids) for t, n in [(2, 3), (3, 4)] for ids in quorums(t, n)]
)
def test_every_quorum_exits_without_nonces_book_or_peer(t, n, quorum):
    cluster = Cluster(t, n).accept()
    cluster.exchange()
    height, cluster.is_peer_up = cluster.status().state.height, False
    cluster.cut()
    cluster.books.clear()
    for index, name in enumerate(cluster.node_names):
        (cluster.restart if index in quorum else cluster.stop)(name)
    cluster.close(force=True)
    assert cluster.finish().view.ending is Ending.OURS
    assert cluster.balance_sats() > BEFORE_SATS + PUSH_SATS - 10_000
    assert t == 3 or cluster.status().state.height == height


def test_another_coordinator_exits_when_the_host_is_gone():
    cluster = Cluster().accept()
    cluster.exchange()
    cluster.stop(HOST)
    cluster.stop("node1")
    cluster.restart(OTHER)
    assert cluster.close(to=OTHER).refused.tag == "channel-not-host"
    assert cluster.close(force=True, to=OTHER).refused is None
    assert cluster.finish(to=OTHER).view.ending is Ending.OURS


def test_a_cancelled_channel_is_abandoned_and_its_funding_never_signed():
    cluster = Cluster()
    psbt = cluster.begin()
    assert cluster.ask(CancelChannel(cluster.channel_id)).refused is None
    assert cluster.wait_for(ChannelPhase.FAILED).trouble.tag == "channel-cancelled"
    view = cluster.request(cluster.wallet, psbt)
    assert not cluster.run(lambda: view.final, ms=10_000)


def test_a_channel_whose_funding_is_signed_cannot_be_cancelled():
    cluster = Cluster()
    cluster.pay(cluster.begin())
    cluster.ask(CancelChannel(cluster.channel_id))
    shown = cluster.wait_for(lambda shown: shown.trouble)
    assert shown.phase is ChannelPhase.PENDING and shown.trouble.tag.startswith("policy-")
    assert cluster.confirm().shown().trouble is None


def test_the_host_stores_no_share_and_no_secret_of_a_lock():
    cluster = Cluster().accept()
    cluster.exchange()
    stored = b"".join(record.body + record.side for record in cluster.seats[HOST].disk)
    shares = [cluster.seats[name].vault.key_share(cluster.wallet.wallet_id) for name in cluster.node_names]
    book, secrets = cluster.book_file(0)[1], [share.secshare.expose() for share in shares]
    for purpose, number in product(Purpose, range(5)):
        lock, label = (
            book.lock(purpose, number).data,
            lock_label(cluster.group.key, purpose, book.header.id, number),
        )
        secrets.append(unlock(2, {i: opening(shares[i], lock, label) for i in (0, 1)}, lock, label))
    assert heard(cluster, wire.RevokeAndAck)[0].secret in secrets
    assert cluster.channel.ours[-1].presignature in stored and not any(secret in stored for secret in secrets)
