# tier: all
"""A change of a channel wallet's members meets a restored member, an old state, or a host without its books."""

import pytest
from worlds.channel_changes import MORE, dealt
from worlds.channel_members import HOST
from worlds.channel_returns import roll_back

from cluster.features.channels.protocol.members.orders import CatchUp
from lightning.views import Ending

pytestmark = MORE


def is_paid_without(cluster, *names):
    for name in names:
        cluster.stop(name)
    cluster.settle(16_000)
    return isinstance(cluster.be_paid(cluster.invoice(7_000_000))[0], bytes)


def wait_until_back(cluster, name):
    cluster.wait(lambda: cluster.member(name).membership.is_ready and cluster.hosted().parts.log.is_working)
    cluster.settle(3_000)
    cluster.exchange()


def test_a_newcomer_that_is_shown_a_state_from_before_its_time_still_joins():
    cluster = dealt()
    old = cluster.member("node0").membership
    cluster.show(CatchUp(old.state, old.certificate), "new")
    assert is_paid_without(cluster.resume(), "node3", "node0")


@pytest.mark.parametrize("name", ["node1", "new"])
def test_a_member_comes_back_with_a_disk_from_before_the_hand_over(name):
    cluster = dealt()
    disk = list(cluster.seats[name].disk)
    cluster.resume().exchange()
    roll_back(cluster, name, disk)
    wait_until_back(cluster, name)
    assert is_paid_without(cluster, "node3", "node0")


@pytest.mark.parametrize("name", ["node1", "new"])
def test_a_member_that_is_restored_between_the_two_steps_comes_back(name):
    cluster = dealt()
    disk = list(cluster.seats[name].disk)
    certified = cluster.withhold()
    cluster.show(certified, *cluster.node_names)
    cluster.restart(HOST)
    roll_back(cluster, name, disk)
    wait_until_back(cluster, name)
    assert not cluster.channel.must_close


def test_a_member_that_is_restored_before_the_hand_over_comes_back():
    cluster = dealt()
    cluster.stop(HOST)
    disk = list(cluster.seats["node1"].disk)
    cluster.restart("node1")
    cluster.settle(3_000)
    roll_back(cluster, "node1", disk)
    cluster.restart(HOST)
    wait_until_back(cluster.resume(), "node1")
    assert not cluster.channel.must_close


@pytest.mark.parametrize("name", ["node1", "node2", "new"])
def test_where_all_members_are_needed_a_restore_between_the_two_steps_does_not_end_the_log(name):
    cluster = dealt(2, 3)
    disk = list(cluster.seats[name].disk)
    cluster.show(cluster.withhold(), *cluster.node_names)
    roll_back(cluster, name, disk)
    cluster.restart(HOST)
    cluster.wait(lambda: cluster.hosted().parts.log.is_working and cluster.state.epoch, ms=40_000)
    assert cluster.channel.must_close == (name != "new")
    assert cluster.finish().view.ending is Ending.MUTUAL


@pytest.mark.parametrize("is_handed_over", [False, True])
def test_a_host_that_lacks_a_book_waits_for_it_and_closes_no_channel(is_handed_over):
    cluster = dealt()
    cluster.books = type(books := cluster.books)()
    if is_handed_over:
        cluster.show(cluster.withhold(), *cluster.node_names)
    cluster.restart(HOST)
    cluster.settle(15_000)
    assert not cluster.channel.must_close and bool(cluster.state.epoch) == is_handed_over
    cluster.books.update(books)
    assert not cluster.resume().channel.must_close
