"""A member's real sockets: whom they admit and reach, and what a port that is taken does."""

import socket
from contextlib import ExitStack, closing
from functools import partial

import pytest
from nacl.bindings import crypto_scalarmult_base as public_of
from worlds.channels import Cluster
from worlds.ports import free_port
from worlds.waiting import eventually

from cluster.features.channels.process.member_process import RETRY_S, MemberSockets
from cluster.io.transport import Arrived
from cluster.io.transport.connector import LinkState
from cluster.io.transport.members import Fellow, MemberLinks
from cluster.process.settings.config import Config

HOME, OFFICE, CLOUD = (bytes([n]) * 32 for n in (1, 2, 3))
SIGNATURE = b"s" * 64


until = partial(eventually, pause_s=0.005)


def fellows(**endpoints):
    keys = {"home": HOME, "office": OFFICE, "cloud": CLOUD}
    return {keys[name]: Fellow(name, public_of(keys[name]), endpoint) for name, endpoint in endpoints.items()}


@pytest.fixture
def member():
    """Make the links of the member whose identity and secret transport key are both `key`."""
    with ExitStack() as stack:

        def make(key, listens="", **endpoints):
            links = stack.enter_context(closing(MemberLinks(key)))
            links.keep(fellows(**endpoints))
            if listens:
                links.listen(listens, listens)
            return links

        yield make


def endpoint():
    return f"tcp://127.0.0.1:{free_port()}"


def greet(links, key):
    until(lambda: links.states()[key] is LinkState.CONNECTED and key in links.take_new())
    links.send(key, b"hello", SIGNATURE)


def test_a_listener_and_a_member_talk_both_ways_also_after_a_restart_and_a_move(member):
    first, second = endpoint(), endpoint()
    office = member(OFFICE, home=first, cloud="")
    for where in (first, first, second):
        office.keep(fellows(home=where, cloud=""))
        with closing(member(HOME, where, office="")) as home:
            greet(office, HOME)
            assert until(home.receive) == [Arrived(OFFICE, b"hello", SIGNATURE)]
            assert (home.states(), office.reached()) == ({OFFICE: LinkState.CONNECTED}, {HOME: where})
            home.send(OFFICE, bytes(1_000_000), SIGNATURE)
            assert until(office.receive) == [Arrived(HOME, bytes(1_000_000), SIGNATURE)]
    assert office.send(CLOUD, b"dropped", SIGNATURE)
    assert not office.send(b"a coordinator", b"not ours", SIGNATURE)


def test_only_the_current_fellows_are_admitted(member):
    where = endpoint()
    home, office, cloud = (
        member(HOME, where, office=""),
        member(OFFICE, home=where),
        member(CLOUD, home=where),
    )
    until(lambda: cloud.states()[HOME] is LinkState.REFUSED)
    assert not cloud.reached()
    greet(office, HOME)
    until(home.receive)

    home.keep(fellows(cloud=""))
    office.send(HOME, b"retired", SIGNATURE)
    greet(cloud, HOME)
    assert until(home.receive) == [Arrived(CLOUD, b"hello", SIGNATURE)]
    assert home.states() == {CLOUD: LinkState.CONNECTED}


def test_an_endpoint_that_is_none_opens_nothing(member):
    assert not list(member(HOME, office="tcp://1.2.3.999:0").pollables())


def test_a_port_that_is_taken_is_told_once_stops_nothing_and_is_tried_again():
    world, clock = Cluster(books=0), [1.0]
    name = world.node_names[0]
    node = world.node(name)

    def do(act):
        world.perform(name, act(world.now, world.entropy()))

    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        config = Config(
            "node", name, "regtest", member_listen="tcp://home.example:1", bind=f"tcp://127.0.0.1:{port}"
        )
        sockets = MemberSockets(node, config, HOME, do, lambda: clock[0])
        for _ in range(2):
            sockets.look()
            clock[0] += RETRY_S
        [notice] = [notice for notice in world.seats[name].told if notice.code == "cannot-listen"]
        assert f"{port}: address already in use" in notice.text
        assert not sockets.is_at_rest()
        world.run(ms=1_000)
        assert [each.address.is_down for each in world.status().addresses] == [True]
        assert len(world.status().awake) == len(world.node_names)
    with closing(sockets.links):
        sockets.look()
        world.run(ms=6_000)
        assert [(each.address.endpoint, each.address.is_down) for each in world.status().addresses] == [
            ("tcp://home.example:1", False)
        ]


def test_links_rest_only_while_every_connection_is_up_and_greeted(member):
    where = endpoint()
    office = member(OFFICE, home=where)
    assert not office.is_at_rest()
    with closing(member(HOME, where, office="")):
        until(lambda: office.states()[HOME] is LinkState.CONNECTED)
        assert not office.is_at_rest()
        greet(office, HOME)
        assert office.is_at_rest()
    until(lambda: not office.is_at_rest())
