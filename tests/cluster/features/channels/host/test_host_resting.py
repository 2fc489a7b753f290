"""An idle host takes its turns when the members report, and anything else ends that at once."""

from unittest import mock

import pytest
from worlds.channel_members import HOST
from worlds.paying_host import Payers

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host.log.members import ASLEEP_AFTER_MS
from cluster.features.channels.host.paying import payer


@pytest.fixture(scope="module")
def world():
    return Payers()


def rested(world):
    host = host_of(world.seats[HOST].machine)
    world.run(ms=45_000)
    assert host.is_at_rest
    return host


def test_an_idle_host_gets_one_report_of_each_member_and_one_turn_in_five_seconds(world):
    rested(world)
    wallet, members = world.hosted(), world.hosted().parts.members
    with (
        mock.patch.object(wallet, "run", wraps=wallet.run) as run,
        mock.patch.object(members, "take_report", wraps=members.take_report) as report,
    ):
        world.run(ms=20_000)
    assert 3 <= run.call_count <= 5 and report.call_count == 4 * world.group.n


def test_a_block_ends_the_rest(world):
    host = rested(world)
    world.mine()
    assert world.run(lambda: not host.is_at_rest, ms=1_000)


def test_the_ping_on_a_quiet_connection_costs_no_entry(world, monkeypatch):
    def entries():
        rested(world)
        height, order = world.state.height, world.order(world.peer_invoice(5_000_000)[0])
        world.send_orders(order)
        assert world.settle_orders(order)[0].preimage
        return world.state.height - height

    ahead = entries()
    monkeypatch.setattr(payer, "MAX_PINGED", 0)
    assert entries() == ahead + 1


def test_the_rest_ends_before_the_report_of_a_stopped_member_expires(world):
    host, members = rested(world), world.hosted().parts.members
    world.stop(members.name(0))
    assert world.run(lambda: not host.is_at_rest, ms=ASLEEP_AFTER_MS)
    assert 0 in members.awake()
