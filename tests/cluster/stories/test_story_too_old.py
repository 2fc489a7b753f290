"""A machine of a release before 14 is refused and named, and is welcome again once it is upgraded."""

import pytest
from worlds.older_release import run_older
from worlds.spends import payment
from worlds.world import World

from assent._client.members.news import member_news
from assent._device.monitoring.checks import _node_faults
from cluster.admin.member_views import members_shown
from cluster.admin.node_handler import NodeHandler
from cluster.protocol.messages.hello import too_old_text


@pytest.fixture
def world():
    world = World()
    world.wallet = world.make_wallet()
    return world


def start_as(world, name, revision):
    run_older(world, name, revision=revision)
    world.restart(name)
    world.run(ms=6_000)


def named_at(world, name):
    return [notice.text for notice in world.seats[name].told if notice.code == "version-mismatch"]


def news_at(world, name):
    """Return the findings about members that `assent status` and `assent doctor` show at a node."""
    members = world.node(name).members
    return [str(news) for news in member_news(members_shown(members.board, members.sync))]


def is_signed(world, view):
    return world.run(lambda: view.final is not None, ms=60_000)


@pytest.mark.parametrize("name", ["node2", "coord", "client"])
def test_release_14_is_welcome(world, name):
    world.stop("node1")
    start_as(world, name, 9)
    assert is_signed(world, world.request(world.wallet, payment(world.wallet)))
    assert not any(named_at(world, other) for other in world.seats)


@pytest.mark.parametrize("revision", [0, 8])
def test_an_old_node_signs_nothing_until_it_is_upgraded(world, revision):
    world.stop("node1")
    start_as(world, "node2", revision)
    view = world.request(world.wallet, payment(world.wallet))
    assert not is_signed(world, view)
    assert view.nodes[world.node("node2").me].reach == "version-mismatch"
    assert named_at(world, "coord") == [too_old_text("node2")]
    [news] = news_at(world, "node0")
    assert "node node2" in news and "by way of 0.14" in news

    start_as(world, "node2", 9)
    assert is_signed(world, view) and news_at(world, "node0") == []


def test_a_node_that_was_upgraded_while_the_coordinator_was_stopped_is_no_longer_named(world):
    start_as(world, "node2", 8)
    assert news_at(world, "node0")
    world.stop("coord")
    start_as(world, "node2", 9)
    world.restart("coord")
    world.run(ms=6_000)
    assert news_at(world, "node0") == []


def test_an_old_clients_request_is_refused_until_it_is_upgraded(world):
    start_as(world, "client", 8)
    assert not is_signed(world, world.request(world.wallet, payment(world.wallet)))
    assert not world.coordinator.signing.jobs.whole
    assert named_at(world, "coord") == [too_old_text("client")]

    start_as(world, "client", 9)
    assert is_signed(world, world.request(world.wallet, payment(world.wallet, label="later")))


def test_an_upgraded_device_need_not_greet_a_coordinator_that_it_does_not_use(world):
    start_as(world, "client", 8)
    world.hook = lambda sent: [] if (sent.sender, sent.kind.name) == ("client", "HELLO") else [sent]
    start_as(world, "client", 9)
    world.request(world.wallet, payment(world.wallet))
    assert world.run(lambda: bool(world.coordinator.signing.jobs.whole))


def test_nobody_obeys_an_old_coordinator_until_it_is_upgraded(world):
    start_as(world, "coord", 8)
    view = world.request(world.wallet, payment(world.wallet))
    assert not is_signed(world, view)
    node = world.node("node0")
    assert world.coordinator.signing.jobs.whole and not node.signing.tickets.whole and not node.routers
    assert too_old_text("coord") in world.client.trouble and not view.nodes
    assert named_at(world, "node0") == [too_old_text("coord")]
    [news] = news_at(world, "node0")
    assert "coordinator coord" in news and "by way of 0.14" in news

    start_as(world, "coord", 9)
    assert is_signed(world, view) and news_at(world, "node0") == [] and node.routers


def test_a_node_whose_only_coordinator_is_too_old_is_unhealthy(world):
    def faults():
        node = world.node("node0")
        status, _ = NodeHandler(node, b"", node.judge).handle({"do": "status"}, world.now, b"")
        return list(_node_faults(status))

    start_as(world, "coord", 8)
    assert faults() == ["coordinator-unreachable"]
    start_as(world, "coord", 9)
    assert faults() == []
