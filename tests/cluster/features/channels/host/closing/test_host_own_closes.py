# tier: all
"""A channel that cannot go on closes with nobody at a keyboard: after a warning, with the peer, or else by force."""

import re

from msgspec.structs import replace
from worlds.channel_log import tag_of
from worlds.channel_members import HOST, World
from worlds.channel_returns import longer
from worlds.channels import Cluster
from worlds.controlled import call

from assent._client.channels.status.health import health_of
from cluster.admin.control.requests import FreezeWallet
from cluster.features.channels.protocol.members import payment_orders
from cluster.features.channels.signer.closing.own_closes import ASLEEP_MS, BOOK_LOW, CLOSING
from cluster.protocol.records.table import note
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.signer.judge.profiles import Texts
from lightning.log import closing_duty
from lightning.log.book_life import book_warning
from lightning.log.closing_duty import LAST_LOCKS, MUTUAL_BLOCKS, STUCK_BLOCKS, locks_left
from lightning.log.steps import Rename
from lightning.log.tags import Tag
from lightning.views import Ending
from policy.judging.lightning import channel_tags as tags


def use_locks_until(cluster, left):
    """Have the host name new signers until the book has this many exit locks left."""
    wallet = cluster.hosted().parts
    while (spare := locks_left(channel := cluster.channel) - left) > 0:
        first, book_id = channel.next_signers.exit_lock.number + 1, channel.proposal.book.id
        steps = [Rename(channel.id, wallet.name_signers(book_id, first + i)) for i in range(min(spare, 128))]
        next(wallet.log.commit(*steps))
        cluster.wait(lambda: cluster.channel is not channel)
    cluster.run(ms=100)


def told(cluster, name="node0"):
    return [notice.code for notice in cluster.seats[name].told if notice.code in {BOOK_LOW, CLOSING}]


def mine_slowly(cluster, blocks):
    cluster.mine(blocks)
    cluster.run(ms=2_000)


def wanted(cluster, name="node0"):
    return cluster.member(name).exits.is_wanted(cluster.channel_id)


def test_a_surge_is_told_early_by_members_and_host_and_the_last_warning_still_comes(monkeypatch):
    monkeypatch.setattr("lightning.log.book_life._LEAST_STRETCH", 16)
    cluster = Cluster().accept()
    for left in (490, 470):
        assert told(cluster) == []
        use_locks_until(cluster, left)
        status = cluster.status()
    [book] = health_of(cluster.wallet, cluster.roster, status, None).books
    assert told(cluster) == [BOOK_LOW] and "less than a day at its recent pace" in book.warning
    cluster.mine(300)
    cluster.wait_for(lambda shown: shown.facts.locks_a_day < 14)
    use_locks_until(cluster, 288)
    assert told(cluster) == [BOOK_LOW, BOOK_LOW]


def test_a_low_book_warns_and_then_closes_with_the_peer_once_its_htlcs_have_ended():
    cluster = Cluster().accept()
    before_sats = cluster.balance_sats()
    use_locks_until(cluster, 289)
    assert told(cluster) == []
    use_locks_until(cluster, 288)
    assert told(cluster) == [BOOK_LOW] and "about 16 more payments" in book_warning(cluster.channel, 0)
    use_locks_until(cluster, 257)
    assert cluster.shown().phase is ChannelPhase.OPEN
    cluster.exchange()
    assert cluster.finish().view.ending is Ending.MUTUAL and told(cluster) == [BOOK_LOW, CLOSING]
    assert cluster.balance_sats() == before_sats + 300_000 - 616


@longer
def test_the_host_lowers_its_fee_until_the_members_policy_allows_it():
    cluster = Cluster().accept()
    before_sats = cluster.balance_sats()
    wallet_id, now_ms = cluster.wallet.wallet_id, cluster.now.wall_ms
    for name in cluster.node_names:
        profiles = cluster.node(name).policies.profiles
        text = re.sub(r"close_fee: \S+", "close_fee: 400sat", profiles.in_force(wallet_id).text)
        cluster.write(
            name, note(profiles.adopt(Texts(text), wallet_id, at_ms=now_ms, policy_ms=now_ms), wallet_id)
        )
    use_locks_until(cluster, 256)
    assert cluster.finish().view.ending is Ending.MUTUAL
    assert cluster.balance_sats() == before_sats + 300_000 - 308


def test_members_close_by_force_without_the_host_if_the_peer_has_not_closed_in_time():
    cluster = Cluster().accept().listen()
    cluster.is_peer_up = False
    cluster.cut()
    use_locks_until(cluster, 256)
    cluster.stop(HOST)
    mine_slowly(cluster, MUTUAL_BLOCKS - 1)
    for name in cluster.node_names:  # the count of blocks survives
        cluster.snapshot(name)
        cluster.restart(name)
    cluster.run(ms=5_000)
    assert not wanted(cluster) and not cluster.blocks.mempool
    cluster.mine()
    assert cluster.run(lambda: cluster.blocks.mempool, ms=120_000)
    cluster.mine()
    assert cluster.member("node0").claiming.view(cluster.channel_id).ending is Ending.OURS


@longer
def test_a_nearly_empty_book_closes_by_force_at_once():
    cluster = Cluster().accept()
    cluster.is_peer_up = False
    cluster.cut()
    use_locks_until(cluster, LAST_LOCKS + 1)
    assert not wanted(cluster)
    use_locks_until(cluster, LAST_LOCKS)
    assert cluster.finish().view.ending is Ending.OURS


@longer
def test_a_channel_whose_revocation_lacks_vouches_closes_by_force():
    cluster = Cluster().accept()
    member = cluster.member("node2").membership
    member.promises = replace(member.promises, closing=(cluster.channel_id,))
    cluster.peer.add(5_000_000)
    cluster.wait(lambda: cluster.channel.must_close)
    cluster.run(ms=1_000)
    mine_slowly(cluster, STUCK_BLOCKS - 1)
    assert not wanted(cluster) and told(cluster) == [CLOSING]
    cluster.mine()
    assert cluster.finish().view.ending is Ending.OURS


def accept_without_preimage(cluster):
    """Let the peer pay dust, which forces no exit, while no opening of the preimage reaches the host."""
    invoice = cluster.invoice(1_000_000)
    cluster.tamper = lambda member, order, reply: (
        None if isinstance(order, payment_orders.AskPreimage) else reply
    )
    cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: all(cluster.member(name).membership.state.accepted for name in cluster.node_names))


@longer
def test_a_channel_closes_by_force_when_a_preimage_can_no_longer_be_opened():
    cluster = Cluster().accept()
    accept_without_preimage(cluster)
    mine_slowly(cluster, 147 - 60 + 1)
    mine_slowly(cluster, 23)
    assert not wanted(cluster)
    cluster.mine()
    assert cluster.finish().view.ending is Ending.OURS


def test_a_sleeper_whose_old_state_lacks_a_preimage_closes_nothing():
    cluster = Cluster(3, 4).accept()
    accept_without_preimage(cluster)
    cluster.dark.add("node3")
    cluster.tamper = None
    cluster.wait(lambda: cluster.peer.is_quiet)
    mine_slowly(cluster, 100)
    # Its machine is suspended, with the count of blocks in memory.
    sleeper, cluster.seats["node3"].machine = cluster.seats["node3"].machine, None
    cluster.advance(ASLEEP_MS + 1)
    cluster.mine(100)
    cluster.seats["node3"].machine = sleeper
    mine_slowly(cluster, 1)
    assert cluster.member("node3").membership.state.accepted and not wanted(cluster, "node3")
    mine_slowly(cluster, 36)
    assert wanted(cluster, "node3")  # even so, it is caught up before it is asked
    cluster.dark.clear()
    cluster.wait(lambda: not wanted(cluster, "node3"))
    assert not cluster.member("node3").membership.promises.opened and not cluster.blocks.mempool


def test_members_sign_an_offer_without_a_request_only_with_a_reason_and_at_a_capped_fee():
    world = World().open()
    assert tag_of(world.close, we_pay=True) == tags.REQUEST
    world.commit(*(Rename(world.channel.id, world.named(lock)) for lock in range(2, 257)))
    most_sats = closing_duty.max_close_fee_sats(world.channel)
    assert most_sats == 1_540 and tag_of(world.close, we_pay=True, fee_sats=most_sats + 1) == Tag.MUTUAL_FEE
    assert world.close(we_pay=True, fee_sats=most_sats)


def test_a_freeze_stops_an_offer_without_a_request():
    world = World().open()
    world.commit(*(Rename(world.channel.id, world.named(lock)) for lock in range(2, 257)))
    for member in world.members:
        call(world.nodes, member.name, FreezeWallet("channels", 0))
    assert tag_of(world.close, we_pay=True) == tags.FROZEN
    assert not any(member.member.membership.promises.closing for member in world.members)
